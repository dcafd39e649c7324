// SPDX-License-Identifier: Apache-2.0

//! What the user has to do around an undeletion, each with its commands.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use base::error::ShownError;
use base::shell::{for_user_shell, join, quote};
use base::terminal::printable;
use kube_objects::{ObjectKey, ResourceName};
use model::{kubectl_with, translate_flags};
use recreation::helm::Obstacle;
use recreation::{Group, VolumeState};

use super::report::some_of;
use super::saved::Saved;
use super::source::Source;
use super::volumes::{Endangered, Holders, OldVolume, Policy};
use super::{Namespaces, Request, Undeletion};

/// A group with more objects is selected by its time, where that is possible.
const MAX_NAMES: usize = 6;

#[derive(Clone)]
pub(super) struct Advice {
    pub text: String,
    pub commands: Vec<String>,
}

impl Advice {
    pub fn new(text: impl AsRef<str>, commands: impl IntoIterator<Item = String>) -> Self {
        Self {
            text: printable(text.as_ref()),
            commands: commands.into_iter().collect(),
        }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.commands
            .iter()
            .try_for_each(|it| write!(f, "\n  $ {it}"))
    }
}

impl Undeletion {
    pub(super) fn command(&self, request: &Request) -> String {
        let mut request = request.clone();
        // The name of a pipe means nothing to a later command.
        if let Some(path) = &mut request.encryption_config
            && (!path.is_file() || path.starts_with("/dev/fd") || path == Path::new("/dev/stdin"))
        {
            *path = "FILE".into();
        }
        self.context.options.command(&request.arguments())
    }

    /// The request that repeats this one. A saved file can also have older deletions.
    pub(super) fn again(&self) -> Request {
        let is_shared = self.saved().is_some() && self.named_source.is_none() && self.request.all;
        Request {
            since: self.request.since.or(self.since.filter(|_| is_shared)),
            ..self.request.clone()
        }
    }

