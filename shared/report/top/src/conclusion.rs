// SPDX-License-Identifier: Apache-2.0

//! Decides why a database is large: accumulated objects, rewrites, missing compaction or free pages.
//!
//! The thresholds are our own. History means the old
//! revisions that a compaction discards. Rates come from a sample: a short watch of all writes.

use std::cmp::Reverse;

use base::human::pluralize;
use base::plugin::Plugin;
use base::terminal::printable;

use crate::kubectl;
use crate::report::{
    Cause, Conclusion, KeyGroupUsage, Object, Rates, Report, Resource, Source, format_size,
};

/// etcd's default, which is assumed if the quota is unknown.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
/// An API server keeps up to ten minutes of history.
const HISTORY_SECONDS: f64 = 600.0;
/// Growth is reported if it would fill the quota within this time.
const FORECAST_SECONDS: f64 = 4.0 * 3600.0;
/// History of this age, three times [`HISTORY_SECONDS`], shows that compaction has stopped.
const STALE_HISTORY_SECONDS: u64 = 1800;
/// A resource with this many objects is reported at a smaller size than the usual tenth of the quota.
const MANY_OBJECTS: u64 = 10_000;
/// Fewer than three writes in a sample do not show a rate. Counts are recomputed from rates, so this
/// and the next threshold are 0.5 below the intended count, to allow for rounding.
const MIN_WRITES: f64 = 2.5;
const MIN_NEW_OBJECTS: f64 = 9.5;
const MAX_DELETE_COMMANDS: usize = 3;

/// The bytes that a conclusion accounts for (its *weight*), and the conclusion.
type WeightedConclusion = (u64, Conclusion);

impl Report {
    /// Sets the conclusions, largest first. Without `with_kubectl`, only `defrag` is suggested.
    pub(crate) fn conclude(&mut self, most_history: &[Object], with_kubectl: bool) {
        let defrag = Plugin::Replace.line("defrag");
        let rewrites = self
            .rewritten_object(most_history)
            .or_else(|| self.rewritten_resource());
        let conclusions = [
            self.accumulation().or_else(|| self.small_quota()),
            self.no_compaction(most_history),
            rewrites,
            self.free_pages(),
            self.deleted_history(),
        ];
        let mut conclusions = Vec::from_iter(conclusions.into_iter().flatten());
        conclusions.sort_by_key(|(bytes, _)| Reverse(*bytes));
        let mut conclusions = conclusions.into_iter().map(|(_, mut conclusion)| {
            if !with_kubectl {
                conclusion.commands.retain(|it| *it == defrag);
                conclusion.delete.clear();
            }
            conclusion
        });
        self.conclusion = conclusions.next().unwrap_or_else(|| self.nothing_unusual());
        self.other_conclusions = conclusions.collect();
        if self.has_alarm && self.conclusion.kind != Cause::FreePages {
            self.conclusion.commands.push(defrag);
        }
    }

    fn quota(&self) -> u64 {
        self.quota_bytes.unwrap_or(DEFAULT_QUOTA_BYTES)
    }

    fn used_bytes(&self) -> u64 {
        self.file_bytes
            .unwrap_or(0)
            .saturating_sub(self.free_bytes.unwrap_or(0))
    }

    /// Whether the file has reached 80% of a known quota.
    fn is_nearly_full(&self) -> bool {
        self.quota_bytes.is_some() && self.file_bytes >= Some(self.quota() / 5 * 4)
    }

    /// Returns the size below which even a large share of the database is not worth reporting.
    fn notable_bytes(&self) -> u64 {
        (self.quota() / 10).clamp(1, 32 << 20)
    }

    /// Returns the bytes per second that new objects add, or 0 if the sample has fewer than ten of them.
    /// Three are enough if their rate would fill the quota within an hour.
    fn growth_per_second(&self, usage: &KeyGroupUsage) -> f64 {
        let rates = usage.rates.unwrap_or_default();
        let objects =
            rates.new_objects_per_second.unwrap_or(0.0) * self.sample_seconds.unwrap_or(0.0);
        let bytes = rates.new_bytes_per_second.unwrap_or(0.0);
        let fills_quota_in_an_hour = bytes * 3600.0 > self.quota() as f64;
        let is_trend =
            objects >= MIN_NEW_OBJECTS || (objects >= MIN_WRITES && fills_quota_in_an_hour);
        if is_trend { bytes } else { 0.0 }
    }

