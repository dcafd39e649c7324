// SPDX-License-Identifier: Apache-2.0

//! Shows the deletions between which only the user can choose, each with its command.

use std::collections::BTreeMap;

use base::error::ShownError;
use base::human::human_time;
use base::terminal::printable;
use kube_objects::{ObjectKey, ResourceName, Selection};
use planner::{Choice, Refusal, RefusalId};
use recreation::remains::Evidence;
use recreation::{Instance, Moment, Moments, is_left_out};

use super::report::some_of;
use super::saved::Saved;
use super::source::Source;
use super::{Request, Undeletion};

/// Each has a letter. Of more deletions, the first and the last ones are shown.
const MAX_CHOICES: usize = 26;

/// The members that are worth showing.
fn shown<'s>(source: &'s Source, moments: &Moments, moment: &Moment) -> Vec<&'s Instance> {
    let members = moment.members.values().map(|it| &source.instances[*it]);
    members
        .filter(|it| !is_left_out(it) && !moments.frequent.contains(&it.key))
        .collect()
}

impl Source {
    /// Whether the selection has a deletion that was not a controller's routine.
    pub(super) fn has_loss(&self, moments: &Moments) -> bool {
        moments
            .all
            .iter()
            .any(|it| !shown(self, moments, it).is_empty())
    }
}

impl Undeletion {
    pub(super) fn ask(
        &mut self,
        source: Source,
        moments: &Moments,
        selection: &Selection,
    ) -> Result<(), ShownError> {
        // The history can expire while the user decides.
        if source.origin.expires() && !source.is_survey || self.saving.file.is_some() {
            let is_needed = |it: &&Instance| {
                it.key.namespace.is_none() && !is_left_out(it)
                    || moments
                        .all
                        .iter()
                        .any(|of| of.members.contains_key(&it.key))
            };
            let needed = source.instances.iter().filter(is_needed);
            self.save(Saved::of(needed, &source.limits, self.searches(selection)))?;
        }
        self.limits.clone_from(&source.limits);
        let (sentence, mut choices) = if source.is_survey {
            let subject = self.request.subject();
            let sentence = format!(
                "the members' files have deletions for `{subject}` that are older than etcd's history"
            );
            (sentence, self.survey(source, selection))
        } else {
            let names = some_of(&moments.contested);
            let is_definition = |it: &ObjectKey| it.resource.as_str() == ResourceName::DEFINITIONS;
            let doubt = match moments.contested.iter().all(is_definition) {
                true => "whose resources may differ",
                false => "with different contents",
            };
            let choices = moments.all.iter().map(|moment| {
                let mut members = shown(&source, moments, moment);
                if members.is_empty() {
                    members.extend(moment.members.values().map(|it| &source.instances[*it]));
                }
                let request = Request {
                    window: moment.window,
                    ..self.request.clone()
                };
                self.choice(&members, &request)
            });
            (
                format!("there are several deletions of {names}, {doubt}"),
                choices.collect(),
            )
        };
        let mut remedy = self.source_notes();
        if choices.len() > MAX_CHOICES {
            let hidden = choices.drain(2..choices.len() + 2 - MAX_CHOICES).count();
            remedy.push(format!(
                "{hidden} more lie between the second and the third. To see those, narrow the search with `-n`, a type or `--until`."
            ));
        }
        remedy.extend(self.saving_note().filter(|_| !self.saving.is_confirmed));
        remedy.push("Choose one. The oldest comes first:".to_owned());
        let refusal = Refusal::new(RefusalId::SeveralDeletions, sentence, remedy.join(" "));
        self.refusals.push(refusal.with_choices(choices));
        Ok(())
    }

    /// Each namespace is divided on its own, as the printed command will do it.
    fn survey(&self, source: Source, selection: &Selection) -> Vec<Choice> {
        let mut places = BTreeMap::<_, Source>::new();
        for instance in source.instances {
            let place = places.entry(instance.key.namespace.clone()).or_default();
            place.instances.push(instance);
        }
        let mut choices = Vec::new();
        for place in places.values() {
            let moments = place.moments(&self.request, selection, &self.kinds);
            for moment in &moments.all {
                let members = shown(place, &moments, moment);
                for mut group in recreation::groups(&members, moment.window) {
                    let is_its = |it: &&Instance| group.keys.binary_search(&it.key).is_ok();
                    let members = Vec::from_iter(members.iter().copied().filter(is_its));
                    group.namespace.clone_from(&members[0].key.namespace);
                    let request = self.request_at(&group);
                    choices.push((group.time, self.choice(&members, &request)));
                }
            }
        }
        choices.sort_by_key(|it| it.0);
        choices.into_iter().map(|it| it.1).collect()
    }

    fn choice(&self, members: &[&Instance], request: &Request) -> Choice {
        // An estimate can be later than the creation that ends the moment.
        let times = members.iter().filter_map(|it| it.time());
        let deleted = times
            .min()
            .map(|it| it.min(request.window.until.unwrap_or(it)));
        let deleted = deleted.map_or("an unknown time".to_owned(), |it| {
            format!("about {}", human_time(it))
        });
        let created = members.iter().filter_map(|it| it.created()).min();
        let created = created.map(|it| format!(", and created at {}", human_time(it)));
        let keys = Vec::from_iter(members.iter().map(|it| &it.key));
        let mut label = format!(
            "Deleted at {deleted}{}: {}.",
            created.unwrap_or_default(),
            self.inventory(&keys)
        );
        let unproved = members
            .iter()
            .filter(|it| it.evidence.is_some_and(|it| it != Evidence::Last));
        let unproved = some_of(unproved.map(|it| &it.key));
        if !unproved.is_empty() {
            label += &format!(" The last value of {unproved} was not found.");
        }
        Choice::new(printable(&label), [self.command(request).into()])
    }

    /// As in `secrets a, b; services c, in shop`.
    pub(super) fn inventory(&self, keys: &[&ObjectKey]) -> String {
        let kinds = super::report::by_resource(keys.iter().copied()).into_iter();
        let kinds = kinds.map(|(resource, keys)| {
            let names = some_of(keys.iter().map(|it| &it.name));
            format!("{} {names}", self.short_name(resource))
        });
        let namespaces = keys.iter().flat_map(|it| &it.namespace);
        let namespaces = some_of(std::collections::BTreeSet::from_iter(namespaces));
        let place = (!namespaces.is_empty()).then(|| format!(", in {namespaces}"));
        Vec::from_iter(kinds).join("; ") + &place.unwrap_or_default()
    }
}
