// SPDX-License-Identifier: Apache-2.0

//! Decides whether a printed procedure may restart members, and builds the restart of a systemd service.

use base::shell::quote;

use crate::model::Remedy;
use crate::view::{ClusterView, MemberView};

impl<'a> ClusterView<'a> {
    /// Returns what the user must do before a procedure can restart these members, if anything.
    pub(crate) fn restart_prerequisite<'v>(
        &self,
        members: impl Iterator<Item = &'v MemberView<'a>>,
    ) -> Option<Remedy>
    where
        'a: 'v,
    {
        let steps = String::from_iter(members.filter_map(|member| self.settings_step(member)));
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

    /// Returns the script lines that restart the member's unit. Check [`Self::restart_prerequisite`] first.
    pub(crate) fn restart_service(&self, member: &MemberView<'_>) -> Option<Vec<String>> {
        let unit = quote(member.host()?.unit.as_ref()?);
        let mut commands = vec!["systemctl daemon-reload".to_owned()];
        if self.must_stay_stopped(member) {
            // A start is unsafe, so only stop the member. The rest of the report says why.
            commands.push(format!("systemctl stop {unit}"));
        } else if self.quorum_holds() || self.quorum.voters == 1 {
            commands.push(format!("systemctl restart {unit}"));
        } else {
            // `restart` would hang, because etcd reports that it is ready only once it has a quorum.
            commands.push(format!("systemctl stop {unit}"));
            commands.push(format!("systemctl start --no-block {unit}"));
        }
        Some(commands)
    }
}