    /// Estimates the history that updates at these rates build up within [`HISTORY_SECONDS`].
    fn expected_history_bytes(&self, rates: Option<Rates>) -> u64 {
        let rates = rates
            .filter(|it| it.writes_per_second * self.sample_seconds.unwrap_or(0.0) >= MIN_WRITES);
        let rewritten = rates.and_then(|it| Some(it.bytes_per_second? - it.new_bytes_per_second?));
        (rewritten.unwrap_or(0.0) * HISTORY_SECONDS) as u64
    }

    fn is_accumulating(&self, group: &KeyGroupUsage) -> bool {
        let (quota, current) = (self.quota(), self.current_bytes.unwrap_or(0));
        let Some(bytes) = group.current_bytes else {
            // The size is unknown, so only the number of objects can decide.
            return group.objects >= 10 * MANY_OBJECTS;
        };
        let is_large =
            bytes >= quota / 10 || (group.objects >= MANY_OBJECTS && bytes >= self.notable_bytes());
        let dominates = is_large && bytes >= current / 2;
        let fills_quota_soon = self.growth_per_second(group) * FORECAST_SECONDS
            > quota.saturating_sub(self.used_bytes()) as f64;
        dominates || bytes >= quota / 4 || fills_quota_soon
    }

    /// Reports the resource that accumulates the most data, with the commands that delete it if it is disposable.
    fn accumulation(&self) -> Option<WeightedConclusion> {
        let weight = |group: &KeyGroupUsage| {
            let growth = (self.growth_per_second(group) * HISTORY_SECONDS) as u64;
            group.current_bytes.unwrap_or(0).saturating_add(growth)
        };
        let resources = self.resources.iter();
        let accumulating = resources.filter(|resource| self.is_accumulating(&resource.total));
        let resource = accumulating.max_by_key(|it| (weight(&it.total), it.total.objects))?;
        let (usage, namespace) = dominant_namespace(resource, &weight);
        let objects = describe(resource, namespace);
        let mut text = format!("etcd holds {} {objects}", usage.objects);
        if let Some(bytes) = usage.current_bytes {
            text += &format!(" ({})", format_size(bytes));
        }
        let growth = self.growth_per_second(usage);
        if growth > 0.0 {
            text += &format!(", and new ones add {} a second", format_size(growth as u64));
        }
        text += &format!(".{}", writer_sentence(usage.creator.as_deref()));
        if let Some(owner) = &usage.owner {
            text += &format!(" Most belong to {owner}.");
        }

        let command = list_command(resource, namespace);
        let mut result = conclusion(Cause::Accumulation, &text, command);
        let name = &resource.total.name;
        // A delete command needs the namespace, which the API server's metrics do not show.
        if resource.is_kubernetes && self.source != Source::ApiServer {
            // Without a dominant namespace, take those with at least 1% of the weight.
            let namespaces = resource.namespaces.iter().filter(|group| match namespace {
                Some(namespace) => group.name == namespace,
                None => weight(group) >= weight(usage) / 100,
            });
            for group in namespaces.take(MAX_DELETE_COMMANDS) {
                result.delete.extend(kubectl::delete(name, &group.name));
            }
        }
        Some((weight(&resource.total), result))
    }

    /// Suggests a larger quota if the file is nearly full and current values take 25% of the quota.
    fn small_quota(&self) -> Option<WeightedConclusion> {
        let current = self.current_bytes.unwrap_or(0);
        let text = format!(
            "Current values take {}, but no single resource stands out. The cluster may need a larger quota.",
            format_size(current)
        );
        let is_full = self.is_nearly_full() && current >= self.quota() / 4;
        is_full.then(|| (current, conclusion(Cause::Accumulation, &text, None)))
    }

