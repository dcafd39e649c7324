// SPDX-License-Identifier: Apache-2.0

//! The one place that decides whether a replacement may be advised at all.

use std::collections::BTreeSet;

use base::shell::quote;

use super::quorum::quorum_size;
use super::{MemberView, RuleInput, parse_initial_cluster};
use crate::model::{
    AlarmKind, Distribution, Finding, MemberHealth, ProcessKind, ProcessState, ResponseHeader,
    Version,
};

impl RuleInput<'_> {
    /// `kubectl etcd-replace node NAME …`, only where a replacement can lose nothing.
    pub fn replace_command(&self, member: &MemberView<'_>) -> Option<String> {
        if self.replacement_blocked(member).is_some() {
            return None;
        }
        let (name, commands) = (member.name_to_replace(), self.commands());
        let name = quote(&name);
        Some(match self.node_on_its_own(member) {
            Some(node) => {
                let command = format!("kubectl-etcd_replace node {name} --via local");
                // It asks before it begins.
                let command = commands.on_node(Some(node), &command);
                command.replacen("ssh ", "ssh -t ", 1)
            }
            None => commands.ours(&format!("kubectl etcd-replace node {name}")),
        })
    }

    /// The member's node, where nothing can be done there through the API: from 1.33 on kubeadm lets the kubelet
    /// of a control-plane node speak to the API server beside it, which is down with its etcd (the feature
    /// `ControlPlaneKubeletLocalMode`; seen with 1.34.3).
    fn node_on_its_own<'m>(&self, member: &MemberView<'m>) -> Option<&'m str> {
        let kubernetes = self.observation.kubernetes.as_ref()?;
        let version: Version = kubernetes.version.as_ref()?.parse().ok()?;
        let is_pod = member.seen.process.as_ref()?.kind == ProcessKind::Pod;
        let is_so = is_pod
            && self.observation.distribution() == Some(Distribution::Kubeadm)
            && version >= Version::new(1, 33, 0);
        let node = member.seen.node.as_ref().filter(|_| is_so)?;
        Some(&node.name)
    }

    /// The finding with what replaces the member, or with why that must not be done now.
    pub(super) fn advise_or_warn(&self, finding: Finding, member: &MemberView<'_>) -> Finding {
        match self.replacement_blocked(member) {
            None => self.advise_replacement(finding, member),
            Some(reason) => {
                let then = &finding.remedy.text;
                let text = format!("Do not replace it now: {reason}. Once that is settled: {then}");
                finding.remedied(text)
            }
        }
    }

    /// The finding with the command that replaces the member, where that can lose nothing. The new
    /// member copies the data of one that stays: where those were not compared, it says so.
    pub(super) fn advise_replacement(
        &self,
        mut finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        let Some(command) = self.replace_command(member) else {
            return finding;
        };
        let own = self.procedure_for(member);
        let stays = |m: &MemberView<'_>| m.seen.id() != member.seen.id();
        let staying = self.own().filter(|m| m.is_voter() && stays(m)).count();
        let unknown: Vec<_> = self
            .not_compared()
            .into_iter()
            .filter(|(m, _)| stays(m))
            .map(|(m, _)| m.label())
            .collect();
        if staying > 1 && !unknown.is_empty() {
            finding.remedy.text.push_str(&format!(
                " Whether the members that stay hold equal data was not seen (no hash of {} to \
                 compare): check that first.",
                unknown.join(", ")
            ));
        }
        match own {
            Some(procedure) => {
                finding.remedy.text.push_str(&format!(" {procedure}"));
                finding
            }
            None => {
                if self.node_on_its_own(member).is_some() {
                    finding.remedy.text.push_str(
                        " Do it on the node itself, with this program copied there: its kubelet speaks to the \
                         API server beside it, which is down with its etcd.",
                    );
                }
                finding.with_command(command)
            }
        }
    }

    /// `kubectl etcd-replace plan NAME …`: changes nothing, and says itself what speaks against it.
    pub fn plan_command(&self, member: &MemberView<'_>) -> String {
        let name = member.name_to_replace();
        self.commands()
            .ours(&format!("kubectl etcd-replace plan {}", quote(&name)))
    }

    /// Why this member must not be replaced now; `None` where nothing speaks against it.
    pub fn replacement_blocked(&self, member: &MemberView<'_>) -> Option<String> {
        match (member.listed(), &member.health) {
            (Some(_), MemberHealth::Healthy) => return Some("it is healthy".to_owned()),
            (Some(_), MemberHealth::Unknown { .. }) => {
                return Some("it is not known whether it still runs".to_owned());
            }
            (Some(_), MemberHealth::Unhealthy { .. }) => {}
            (None, _) if self.was_meant_for_this_cluster(member) => {}
            (None, _) => return Some("it is not in the member list".to_owned()),
        }
        if !self.quorum_holds() {
            return Some(if self.is_slow() {
                "no member confirms a read in time".to_owned()
            } else {
                "the cluster has no quorum".to_owned()
            });
        }
        if let Some(reason) = self.holds_more(member) {
            return Some(reason);
        }
        if !self.observation.has_current_list() {
            return Some("the member list is not known to be current".to_owned());
        }
        let rest = self.quorum.voters - usize::from(member.is_voter());
        if rest == 0 {
            return Some("it is the only voter".to_owned());
        }
        if self.quorum.healthy_voters < quorum_size(rest) {
            return Some(format!(
                "too few of the other voters are known to be healthy ({} of {rest}, {} needed)",
                self.quorum.healthy_voters,
                quorum_size(rest)
            ));
        }
        self.survivors_blocked(member)
    }

    /// A dead process that no list names, but whose own flags name a member of the list.
    fn was_meant_for_this_cluster(&self, member: &MemberView<'_>) -> bool {
        let Some(process) = &member.seen.process else {
            return false;
        };
        let dead = matches!(
            process.state,
            ProcessState::Restarting | ProcessState::Exited | ProcessState::Created
        );
        let meant = process
            .config
            .get("initial-cluster")
            .map(parse_initial_cluster)
            .unwrap_or_default();
        dead && self.listed().any(|(listed, _)| {
            let mut urls = meant.values().flatten();
            urls.any(|url| listed.peer_urls.contains(url))
        })
    }

    /// A member of another cluster that is further than all of this one: it may be this one that was
    /// started anew.
    fn holds_more(&self, member: &MemberView<'_>) -> Option<String> {
        let header = |m: &MemberView<'_>| -> Option<ResponseHeader> {
            let read = m.seen.serializable_read.value().map(|read| read.header);
            read.or_else(|| Some(m.seen.status.value()?.header))
        };
        let own = self.own().filter_map(header).map(|h| h.revision).max()?;
        let theirs = header(member)?;
        let is_foreign = Some(theirs.cluster_id) != self.observation.cluster_id;
        (is_foreign && theirs.revision > own).then(|| {
            format!(
                "it holds revision {}, and the members of this cluster hold {own}: it may be the one \
                 with the data",
                theirs.revision
            )
        })
    }

    /// What about the survivors speaks against removing anyone.
    fn survivors_blocked(&self, target: &MemberView<'_>) -> Option<String> {
        let target_id = target.seen.id();
        let mut survivors = self.own().filter(|m| m.seen.id() != target_id);
        let forced = |m: &MemberView<'_>| {
            let process = m.seen.process.as_ref();
            process.is_some_and(|p| p.config.is_true("force-new-cluster"))
        };
        if survivors.clone().any(forced) {
            return Some(
                "a surviving member still carries force-new-cluster: take that away first"
                    .to_owned(),
            );
        }
        if survivors.any(|m| m.seen.version() == Some(Version::new(3, 5, 0))) {
            return Some(
                "the others run etcd 3.5.0, which panics at its next restart after a removal: \
                 upgrade them first"
                    .to_owned(),
            );
        }
        let mut names = self.listed().filter(|(listed, _)| listed.is_started());
        let mut seen = BTreeSet::new();
        if let Some((twice, _)) = names.find(|(listed, _)| !seen.insert(&listed.name)) {
            return Some(format!(
                "two members have the name {:?}: restart one of them under another first",
                twice.name
            ));
        }
        let alarms = self
            .own()
            .filter_map(|m| m.seen.alarms.value())
            .flatten()
            .filter(|a| Some(a.member_id) != target_id);
        for alarm in alarms {
            let listed = self.listed().any(|(l, _)| l.id == alarm.member_id);
            match alarm.kind {
                AlarmKind::NoSpace if listed => {
                    return Some("a surviving member has raised NOSPACE: treat that first".into());
                }
                AlarmKind::Corrupt if listed => {
                    return Some("a surviving member has raised CORRUPT: treat that first".into());
                }
                _ => {}
            }
        }
        if self.hash_groups().len() > 1 {
            return Some("the surviving members' data differ: settle that first".to_owned());
        }
        None
    }
}