    /// Spells a resource as briefly as kubectl and `undelete` understand it.
    pub(super) fn short_name<'r>(&self, resource: &'r ResourceName) -> &'r str {
        match self.kinds.named(resource.plural()) {
            Some(kind) if kind.resource == *resource => resource.plural(),
            _ => resource.as_str(),
        }
    }

    /// The keys are in one namespace or in none.
    fn request_for<'k>(&self, keys: impl IntoIterator<Item = &'k ObjectKey>) -> Request {
        let mut request = Request {
            from: self.request.from.clone(),
            encryption_config: self.request.encryption_config.clone(),
            ..Request::default()
        };
        for key in keys {
            request
                .words
                .push(format!("{}/{}", self.short_name(&key.resource), key.name));
            if let Some(namespace) = &key.namespace {
                request.namespaces = Namespaces::One(namespace.clone());
            }
        }
        request
    }

    /// Runs `verb` on objects that are in one namespace or in none.
    fn kubectl<'k>(
        &self,
        verb: &str,
        keys: impl IntoIterator<Item = &'k ObjectKey>,
        flags: &str,
    ) -> String {
        let words = format!("{verb} {} {flags}", self.request_for(keys).subject());
        for_user_shell(&kubectl_with(
            &self.context.options.access_flags,
            words.trim_end(),
        ))
    }

    fn retain(&self, volume: &str) -> String {
        let patch = quote(r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#);
        // An administrator who runs it for a restricted user must not impersonate that user.
        let mut flags = self.context.options.access_flags.clone();
        if self
            .endangered
            .iter()
            .any(|it| it.volume == volume && it.policy == Policy::Unknown)
        {
            flags.retain(|it| !it.starts_with("--as ") && !it.starts_with("--as-group "));
        }
        for_user_shell(&kubectl_with(
            &flags,
            &format!("patch pv {} -p {patch}", quote(volume)),
        ))
    }

    pub(super) fn volume_warnings(&self, is_wanted: impl Fn(&Endangered) -> bool) -> Vec<Advice> {
        let mut warnings = Vec::new();
        for policy in [Policy::Destroys, Policy::Unknown] {
            let all = Vec::from_iter(
                self.endangered
                    .iter()
                    .filter(|it| it.policy == policy && is_wanted(it)),
            );
            let claims = some_of(all.iter().map(|it| {
                format!(
                    "{}/{}",
                    it.claim.namespace.as_deref().unwrap_or_default(),
                    it.claim.name
                )
            }));
            let claims = if all.len() == 1 {
                format!("the claim {claims}")
            } else {
                format!("the claims {claims}")
            };
            let text = match policy {
                Policy::Destroys => format!(
                    "A deletion is about to destroy the storage of {claims}. To keep it, set its volume's policy to Retain now."
                ),
                Policy::Unknown => format!(
                    "A deletion may destroy the storage of {claims}, and you may not list volumes. Have an administrator set the policy to Retain and continue from there now."
                ),
            };
            warnings.extend(
                (!all.is_empty())
                    .then(|| Advice::new(text, all.iter().map(|it| self.retain(&it.volume)))),
            );
        }
        warnings
    }

    /// The warnings for the volumes that a deletion which we wait for can destroy.
    pub(super) fn relevant_volume_warnings(&self) -> Vec<Advice> {
        self.volume_warnings(|volume| {
            let namespace = volume.claim.namespace.as_ref();
            self.plan.terminating.iter().any(|it| {
                it.namespace.is_none() && it.resource.as_str() != ResourceName::NAMESPACES
                    || it.namespace.as_ref().or(Some(&it.name)) == namespace
            })
        })
    }

    /// The commands that let the terminating objects go, and then return them.
    pub(super) async fn plan_unblocking(&self) -> Result<Vec<Advice>, ShownError> {
        let (mut claims, mut others) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for key in &self.plan.terminating {
            let group = if key.resource.as_str() == ResourceName::CLAIMS {
                &mut claims
            } else {
                &mut others
            };
            group.entry(&key.namespace).or_default().push(key.clone());
        }
        // The history can expire before a deletion ends, so nothing that lets it go on is printed until then.
        if self.unsaved.is_some() && !self.plan.terminating.is_empty() {
            let text = "Do not stop any pod yet. Once any volumes are safe, save the objects, which shows the rest. The file can hold unencrypted Secrets.";
            return Ok(vec![Advice::new(text, [self.saving_command()])]);
        }
        let again = self.command(&self.again());
        if self
            .endangered
            .iter()
            .any(|it| claims.contains_key(&it.claim.namespace))
        {
            // A user who pastes all commands at once must not reach a deletion after a patch that has failed.
            let text =
                "Do not stop the pods yet. Once the volumes are safe, `undelete` shows the rest.";
            return Ok(vec![Advice::new(text, [again])]);
        }
        let wait = |keys: &[ObjectKey]| self.kubectl("wait --for=delete", keys, "--timeout=10m");
        let (mut advice, mut waits, mut returns) = (Vec::new(), Vec::new(), vec![again]);
        for claims in claims.into_values() {
            let Some(holders) = Holders::read(&self.api, &claims).await? else {
                let text = "A claim goes once no pod uses it, so stop its pods without letting a StatefulSet create an empty claim.";
                advice.push(Advice::new(text, []));
                waits.push(wait(&claims));
                continue;
            };
            advice.push(self.stop_pods(&holders));
            waits.push(wait(&Vec::from_iter(holders.claims)));
            let source = Source {
                objects: holders.to_return,
                ..Source::default()
            };
            if !source.objects.is_empty() {
                let file = self
                    .store()
                    .save(Saved::of(&source, source.objects.keys(), &[]))?;
                let request = Request {
                    from: Some(file),
                    encryption_config: None,
                    ..self.request_for(source.objects.keys())
                };
                returns.push(self.command(&request));
            }
        }
        // An owner can wait for its claims, so these come after the pods' deletion.
        waits.extend(others.values().map(|it| wait(it)));
        if !waits.is_empty() {
            let text = "A deletion cannot be cancelled, so wait for its end, and then undelete. If it hangs, `kubectl describe` shows what holds it.";
            advice.push(Advice::new(text, waits.into_iter().chain(returns)));
        }
        Ok(advice)
    }

    fn stop_pods(&self, holders: &Holders) -> Advice {
        let mut text = "A claim goes once no pod uses it, and its volume stays.".to_owned();
        let mut commands = Vec::new();
        // Scaling down instead would stop other replicas, and can delete their claims.
        if !holders.sets.is_empty() {
            text += " Its StatefulSet would create an empty claim, so it is removed meanwhile, and its other pods keep running.";
            commands.push(self.kubectl("delete", &holders.sets, "--cascade=orphan"));
        }
        if !holders.pods.is_empty() {
            text += " First pause any operator or GitOps tool that manages the pods.";
            commands.push(self.kubectl("delete", &holders.pods, ""));
        }
        if !holders.ephemeral.is_empty() {
            let names =
                Vec::from_iter(holders.ephemeral.iter().map(|it| it.name.as_str())).join(", ");
            text += &format!(
                " The pods own these claims, whose contents are lost with them unless you copy them first: {names}."
            );
        }
        Advice::new(text, commands)
    }

    fn volume_advice(&self, volume: &OldVolume) -> Option<Advice> {
        let OldVolume { claim, name, state } = volume;
        let key = ObjectKey::cluster_wide(ResourceName::VOLUMES, name);
        // The test keeps the command from taking the volume away from any later claim.
        let release = |uid: &str| {
            let test = format!(
                r#"{{"op":"test", "path":"/spec/claimRef/uid", "value":{}}}"#,
                serde_json::json!(uid)
            );
            let patch = format!(r#"[{test}, {{"op":"remove", "path":"/spec/claimRef/uid"}}]"#);
            self.kubectl(
                "patch",
                [&key],
                &format!("--type=json -p {}", quote(&patch)),
            )
        };
        let is_endangered = self.endangered.iter().any(|it| it.volume == *name);
        let retain = is_endangered.then(|| self.retain(name));
        let (text, commands) = match state {
            VolumeState::Terminating => {
                let both = Request {
                    from: None,
                    encryption_config: None,
                    ..self.request_for([&key, claim])
                };
                let commands = [
                    self.kubectl("wait --for=delete", [&key], "--timeout=10m"),
                    self.command(&both),
                ];
                (
                    "still exists, but is being deleted itself. With the policy Retain, its storage stays, and it can return with the claim.",
                    retain.into_iter().chain(commands).collect(),
                )
            }
            VolumeState::Ready => return None,
            _ if self.plan.rejected.contains_key(claim) => return None,
            VolumeState::Released(uid) => (
                "still exists. The new claim is pending until you release it from the old one.",
                vec![release(uid)],
            ),
            VolumeState::Reclaimable(uid) => (
                "still exists, but its policy lets it be destroyed at any moment. Keep it, and release it from the old claim.",
                vec![self.retain(name), release(uid)],
            ),
            VolumeState::Unknown(uid) => (
                "could not be read. If it was deleted, its contents do not return. If it exists, an administrator must keep it and release it from the old claim.",
                vec![self.retain(name), release(uid)],
            ),
            VolumeState::Unused => {
                let text = format!(
                    "The volume {name} of the claim {} is not used, because a new claim has taken that name. If the new one's contents can go, delete it with `{}` and run `{}`, which shows the rest.",
                    claim.name,
                    self.kubectl("delete", [claim], "--wait=false"),
                    self.command(&self.request_for([claim]))
                );
                return Some(Advice::new(text, retain));
            }
            VolumeState::Taken => (
                "now belongs to another claim, so the new one stays pending.",
                Vec::new(),
            ),
            VolumeState::Gone => (
                "was deleted, and its contents do not return. The claim asks for a new, empty volume. If the storage itself still exists, undelete the volume together with the claim instead.",
                Vec::new(),
            ),
            VolumeState::GoneSince => (
                "was deleted, so the claim cannot be used. If the storage itself still exists, undelete the volume. For a new, empty one, delete the claim and undelete it again.",
                Vec::new(),
            ),
        };
        Some(Advice::new(
            format!("The volume {name} of the claim {} {text}", claim.name),
            commands,
        ))
    }

    /// The most urgent comes first.
    pub(super) fn remaining_work(&self) -> Vec<Advice> {
        [self.remaining_patches(), self.further_work()].concat()
    }

    /// A script can run these unattended.
    pub(super) fn remaining_patches(&self) -> Vec<Advice> {
        let mut advice = self.relevant_volume_warnings();
        let volumes = self
            .plan
            .volumes
            .iter()
            .filter(|it| it.state != VolumeState::Terminating);
        advice.extend(volumes.filter_map(|it| self.volume_advice(it)));
        for doomed in self.endangered.iter().filter(|it| {
            self.plan.terminating.is_empty()
                && self.plan.existing.contains(&it.claim)
                && !self.plan.claims.contains_key(&it.claim)
        }) {
            let text = format!(
                "{} still exists, but may be about to go with its owner. Keep its volume, and undelete again if it does.",
                doomed.claim
            );
            advice.push(Advice::new(text, [self.retain(&doomed.volume)]));
        }
        for (key, file) in &self.patches {
            let text = match key.namespace {
                Some(_) => format!(
                    "{key} exists again without its settings. Add them, and then restart the pods that use it."
                ),
                None => format!(
                    "{key} exists again without its labels or annotations, which can include its pod security level. Add them."
                ),
            };
            let flags = format!("--patch-file {}", quote(&file.to_string_lossy()));
            advice.push(Advice::new(text, [self.kubectl("patch", [key], &flags)]));
        }
        advice
    }

    /// These delete something, wait, or need the user's judgement.
    pub(super) fn further_work(&self) -> Vec<Advice> {
        let volumes = self
            .plan
            .volumes
            .iter()
            .filter(|it| it.state == VolumeState::Terminating);
        let mut advice = Vec::from_iter(volumes.filter_map(|it| self.volume_advice(it)));
        advice.extend(self.unblocking.iter().cloned());
        for (release, obstacle) in &self.plan.releases {
            let (name, namespace) = (&release.name, &release.namespace);
            advice.push(match obstacle {
                Obstacle::Uninstalled(version) => {
                    let flags = [("--kubeconfig", "--kubeconfig"), ("--context", "--kube-context")];
                    let mut line = join(["helm", "rollback", name, &version.to_string(), "-n", namespace]);
                    for (flag, value) in translate_flags(&self.context.options.access_flags, &flags) {
                        line += &format!(" {flag} {value}");
                    }
                    Advice::new(format!("Helm still records the release {name} as uninstalled, and will not upgrade it. Roll it back, which also runs its rollback hooks."), [for_user_shell(&line)])
                }
                Obstacle::Unrecorded => Advice::new(format!("No Secret in {namespace} records the Helm release {name}. If Helm kept it there, also undelete `secrets -l owner=helm,name={name}`."), []),
            });
        }
        advice.extend(self.unproved_advice());
        advice.extend(self.early_advice());
        advice
    }

    /// The advice whose commands are also of use before the run.
    pub(super) fn early_advice(&self) -> Vec<Advice> {
        let stranded = &self.plan.stranded;
        let text = format!(
            "These still exist, but refer to the old UID of their owner, so the garbage collector can delete them at any moment: {}. To keep them, remove that reference. If they go, undelete them too.",
            some_of(stranded)
        );
        let flags = format!(
            "--type=merge -p {}",
            quote(r#"{"metadata":{"ownerReferences":null}}"#)
        );
        let patches = stranded
            .iter()
            .map(|it| self.kubectl("patch", [it], &flags));
        let advice = (!stranded.is_empty()).then(|| Advice::new(text, patches));
        advice.into_iter().chain(self.nearby_advice()).collect()
    }

    fn nearby_advice(&self) -> Option<Advice> {
        let mut request = self.request_for(&self.nearby);
        // The contents of such a namespace were not saved.
        if self
            .nearby
            .iter()
            .any(|it| it.resource.as_str() == ResourceName::NAMESPACES)
        {
            request.from = None;
        }
        let text = "These objects outside any namespace were deleted at about the same time, and are not included. To return them too:";
        (!self.nearby.is_empty()).then(|| Advice::new(text, [self.command(&request)]))
    }

    /// The command that returns only this group.
    pub(super) fn group_command(&self, group: &Group) -> String {
        let named = self.request_for(&group.keys);
        let (Some(shortcut), Some(namespace), true) = (
            &group.shortcut,
            &group.namespace,
            group.keys.len() > MAX_NAMES,
        ) else {
            return self.command(&named);
        };
        let selector = match (&self.request.selector, &shortcut.label) {
            (Some(given), Some(label)) => format!("{given},{label}").parse().ok(),
            (given, label) => given
                .clone()
                .or(label.as_ref().and_then(|it| it.parse().ok())),
        };
        self.command(&Request {
            words: self.request.words.clone(),
            all: true,
            namespaces: Namespaces::One(namespace.clone()),
            since: Some(shortcut.since).max(self.request.since),
            selector,
            ..named
        })
    }
}
