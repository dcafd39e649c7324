// SPDX-License-Identifier: Apache-2.0

//! What the user has to do around an undeletion, each with its commands.

use std::collections::BTreeMap;
use std::fmt;

use base::error::ShownError;
use base::shell::{for_user_shell, quote};
use base::terminal::printable;
use kube_objects::{ObjectKey, ResourceName};
use model::kubectl_with;
use planner::{Refusal, RefusalId};
use recreation::helm::Obstacle;
use recreation::{Content, Instance, VolumeState};

use super::report::{counts, some_of};
use super::saved::Saved;
use super::volumes::{Endangered, Holders, OldVolume, Policy};
use super::{Request, Undeletion};

const RETAIN: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;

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

    pub fn refusal(id: RefusalId, sentence: &str, advice: Vec<Self>) -> Refusal {
        let remedy = Vec::from_iter(advice.iter().map(|it| it.text.as_str())).join(" ");
        let commands = advice.into_iter().flat_map(|it| it.commands);
        Refusal::new(id, printable(sentence), remedy).with_commands(commands)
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
    pub(super) fn retain(&self, volume: &str) -> String {
        let patch = quote(RETAIN);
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
            let keys = Vec::from_iter(holders.to_return.keys().cloned());
            if !keys.is_empty() {
                let instances = holders
                    .to_return
                    .into_iter()
                    .map(|(key, it)| Instance::new(key, Content::Object(it)));
                let file = self
                    .store()
                    .save(Saved::of(&Vec::from_iter(instances), &[], &[]))?;
                let request = Request {
                    from: Some(file),
                    encryption_config: None,
                    ..self.request_for(&keys)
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

    /// The test of `field` keeps the command from taking a volume away from any later claim.
    fn release(&self, volumes: &[ObjectKey], field: &str, value: &str) -> String {
        let value = serde_json::json!(value);
        let test = format!(r#"{{"op":"test", "path":"{field}", "value":{value}}}"#);
        let patch = format!(r#"[{test}, {{"op":"remove", "path":"/spec/claimRef/uid"}}]"#);
        self.kubectl(
            "patch",
            volumes,
            &format!("--type=json -p {}", quote(&patch)),
        )
    }

    /// Volumes in the same state share their advice, so that it stays short for any number of claims.
    fn volumes_advice(&self) -> Vec<Advice> {
        let (mut waiting, mut gone, mut advice) = (Vec::new(), Vec::new(), Vec::new());
        for volume in &self.plan.volumes {
            let is_returning = !self.plan.rejected.contains_key(&volume.claim);
            match volume.state {
                VolumeState::Released(_) | VolumeState::Reclaimable(_)
                    if is_returning && volume.is_released =>
                {
                    waiting.push(volume)
                }
                VolumeState::Gone if is_returning => gone.push(&volume.claim.name),
                VolumeState::Terminating => {}
                _ => advice.extend(self.volume_advice(volume)),
            }
        }
        if let [_, _, ..] = waiting[..] {
            let key = |it: &&OldVolume| ObjectKey::cluster_wide(ResourceName::VOLUMES, &it.name);
            let doomed = waiting
                .iter()
                .filter(|it| matches!(it.state, VolumeState::Reclaimable(_)));
            let doomed = Vec::from_iter(doomed.map(key));
            let mut text = format!("Bind the {} claims to their old volumes.", waiting.len());
            let mut commands = Vec::new();
            if !doomed.is_empty() {
                text += " Hurry: their policy deletes them.";
                commands.push(self.kubectl("patch", &doomed, &format!("-p {}", quote(RETAIN))));
            }
            commands.push(self.release(
                &Vec::from_iter(waiting.iter().map(key)),
                "/status/phase",
                "Released",
            ));
            advice.insert(0, Advice::new(text, commands));
        } else {
            advice.splice(..0, waiting.iter().filter_map(|it| self.volume_advice(it)));
        }
        if !gone.is_empty() {
            let text = format!(
                "The volume of {} was deleted, and its contents do not return. The claim asks for a new, empty volume. If the storage itself still exists, undelete the volume together with the claim instead.",
                some_of(gone)
            );
            advice.push(Advice::new(text, []));
        }
        advice
    }

    fn volume_advice(&self, volume: &OldVolume) -> Option<Advice> {
        let OldVolume {
            claim, name, state, ..
        } = volume;
        let key = ObjectKey::cluster_wide(ResourceName::VOLUMES, name);
        let release = |uid| self.release(std::slice::from_ref(&key), "/spec/claimRef/uid", uid);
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
            VolumeState::Ready | VolumeState::Gone => return None,
            _ if self.plan.rejected.contains_key(claim) && !self.plan.taken.contains_key(claim) => {
                return None;
            }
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
                    self.command(&Request {
                        window: self.window,
                        ..self.request_for([claim])
                    })
                );
                return Some(Advice::new(text, retain));
            }
            VolumeState::Taken => (
                "now belongs to another claim, so the new one stays pending.",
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
        advice.extend(self.volumes_advice());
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
                Obstacle::Reinstalled => continue,
                Obstacle::Uninstalled(version) => Advice::new(format!("Helm still records the release {name} as uninstalled, and will not upgrade it. Roll it back, which also runs its rollback hooks."), [self.helm("rollback", release, &version.to_string())]),
                Obstacle::Unrecorded => Advice::new(format!("No Secret in {namespace} records the Helm release {name}. If Helm kept it there, also undelete `secrets -l owner=helm,name={name}`."), []),
            });
        }
        advice.extend(self.way_back.iter().cloned());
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
        let mut advice = Vec::from_iter(
            (!stranded.is_empty())
                .then(|| Advice::new(text, [self.kubectl("patch", stranded, &flags)])),
        );
        advice.extend(self.nearby_advice());
        for (window, keys) in self.other_moments.iter().filter(|it| !it.1.is_empty()) {
            let request = Request {
                window: *window,
                from: self.named_source.clone(),
                ..self.request.clone()
            };
            let text = format!(
                "These belong to another installation, and are not included: {}. To return them too:",
                some_of(keys)
            );
            advice.push(Advice::new(text, [self.command(&request)]));
        }
        advice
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
        let text = format!(
            "These went at about the same time, and are not included: {}. To return them too:",
            counts(&self.nearby)
        );
        (!self.nearby.is_empty()).then(|| Advice::new(text, [self.command(&request)]))
    }
}
