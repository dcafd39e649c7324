// SPDX-License-Identifier: Apache-2.0

//! Builds the restart of a systemd service within a printed procedure.

use base::shell::quote;
use model::Distribution;
use planner::{Effect, MemberIndex};

use crate::view::{ClusterView, MemberView, labels};

impl ClusterView<'_> {
    /// Whether a systemd unit runs etcd itself, and not a distribution's program such as k3s.
    pub(crate) fn is_plain_service(&self, member: &MemberView<'_>) -> bool {
        member.host().is_some_and(|host| host.unit.is_some())
            && self
                .observation
                .distribution()
                .is_none_or(Distribution::runs_etcd_as_unit)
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
        (!names.is_empty())
            .then(|| format!("The commands do not restart {names}, whose unit could not be interpreted. \
                              Afterwards, make sure that nothing sets force-new-cluster there, reload \
                              systemd and restart etcd yourself."))
    }

    /// Returns the commands that restart a member's unit. `restart` needs a member that responds to it.
    pub(crate) fn restart_lines(&self, member: &MemberView<'_>) -> Vec<String> {
        match self
            .restart_command(member)
            .filter(|_| member.health.is_healthy() && self.is_plain_service(member))
        {
            Some(restart) => vec![
                self.commands()
                    .on_member(member.observed, "systemctl daemon-reload"),
                restart.into(),
            ],
            None => Vec::from_iter(
                self.restart_service(member)
                    .map(|it| self.script_on_member(member, &it)),
            ),
        }
    }

    /// Declares the starts of [`Self::restart_service`], which leaves a member with dangerous data stopped.
    pub(crate) fn restart_effects(
        &self,
        members: &[&MemberView<'_>],
    ) -> Vec<(MemberIndex, Effect)> {
        self.effects(
            Effect::Start,
            members
                .iter()
                .copied()
                .filter(|it| !self.must_stay_stopped(it)),
        )
    }

    /// Returns the script lines that restart the member's unit.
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