    /// Finds an object whose sampled writes predict a large history, or else whose stored history is large.
    fn rewritten_object(&self, most_history: &[Object]) -> Option<WeightedConclusion> {
        let min_expected = (self.quota() / 10).clamp(1, 100 << 20);
        let rewritten_in_sample = self.most_written.iter().find(|candidate| {
            // A name that ends with `*` stands for many objects.
            !candidate.name.ends_with('*')
                && self.expected_history_bytes(candidate.rates) >= min_expected
        });
        let min_stored = self.notable_bytes().max(self.used_bytes() / 4);
        let largest_history = most_history
            .first()
            .filter(|candidate| candidate.history_bytes >= Some(min_stored));
        let object = rewritten_in_sample.or(largest_history)?;
        let history = object.history_bytes.unwrap_or(0);
        let activity = match object.rates {
            Some(rates) => format!("is rewritten {}", describe_write_rate(rates)),
            None => format!(
                "has about {} of history in {}",
                format_size(history),
                pluralize(object.old_revisions.unwrap_or(0), "old revision")
            ),
        };
        let writer_text = match (&object.writer, object.rates) {
            (Some(name), None) => format!(" Its last writer was {name}."),
            (name, _) => writer_sentence(name.as_deref()),
        };
        let text = format!("The object {} {activity}.{}", object.label(), writer_text);
        let bytes = history.max(self.expected_history_bytes(object.rates));
        let command = kubectl::show_managed_fields(object);
        Some((bytes, conclusion(Cause::Rewrites, &text, command)))
    }

    /// Finds a resource whose updates together produce a large history.
    fn rewritten_resource(&self) -> Option<WeightedConclusion> {
        let weight = |group: &KeyGroupUsage| {
            let expected = self.expected_history_bytes(group.rates);
            group.history_bytes.unwrap_or(0).max(expected)
        };
        let resources = self.resources.iter();
        let resource = resources.max_by_key(|resource| weight(&resource.total))?;
        let bytes = weight(&resource.total);
        let dominates_database =
            bytes >= self.notable_bytes() && resource.total.history_bytes? >= self.used_bytes() / 2;
        let is_large =
            dominates_database || bytes >= (self.quota() / 10).max(resource.total.current_bytes?);
        if !is_large {
            return None;
        }
        let (usage, namespace) = dominant_namespace(resource, &weight);
        let is_still_written = self.expected_history_bytes(usage.rates) > bytes / 10;
        let activity = match usage.rates {
            Some(rates) if is_still_written => {
                format!("are written {}", describe_write_rate(rates))
            }
            _ => format!(
                "have about {} of history",
                format_size(usage.history_bytes?)
            ),
        };
        let text = format!(
            "The {} {activity}.{}",
            describe(resource, namespace),
            writer_sentence(usage.writer.as_deref())
        );
        let command = list_command(resource, namespace);
        Some((bytes, conclusion(Cause::Rewrites, &text, command)))
    }

    /// Reports history that is older than an API server keeps it, or large and never compacted.
    fn no_compaction(&self, most_history: &[Object]) -> Option<WeightedConclusion> {
        let history = self.history_bytes?;
        let is_large = history >= self.notable_bytes().max(self.current_bytes?);
        let text = match self.history_seconds {
            Some(seconds) if seconds >= STALE_HISTORY_SECONDS => format!(
                "The history takes {} and reaches back about {} minutes, but an API server normally keeps ten. \
                 Check its --etcd-compaction-interval. It cannot compact during a NOSPACE alarm.",
                format_size(history),
                seconds / 60
            ),
            None if is_large && self.compact_revision == Some(0) => format!(
                "The history takes {} and has never been compacted. Unless a client compacts it, set etcd's --auto-compaction-retention.",
                format_size(history)
            ),
            _ => return None,
        };
        // If one object has most of the history, subtract its share, so that `rewritten_object` ranks first.
        let bytes = match most_history.first().and_then(|it| it.history_bytes) {
            Some(largest) if largest > history / 2 => history - largest,
            _ => history,
        };
        Some((bytes, conclusion(Cause::NoCompaction, &text, None)))
    }

