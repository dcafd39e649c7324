// SPDX-License-Identifier: Apache-2.0

//! Builds the remedy that the health check prints after nodes have changed their IP addresses. An address can
//! be outdated in the certificates, in etcd's member list (`is_listed_at_old`) and in the member's own
//! settings (`has_old_settings`). `moves` pairs each affected member with its old and new address.

use base::shell::quote;
use model::url::{host, is_loopback};
use model::{CertificateRole, Distribution, ProcessState, Via};
use planner::script::chain_if_any;
use planner::{Command, Effect, Need, Remedy};

use crate::distributions::HasProcedures as _;
use crate::view::{AddressChange, ClusterView, MemberView};

impl<'a> ClusterView<'a> {
    /// Returns one remedy for all moved members, because the steps depend on each other. It prefers the
    /// distribution's own procedure. Without one, it describes a step that the user must first do by hand, if
    /// there is one, and otherwise gives this tool's commands.
    pub(crate) fn address_change_remedy(
        &self,
        moves: &[(&MemberView<'a>, AddressChange)],
    ) -> Remedy {
        // The planner puts the stop of any other unsafe member before the commands.
        for (_, member) in self.listed() {
            if (member.observed.answered() || member.has_lost_its_data())
                && let Some(stop) = self.stop_before_member_update(member)
            {
                return stop;
            }
        }
        let procedures = self.observation.procedures();
        // A member that is listed at a loopback address has not moved. A restore left that entry.
        let has_new_address = moves.iter().any(|(_, change)| !is_loopback(&change.old));
        let restarted = moves.iter().filter(|(_, change)| change.has_old_settings);
        let restarted = Vec::from_iter(restarted.map(|(member, _)| *member));
        let mut text = String::from(match (has_new_address, restarted.is_empty()) {
            (true, false) => {
                "The simplest repair is to give each node its old address again, if that is still free."
            }
            (true, true) => {
                "Make sure that the rest of the node is configured for the new address, as \
                             etcd already is."
            }
            (false, _) => "Correct the member list, which changes no data.",
        });
        // The planner withholds any start with such settings, and says how to correct them.
        if restarted
            .iter()
            .any(|it| self.settings_repair(it).is_some())
        {
            return Remedy::new(Need::Procedure, self.restart_effects(&restarted), text, []);
        }
        if !restarted.is_empty()
            && let Some(remedy) = procedures.change_address(self, moves)
        {
            return remedy.first(text);
        }
        if let Some(step) = moves
            .iter()
            .find_map(|(member, change)| self.manual_step(member, change))
        {
            let has_node_access = matches!(self.observation.access.via, Via::Ssh | Via::Local);
            let next_check = match has_node_access || self.observation.kubernetes.is_none() {
                true => self.commands().health_command(),
                false => self.commands().health_over_ssh(),
            };
            return Remedy::new(
                Need::Procedure,
                [],
                format!("To keep the new address, {step} Then run the check again."),
                [next_check],
            )
            .first(text);
        }
        let needs_recovery = self.needs_recovery_at_new_addresses();

        let mut commands = self.address_change_commands(moves);
        let mut final_check = None;
        if needs_recovery {
            text += " To keep the new ones, run this recovery, which needs every node.";
            commands.push(self.recover_command_with("").into());
        } else if restarted.iter().any(|it| self.awaits_comparison(it)) {
            text += " To keep the new address, run these commands, which leave etcd stopped until the \
                     dry run has compared the members' files.";
            commands.push(self.recover_dry_run_command().into());
        } else if commands.is_empty() {
            // Only the member list is outdated, and it cannot be updated without a quorum.
            commands.push(self.recover_dry_run_command().into());
        } else {
            if restarted.iter().any(|it| self.stays_stopped_after_move(it)) {
                text += " These commands keep the new address and all data, and leave a member stopped \
                         unless its start is known to be safe.";
            } else if has_new_address {
                text += " These commands keep the new address, and all data.";
            }
            final_check = Some(self.commands().health_command());
        }

        let (stopped, started): (Vec<_>, Vec<_>) = restarted
            .iter()
            .copied()
            .partition(|it| self.stays_stopped_after_move(it));
        let effects = [
            self.effects(Effect::Stop, stopped),
            self.effects(Effect::Start, started),
        ]
        .concat();
        let script = chain_if_any(commands).map(Command::from);
        let mut remedy = Remedy::new(
            Need::Procedure,
            effects,
            text,
            script.into_iter().chain(final_check),
        );
        let caveats = procedures
            .etcdctl_note()
            .map(str::to_owned)
            .into_iter()
            .chain(procedures.caveat());
        remedy.caveat = caveats.reduce(|first, second| format!("{first} {second}"));
        let elsewhere = has_new_address
            .then(|| format!("Also update {}.", procedures.other_users_of_address()));
        self.manual_restart_note(&restarted)
            .into_iter()
            .chain(elsewhere)
            .fold(remedy, Remedy::then)
    }

    /// Advises stopping a member that must not reach its peers, unless it is already stopped.
    pub(crate) fn stop_before_member_update(&self, member: &MemberView<'_>) -> Option<Remedy> {
        let is_stopped = matches!(
            member.process_state(),
            ProcessState::Exited | ProcessState::Created
        );
        let reason = if member.observed.answered() && !member.answers_as_listed {
            "responds as another cluster"
        } else if !is_stopped && self.must_stay_stopped(member) {
            "must not reconnect to the other members with its current files"
        } else {
            return None;
        };
        let text = format!(
            "Do not change any address yet, because {} {reason}. Stop it, and run the check again.",
            member.label()
        );
        Some(Remedy::new(
            Need::Procedure,
            self.effects(Effect::Stop, [member]),
            text,
            self.stop_command(member)
                .into_iter()
                .chain([self.commands().health_command()]),
        ))
    }

    fn needs_recovery_at_new_addresses(&self) -> bool {
        self.have_all_moved() && self.quorum.voters > 1 && !self.quorum_holds()
    }

    fn awaits_comparison(&self, member: &MemberView<'_>) -> bool {
        let is_kubeadm = self.observation.owner(Distribution::has_kubeadm_files);
        // Only `recover` may be able to tell which members may start at their new addresses. One that was
        // forced or restored would serve its old data, and could make its peers exit.
        let has_reference = self.voters().any(|peer| peer.answers_as_listed);
        let must_compare_files =
            self.needs_recovery_at_new_addresses() || (self.quorum.voters > 1 && !has_reference);
        (is_kubeadm || self.is_plain_service(member)) && must_compare_files
    }

    pub(crate) fn stays_stopped_after_move(&self, member: &MemberView<'_>) -> bool {
        let safety = self.start_safety(member);
        self.awaits_comparison(member)
            || safety.hazard().is_some()
            || safety.doubt_before_repair(self.activity(member)).is_some()
    }

    /// Returns the commands that update the certificates, the member list and the settings.
    fn address_change_commands(&self, moves: &[(&MemberView<'a>, AddressChange)]) -> Vec<String> {
        // Signing is the most likely step to fail, so it comes before every other change.
        let mut commands = Vec::new();
        for (member, change) in moves {
            let lacking = member
                .certificates_missing_hosts(|role| self.hosts_after_move(member, change, role));
            let lacking = lacking.iter();
            commands.extend(lacking.filter_map(|(file, new)| self.reissue(member, file, new)));
        }
        for (member, change) in moves {
            if self.quorum_holds() && change.is_listed_at_old {
                commands.extend(self.member_update_command(member, change));
            }
            if change.has_old_settings {
                commands.push(self.rewrite_settings(member, change, moves));
            }
        }
        commands
    }

    /// Describes a step that the user must do by hand. `None` if commands can do everything.
    fn manual_step(&self, member: &MemberView<'_>, change: &AddressChange) -> Option<String> {
        let name = member.label();
        let Some(new) = &change.new else {
            return Some(format!(
                "put it in the --listen-peer-urls of {name}, whose node has several addresses."
            ));
        };
        let lacking =
            member.certificates_missing_hosts(|role| self.hosts_after_move(member, change, role));
        let unsignable = lacking
            .iter()
            .filter(|(file, _)| !self.can_reissue(member, file));
        let paths: Vec<_> = unsignable.map(|(file, _)| file.path.as_str()).collect();
        let process = member.observed.process.as_ref()?;
        let has_files = member
            .host()
            .is_some_and(|host| !host.settings_files.is_empty());
        if !paths.is_empty() {
            return Some(format!(
                "first issue {} on {name} again, with {new} as a subject alternative name (no command \
                 can do that without the CA's key, or for a file that holds more than the certificate).",
                paths.join(" and ")
            ));
        }
        if !change.has_old_settings {
            return None;
        }
        if process.is_plain_container() {
            return Some(format!(
                "create the container of {name} again with {new} in its URLs and its certificates, from \
                 the command that `docker-inspect-run {}` prints.",
                quote(&process.name)
            ));
        }
        (!has_files).then(|| {
            format!(
                "put {new} in the URLs and the certificates of {name}, make sure that \
                 force-new-cluster is not set, and restart it."
            )
        })
    }

    /// The address that a certificate of this role has to name after the move.
    fn hosts_after_move(
        &self,
        member: &MemberView<'_>,
        change: &AddressChange,
        role: CertificateRole,
    ) -> Vec<String> {
        // RKE2 and k3s add the node's address themselves when they start.
        let distribution = self.observation.distribution();
        let is_automatic = distribution.is_some_and(Distribution::renews_certificates_at_start);
        let needs_address = match role {
            CertificateRole::ApiServer => {
                distribution.is_some_and(Distribution::has_kubeadm_files)
                    && !is_loopback(&change.old)
            }
            // etcd's own certificates need the address only if they are served at an https URL.
            role => !member.hosts_to_certify(role).is_empty(),
        };
        match &change.new {
            Some(new) if needs_address && !is_automatic => vec![new.clone()],
            _ => Vec::new(),
        }
    }

    fn member_update_command(
        &self,
        member: &MemberView<'_>,
        change: &AddressChange,
    ) -> Option<String> {
        let config = &member.observed.process.as_ref()?.config;
        let urls = config.urls("initial-advertise-peer-urls").into_iter();
        let urls = urls.map(|url| match &change.new {
            Some(new) if host(&url) == Some(&change.old) => url.replacen(&change.old, new, 1),
            _ => url,
        });
        let urls = quote(&urls.collect::<Vec<_>>().join(","));
        let healthy = self.voters().filter(|other| other.health.is_healthy());
        // Prefer to send the command to a member that has not moved.
        let recipient = healthy.min_by_key(|other| self.address_change(other).is_some())?;
        let update = format!("member update {} --peer-urls={urls}", member.id());
        Some(self.commands().etcdctl_command(recipient.observed, &update))
    }

    /// Returns a command that changes the addresses in the member's files, and restarts whatever reads them.
    fn rewrite_settings(
        &self,
        member: &MemberView<'_>,
        own_change: &AddressChange,
        moves: &[(&MemberView<'_>, AddressChange)],
    ) -> String {
        let changes = moves.iter().map(|(_, change)| change);
        let real_moves = changes.filter(|change| !is_loopback(&change.old));
        // If one node moved from A to B and another from B to C, applying both substitutions would
        // turn A into C. In that case, only the member's own address is changed.
        let took_old_address =
            |a: &AddressChange| real_moves.clone().any(|b| a.new.as_ref() == Some(&b.old));
        let is_chained = real_moves.clone().any(took_old_address);
        let substitutions = real_moves
            .filter(|change| !is_chained || *change == own_change)
            .filter_map(|change| substitution(&change.old, change.new.as_ref()?));
        let script = substitutions.collect::<Vec<_>>().join(";");
        let files = member.host().map_or(&[][..], |host| &host.settings_files);
        // sed writes each file under another name, and then renames it.
        let edit = format!("sed -E --follow-symlinks -i \"{script}\"");
        let procedures = self.observation.procedures();
        self.script_on_member(
            member,
            &procedures.edit_settings(self, member, files, &edit),
        )
    }
}

/// Returns a sed command that replaces an address, but not a longer address that contains it.
fn substitution(old: &str, new: &str) -> Option<String> {
    // Allow only plain characters, because both addresses become part of a sed script in double quotes.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ".:-".contains(c);
    let is_safe = old.chars().chain(new.chars()).all(is_plain);
    is_safe.then(|| match old.contains(':') {
        true => format!(r"s/(^|[^0-9a-f:]){old}\b($|[^:])/\1{new}\2/gI"),
        false => format!(r"s/\b{}\b/{new}/g", old.replace('.', r"\.")),
    })
}

// The nodes have GNU sed.
#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn sed_replaces_only_the_whole_address() {
        assert_eq!(substitution("10.0.0.1", "$(id)"), None);
        // `@` marks each place where the address must be replaced.
        let cases = [
            (
                "fd00::1",
                "2001:db8::9",
                "@ [@]:2380 fd00::1:2 fd00::12 1:fd00::1 a=@",
            ),
            (
                "10.0.0.1",
                "10.9.9.9",
                "@ //@:2380 10.0.0.12 110.0.0.1 10-0-0-1 a=@",
            ),
        ];
        for (old, new, text) in cases {
            let line = format!(
                "echo '{}' | sed -E \"{}\"",
                text.replace('@', old),
                substitution(old, new).unwrap()
            );
            let output = std::process::Command::new("sh")
                .args(["-c", &line])
                .output()
                .unwrap();
            assert_eq!(
                String::from_utf8_lossy(&output.stdout).trim(),
                text.replace('@', new)
            );
        }
    }
}
