// SPDX-License-Identifier: Apache-2.0

//! The steps that make a cluster use the new addresses of its nodes.

use base::shell::{join, quote};

use crate::model::{CertificateRole, Distribution, ProcessKind, Remedy, Via};
use crate::view::{ClusterView, MemberView, Move, host, is_loopback};

impl<'a> ClusterView<'a> {
    /// One procedure for all members that have moved, because its steps depend on each other.
    pub(crate) fn change_of_address(&self, moves: &[(&MemberView<'a>, Move)]) -> Remedy {
        let mut text = match moves.iter().all(|(_, it)| is_loopback(&it.old)) {
            true => "Correct the member list. The data is not changed.".to_owned(),
            false => "The simplest repair is to give each node its old address again, if that is \
                      still free. The following steps keep the new address, and all data."
                .to_owned(),
        };
        if let Some(obstacle) = moves
            .iter()
            .find_map(|(member, it)| self.obstacle(member, it))
        {
            let is_seen = matches!(self.observation.access.via, Via::Ssh | Via::Local);
            let again = match is_seen || self.observation.kubernetes.is_none() {
                true => self.commands().health_command(),
                false => self.commands().over_ssh("kubectl etcd-health"),
            };
            return Remedy {
                text: format!("{text} {obstacle} Then run the check again."),
                commands: vec![again],
                ..Remedy::default()
            };
        }
        let mut commands = Vec::new();
        for (member, moved) in moves {
            let lacking = member.certificates_lacking(|role| self.hosts_after(member, moved, role));
            let lacking = lacking.iter();
            commands.extend(lacking.filter_map(|(file, new)| self.reissue(member, file, new)));
            if self.quorum_holds() && moved.is_listed_at_old {
                commands.extend(self.member_update(member, moved));
            }
            if moved.has_old_settings {
                commands.extend(self.rewrite_settings(member, moved, moves));
            }
        }
        let needs_recovery = self.have_all_moved() && !self.quorum_holds();
        commands.push(if needs_recovery && self.quorum.voters > 1 {
            text += " No member can reach another, so the last command recovers the cluster at the \
                     new addresses. It needs access to every node.";
            self.recover_with("")
        } else if commands.is_empty() {
            self.recover_command()
        } else {
            self.commands().health_command()
        });
        if moves.iter().any(|(_, it)| !is_loopback(&it.old)) {
            let others = self.observation.procedures().other_users_of_address();
            text += &format!(" Also change the address in {others}.");
        }
        Remedy::new(text, commands)
    }

    /// The step for which no command can be printed.
    fn obstacle(&self, member: &MemberView<'_>, moved: &Move) -> Option<String> {
        let name = member.label();
        let Some(new) = &moved.new else {
            return Some(format!(
                "{name} has several addresses, so put the one that you want in its \
                 --listen-peer-urls."
            ));
        };
        let lacking = member.certificates_lacking(|role| self.hosts_after(member, moved, role));
        let unsigned = lacking.iter().filter(|(file, _)| file.signing.is_none());
        let paths: Vec<_> = unsigned.map(|(file, _)| file.path.as_str()).collect();
        let process = member.seen.process.as_ref()?;
        let has_files = member
            .host()
            .is_some_and(|host| !host.settings_files.is_empty());
        match self
            .observation
            .procedures()
            .change_address(self, member, moved)
        {
            Some(text) if moved.has_old_settings => Some(text),
            _ if !paths.is_empty() => Some(format!(
                "The CA's key is not on {name}, so first issue {} again with {new} as a subject \
                 alternative name.",
                paths.join(" and ")
            )),
            _ if !moved.has_old_settings => None,
            _ if process.kind == ProcessKind::DockerContainer && !process.is_kubelet_managed() => {
                Some(format!(
                    "Create the container of {name} again with {new} in its URLs and its \
                     certificates. `docker-inspect-run {}` prints its command.",
                    quote(&process.name)
                ))
            }
            _ if has_files => None,
            _ => Some(format!(
                "Put {new} in the URLs and the certificates of {name}, and restart it."
            )),
        }
    }

    /// The address that a certificate of this role has to name after the move.
    fn hosts_after(
        &self,
        member: &MemberView<'_>,
        moved: &Move,
        role: CertificateRole,
    ) -> Vec<String> {
        // RKE2 and k3s add the node's address themselves when they start.
        let is_automatic = self
            .observation
            .distribution()
            .is_some_and(Distribution::joins_itself);
        let is_served = match role {
            CertificateRole::ApiServer => {
                self.observation.distribution() == Some(Distribution::Kubeadm)
                    && !is_loopback(&moved.old)
            }
            role => !member.hosts_to_certify(role).is_empty(),
        };
        Vec::from_iter(moved.new.clone().filter(|_| is_served && !is_automatic))
    }

    fn member_update(&self, member: &MemberView<'_>, moved: &Move) -> Option<String> {
        let config = &member.seen.process.as_ref()?.config;
        let urls = config.urls("initial-advertise-peer-urls").into_iter();
        let urls = urls.map(|url| match &moved.new {
            Some(new) if host(&url) == Some(&moved.old) => url.replacen(&moved.old, new, 1),
            _ => url,
        });
        let urls = quote(&urls.collect::<Vec<_>>().join(","));
        let healthy = self.voters().filter(|other| other.health.is_healthy());
        let through = healthy.min_by_key(|other| self.move_of(other).is_some())?;
        let update = format!("member update {} --peer-urls={urls}", member.id());
        Some(self.commands().etcdctl_command(through.seen, &update))
    }

    /// Changes the addresses in the member's files, and restarts whatever reads them.
    fn rewrite_settings(
        &self,
        member: &MemberView<'_>,
        own: &Move,
        moves: &[(&MemberView<'_>, Move)],
    ) -> Vec<String> {
        let all = moves
            .iter()
            .map(|(_, it)| it)
            .filter(|it| !is_loopback(&it.old));
        // If nodes have swapped addresses, one substitution would undo another.
        let is_chained = all
            .clone()
            .any(|a| all.clone().any(|b| a.new.as_ref() == Some(&b.old)));
        let substitutions = all.filter(|it| !is_chained || *it == own).filter_map(|it| {
            Some(format!(
                r"s/\b{}\b/{}/g",
                it.old.replace('.', r"\."),
                it.new.as_ref()?
            ))
        });
        let script = quote(&substitutions.collect::<Vec<_>>().join("; "));
        let files = member
            .host()
            .into_iter()
            .flat_map(|host| &host.settings_files);
        let files = join(files.map(String::as_str));
        self.observation
            .procedures()
            .edit_settings(self, member, &script, &files)
    }

    pub(crate) fn restart_service(&self, member: &MemberView<'_>) -> Option<String> {
        let unit = quote(member.host()?.unit.as_ref()?);
        let mut commands = vec!["systemctl daemon-reload".to_owned()];
        if self.quorum_holds() || self.quorum.voters == 1 {
            commands.push(format!("systemctl restart {unit}"));
        } else {
            // etcd reports that it is ready only once it has a quorum.
            commands.push(format!("systemctl stop {unit}"));
            commands.push(format!("systemctl start --no-block {unit}"));
        }
        Some(self.script(member, &commands))
    }
}