    fn free_pages(&self) -> Option<WeightedConclusion> {
        let (file, free) = (self.file_bytes?, self.free_bytes?);
        // Health advises a defragmentation under the same conditions. The first is OpenShift's rule.
        let applies = (file >= 100_000_000 && free > file / 100 * 45)
            || (self.is_nearly_full() && free > file / 10);
        let text = format!(
            "Free pages take {} of {}. They count towards the quota until the database is defragmented.",
            format_size(free),
            format_size(file)
        );
        let command = Some(Plugin::Replace.line("defrag"));
        applies.then(|| (free, conclusion(Cause::FreePages, &text, command)))
    }

    /// Attributes unexplained space to the history of deleted keys, which a member's API does not list. That
    /// space must be three quarters of the used space, and some revisions must be uncompacted.
    fn deleted_history(&self) -> Option<WeightedConclusion> {
        let min_bytes = self.notable_bytes().max(self.used_bytes() / 4 * 3);
        let other = self.other_bytes.filter(|bytes| *bytes >= min_bytes)?;
        let text = format!(
            "Existing objects do not explain {}, which is probably the history of deleted or shrunken ones. A compaction \
             frees it. To see those objects, save a snapshot and pass it to this command.",
            format_size(other)
        );
        let command = Plugin::Replace.line("snapshot");
        (self.source == Source::Member && self.revision > self.compact_revision)
            .then(|| (other, conclusion(Cause::Rewrites, &text, Some(command))))
    }

    fn nothing_unusual(&self) -> Conclusion {
        let text = match self.source {
            Source::ApiServer => {
                "No resource stands out in the figures that the API server offers."
            }
            _ if self.is_nearly_full() => {
                "No resource or writer stands out, but the database is close to its quota."
            }
            _ => "No resource or writer takes an unusual amount of space.",
        };
        let command = self.is_nearly_full().then_some(Plugin::Health.name());
        conclusion(Cause::NothingUnusual, text, command.map(str::to_owned))
    }
}

fn conclusion(kind: Cause, text: &str, command: Option<String>) -> Conclusion {
    Conclusion {
        kind,
        text: printable(text),
        commands: Vec::from_iter(command),
        delete: Vec::new(),
    }
}

/// The namespace with three quarters of the weight, or else the whole resource.
fn dominant_namespace<'a>(
    resource: &'a Resource,
    weight: &dyn Fn(&KeyGroupUsage) -> u64,
) -> (&'a KeyGroupUsage, Option<&'a str>) {
    let three_quarters = weight(&resource.total) / 4 * 3;
    let mut namespaces = resource.namespaces.iter();
    let namespace = namespaces.find(|group| weight(group) > three_quarters);
    namespace.map_or((&resource.total, None), |it| (it, Some(it.name.as_str())))
}

fn list_command(resource: &Resource, namespace: Option<&str>) -> Option<String> {
    kubectl::list(&resource.total.name, namespace).filter(|_| resource.is_kubernetes)
}

fn describe(resource: &Resource, namespace: Option<&str>) -> String {
    let name = &resource.total.name;
    match (resource.is_kubernetes, namespace, resource.namespaces.len()) {
        (true, Some(namespace), _) => format!("{name} in namespace {namespace}"),
        (true, None, count @ 2..) => format!("{name} in {count} namespaces"),
        (false, Some(segment), _) => format!("keys in {name}{segment}/"),
        (false, None, _) => format!("keys in {name}"),
        _ => name.clone(),
    }
}

fn describe_write_rate(rates: Rates) -> String {
    format!(
        "{:.1} times a second ({}/s)",
        rates.writes_per_second,
        format_size(rates.bytes_per_second.unwrap_or(0.0) as u64)
    )
}

fn writer_sentence(name: Option<&str>) -> String {
    name.map_or_else(
        || " The writer is unknown.".to_owned(),
        |name| format!(" The probable writer is {name}."),
    )
}
