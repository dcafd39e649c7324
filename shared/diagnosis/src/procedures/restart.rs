// SPDX-License-Identifier: Apache-2.0

//! Decides whether a printed procedure may restart members, and builds the restart of a systemd service.

use base::shell::quote;
use model::Distribution;
use planner::Remedy;

use crate::view::{ClusterView, MemberView, labels};

impl ClusterView<'_> {
    /// Returns what the user must do before a procedure can restart these members, if anything.
    pub(crate) fn restart_prerequisite(&self, members: &[&MemberView<'_>]) -> Option<Remedy> {
        let steps = String::from_iter(members.iter().filter_map(|it| self.settings_step(it)));
        let text = format!(
            "The repair restarts etcd, which is not safe yet. {steps}Then run the check again to get the \
             commands."
        );
        (!steps.is_empty()).then(|| Remedy::new(text, [self.commands().health_command()]))
    }

    fn settings_step(&self, member: &MemberView<'_>) -> Option<String> {
        let (name, host) = (member.label(), member.host());
        if let Some(reason) = host.and_then(|host| host.unchecked_settings.as_ref()) {
            return Some(format!(
                "Member {name} would start with settings that were not checked: {reason}. On its node, \
                 remove what must not take effect, such as force-new-cluster, and only then run \
                 `systemctl daemon-reload`. "
            ));
        }
        let reload = match host.is_some_and(|host| host.unit.is_some()) {
            true => ", and run `systemctl daemon-reload` on its node",
            false => "",
        };
        self.start_would_remove_peers(member)
            .then(|| format!("Remove force-new-cluster from the settings of {name}{reload}. "))
    }

    pub(crate) fn start_would_remove_peers(&self, member: &MemberView<'_>) -> bool {
        // A running process keeps the flag after it was removed from the unit.
        let in_unit = member.host().and_then(|host| host.unit_forces_new_cluster);
        // There are 0 voters if the member list is unknown.
        in_unit.unwrap_or_else(|| member.has_force_new_cluster()) && self.quorum.voters != 1
    }

    /// Whether a systemd unit runs etcd itself, and not a distribution's program such as k3s.
    pub(crate) fn is_plain_service(&self, member: &MemberView<'_>) -> bool {
        use Distribution::{Etcdadm, Kubespray};
        member.host().is_some_and(|host| host.unit.is_some())
            && matches!(
                self.observation.distribution(),
                None | Some(Etcdadm | Kubespray)
            )
    }

    /// Whether the unit could set `force-new-cluster` unnoticed, for example in a wrapper script.
    fn needs_manual_restart(&self, member: &MemberView<'_>) -> bool {
        self.is_plain_service(member)
            && self.quorum.voters != 1
            && member
                .host()
                .is_some_and(|host| host.unit_forces_new_cluster.is_none())
            && !self.must_stay_stopped(member)
    }

    /// Names those of the members for which [`Self::restart_service`] leaves the restart to the user.
    pub(crate) fn manual_restart_note(&self, members: &[&MemberView<'_>]) -> Option<String> {
        let names = labels(
            members
                .iter()
                .copied()
                .filter(|it| self.needs_manual_restart(it)),
        );
        (!names.is_empty()).then(|| {
            format!(
                " The commands do not restart {names}, whose unit could not be interpreted. Afterwards, make \
                 sure that nothing sets force-new-cluster there, reload systemd and restart etcd yourself."
            )
        })
    }

    /// Returns the script lines that restart the member's unit. Check [`Self::restart_prerequisite`] first.
    pub(crate) fn restart_service(&self, member: &MemberView<'_>) -> Option<Vec<String>> {
        if self.needs_manual_restart(member) {
            return None;
        }
        let unit = quote(member.host()?.unit.as_ref()?);
        let mut commands = vec!["systemctl daemon-reload".to_owned()];
        if self.must_stay_stopped(member) {
            commands.push(format!("systemctl stop {unit}"));
        } else if self.quorum_holds() || (self.quorum.voters == 1 && member.is_voter()) {
            commands.push(format!("systemctl restart {unit}"));
        } else {
            // `restart` would hang, because etcd reports that it is ready only once it has a quorum.
            commands.push(format!("systemctl stop {unit}"));
            commands.push(format!("systemctl start --no-block {unit}"));
        }
        Some(commands)
    }
}
