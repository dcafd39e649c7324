// SPDX-License-Identifier: Apache-2.0

//! Builds the remedy that the health check prints for certificates that are *due*: expired, or about to be.

use std::collections::BTreeSet;

use base::shell::quote;
use model::{CertificateFile, CertificateRole, Distribution, MemberObservation, ProcessState, Via};
use planner::script::{chain, chain_if_any};
use planner::{Need, Remedy};

use crate::distributions::HasProcedures as _;
use crate::view::{ClusterView, MemberView, group_labels_by, labels};

/// The file in the working directory that receives the new kubeconfig.
const KUBECONFIG: &str = "admin-renewed.conf";
pub(crate) const NEW_KUBECONFIG_NOTE: &str = "The new kubeconfig is saved as admin-renewed.conf.";

/// A member, and those of its certificate files that have to be renewed.
pub(crate) type DueCertificates<'v, 'a> = (&'v MemberView<'a>, Vec<&'a CertificateFile>);

impl<'a> ClusterView<'a> {
    /// Returns the distribution's renewal commands as one chain, followed by a health check.
    pub(crate) fn renewal_remedy(&self, due: &[DueCertificates<'_, 'a>]) -> Remedy {
        let members = Vec::from_iter(due.iter().map(|(member, _)| *member));
        let renews_at_start = self
            .observation
            .distribution()
            .is_some_and(Distribution::renews_certificates_at_start);
        let expired = members.iter().copied().filter(|it| {
            self.may_have_expired_certificate(it) && !(renews_at_start && it.is_down())
        });
        let effects = self.cure_effects(expired);
        if let Some(remedy) = self.renewal_prerequisite(&members) {
            return remedy.with_effects(effects);
        }
        let mut remedy = self
            .observation
            .procedures()
            .renew_certificates(self, due)
            .with_effects(effects);
        if !remedy.commands.is_empty() {
            remedy.commands = vec![
                chain(remedy.commands.into_iter().map(String::from)).into(),
                self.commands().health_command(),
            ];
        } else if !matches!(self.observation.access.via, Via::Ssh | Via::Local) {
            remedy = remedy.then(
                "To get commands, run the check with `--ssh USER@HOST`, which reads \
                                  the certificate files and detects the distribution.",
            );
        }
        remedy
    }

    /// Returns what the user must do before these members get new certificates, if anything.
    fn renewal_prerequisite(&self, members: &[&MemberView<'_>]) -> Option<Remedy> {
        let running = members
            .iter()
            .copied()
            .filter(|it| it.process_state() == ProcessState::Running);
        let cut_off = Vec::from_iter(running.filter(|it| !it.observed.answered()));
        let unlisted = labels(cut_off.iter().copied().filter(|it| it.listed().is_none()));
        if !self.quorum_holds() || unlisted.is_empty() {
            return None;
        }
        let listed = labels(self.voters());
        let text = format!(
            "Stop {unlisted}, which is outside the cluster and would exit once it \
                            reconnects, and then run the check again. If it holds writes from before a \
                            --force-new-cluster that you need, stop {listed} instead, and renew before \
                            you try a recovery."
        );
        Some(Remedy::new(
            Need::Procedure,
            [],
            text,
            [self.commands().health_command()],
        ))
    }

    pub(crate) fn may_have_expired_certificate(&self, member: &MemberView<'_>) -> bool {
        match member.host().map(|host| &host.certificates[..]) {
            None | Some([]) => !member.health.is_healthy(),
            Some(files) => files.iter().any(|file| file.facts.not_after <= self.now()),
        }
    }

    /// Signs the due files again, CAs first, and names the members for which that is impossible.
    pub(crate) fn renew_with_openssl(&self, due: &[DueCertificates<'_, 'a>]) -> Remedy {
        // `files` is empty if the member's certificates were not read on its node.
        let lacks_key = |(member, files): &&DueCertificates<'_, '_>| {
            files.is_empty() || files.iter().any(|file| !self.can_reissue(member, file))
        };
        let manual_members = labels(due.iter().filter(lacks_key).map(|(member, _)| *member));
        let mut commands = self.reissue_all(due, |file| file.role == CertificateRole::Ca);
        commands.extend(self.reissue_all(due, |file| file.role != CertificateRole::Ca));
        let text = match manual_members.as_str() {
            "" => "Renew the certificates before you restart anything. These commands sign them again \
                   on a node that has the CA's key.".to_owned(),
            names => format!("Issue new certificates for {names} from the same CA. Commands are printed only if a \
                 member's node has the CA's key beside its certificate, as NAME.key or NAME-key.pem."),
        };
        let (mut effects, mut later) = (Vec::new(), Vec::new());
        if !includes_ca(due) {
            later.push(
                "Renew the client certificates of the API servers too. etcd uses the new files \
                        without a restart."
                    .to_owned(),
            );
        } else {
            later.push("Give the new CA file to every client.".to_owned());
            // A stopped member needs no restart, and it may have been restored or forced.
            let mut members = Vec::from_iter(due.iter().map(|(member, _)| *member));
            members.retain(|member| member.process_state() != ProcessState::Exited);
            if members.len() < due.len() {
                later.push(
                    "Leave stopped members stopped until a check says that they may start."
                        .to_owned(),
                );
            }
            effects = self.restart_effects(&members);
            if manual_members.is_empty() {
                commands.extend(self.restart_commands(&members));
                later.extend(self.manual_restart_note(&members));
            } else {
                later.push(
                    "Restart the running members one at a time, because etcd reads its CA only at \
                     startup."
                        .to_owned(),
                );
            }
        }
        let remedy = Remedy::with_lines(Need::Procedure, effects, text, commands);
        later.into_iter().fold(remedy, Remedy::then)
    }

    /// Advises a restart of the members that still trust the CA from before a renewal.
    pub(crate) fn ca_reload_remedy(&self, members: &[&MemberView<'_>]) -> Remedy {
        let health = self.commands().health_command();
        if let Some(text) = self.doubt_about_ca() {
            return Remedy::new(Need::Procedure, [], text, [health]);
        }
        if let Some(remedy) = self.renewal_prerequisite(members) {
            return remedy;
        }
        let text = "Once every client has a certificate that the new CA accepts, run these commands, \
                    which verify the certificates and restart etcd. If the verification fails, restart \
                    nothing and put the old CA file back.";
        let checks = self
            .members
            .iter()
            .filter_map(|it| self.verify_ca_command(it));
        let steps = chain_if_any(checks.chain(self.restart_commands(members)).collect());
        let effects = [
            self.cure_effects(members.iter().copied()),
            self.restart_effects(members),
        ]
        .concat();
        let remedy = Remedy::new(
            Need::Procedure,
            effects,
            text,
            steps.map(Into::into).into_iter().chain([health]),
        );
        self.manual_restart_note(members)
            .into_iter()
            .fold(remedy, Remedy::then)
    }

    /// Says why the members may not trust each other after a restart. A CA with a new key can have the old name.
    fn doubt_about_ca(&self) -> Option<String> {
        let groups = group_labels_by(self.members.iter(), ca_keys);
        if groups.len() > 1 {
            let groups = Vec::from_iter(groups.values().map(|names| names.join(", ")));
            return Some(format!(
                "Restart nothing, because the CA on {} has another key than the one on {}. Put the old \
                 CA file and certificates back, or finish the change of CA by hand.",
                groups[0],
                groups[1..].join(" or ")
            ));
        }
        // Only one certificate of a bundle is recorded. Every other CA file has `request` or `signing`.
        let is_bundle = |it: &CertificateFile| {
            it.role == CertificateRole::Ca && it.request.is_none() && it.signing.is_none()
        };
        let has_bundle = |it: &&MemberView<'_>| {
            it.host()
                .is_some_and(|it| it.certificates.iter().any(is_bundle))
        };
        let bundled = labels(self.members.iter().filter(has_bundle));
        if !bundled.is_empty() {
            return Some(format!(
                "No restart is printed, because the CA file on {bundled} is a bundle, which was not \
                 compared. Make sure that each node's CA file verifies the certificates of all nodes, \
                 and that force-new-cluster is not set, and then restart one member at a time."
            ));
        }
        let unread = labels(self.members.iter().filter(|it| {
            let is_running =
                it.observed.client_tls.value().is_some() || self.running_evidence(it).is_some();
            is_running && ca_keys(it.observed).is_none()
        }));
        (!unread.is_empty())
            .then(|| format!("Restart nothing yet, because the CA could not be compared with that of {unread}. Run the check \
                 with `--ssh` for every node."))
    }

    /// All nodes have the same CA keys, so a certificate that passes on its own node passes on the others.
    fn verify_ca_command(&self, member: &MemberView<'_>) -> Option<String> {
        let files = member.host()?.certificates.iter();
        let (cas, issued): (Vec<_>, Vec<_>) = files.partition(|it| it.role == CertificateRole::Ca);
        let mut script = Vec::new();
        for ca in cas {
            for file in issued
                .iter()
                .filter(|it| it.facts.issuer == ca.facts.subject)
            {
                let (ca, file) = (quote(&ca.path), quote(&file.path));
                script.push(format!("openssl verify -partial_chain -CAfile {ca} {file}"));
            }
        }
        script.dedup();
        (!script.is_empty()).then(|| self.script_on_member(member, &script))
    }

    fn restart_commands(&self, members: &[&MemberView<'_>]) -> Vec<String> {
        // Unhealthy members go first, because restarting them takes no working member away.
        let mut members = members.to_vec();
        members.sort_by_key(|member| member.health.is_healthy());
        // `restart` refuses a healthy member while another is down. A later check reports the unloaded CA.
        if self.voters().any(MemberView::is_down) {
            members.retain(|member| !member.health.is_healthy());
        }
        members
            .iter()
            .flat_map(|it| self.restart_lines(it))
            .collect()
    }

    /// Returns an openssl command for each wanted file. It skips those that no node can sign.
    pub(crate) fn reissue_all(
        &self,
        due: &[DueCertificates<'_, 'a>],
        is_wanted: impl Fn(&CertificateFile) -> bool,
    ) -> Vec<String> {
        let files = due
            .iter()
            .flat_map(|(member, files)| files.iter().map(move |file| (member, file)));
        files
            .filter(|(_, file)| is_wanted(file))
            .filter_map(|(member, file)| self.reissue(member, file, /* new_hosts */ &[]))
            .collect()
    }

    /// Returns a command that saves the new kubeconfig in a separate file. The user's own kubeconfig is not
    /// overwritten, because it can also describe other clusters.
    pub(crate) fn save_kubeconfig(
        &self,
        due: &[DueCertificates<'_, 'a>],
        print_command: &str,
    ) -> Option<String> {
        let (member, _) = due.first()?;
        let print = self.commands().on_member(member.observed, print_command);
        let new = format!("{KUBECONFIG}{}", self.temporary_suffix());
        Some(format!(
            "(umask 077; {print} > {new}) && test -s {new} && mv {new} {KUBECONFIG}"
        ))
    }
}

pub(crate) fn includes_ca(due: &[DueCertificates<'_, '_>]) -> bool {
    let mut files = due.iter().flat_map(|(_, files)| files);
    files.any(|file| file.role == CertificateRole::Ca)
}

/// Returns the hashes of the public keys of the member's CAs, or `None` if no CA file was read.
fn ca_keys(member: &MemberObservation) -> Option<BTreeSet<&String>> {
    let files = member.process.as_ref()?.host.as_ref()?.certificates.iter();
    let cas = files.filter(|file| file.role == CertificateRole::Ca);
    let keys = BTreeSet::from_iter(cas.filter_map(|ca| ca.facts.public_key_sha256.as_ref()));
    (!keys.is_empty()).then_some(keys)
}
