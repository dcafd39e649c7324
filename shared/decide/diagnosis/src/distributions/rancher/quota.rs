// SPDX-License-Identifier: Apache-2.0

//! Plans a larger quota for RKE2 and k3s, whose members do not stay up during a NOSPACE alarm. k3s exits when
//! a write fails (k3s#4787), and RKE2's liveness probe fails (rke2 `pkg/podtemplate/spec.go`).

use base::human::human_bytes;
use base::shell::quote;
use model::{ProcessState, QuotaPlace, ServerFacts};
use planner::script::{bash, chain};
use planner::{Command, Effect, Need, Remedy, Task};

use crate::distributions::HasProcedures as _;
use crate::quota::{DEFAULT_BYTES, FLAG, configured_bytes, larger_quota};
use crate::view::{ClusterView, MemberView};

impl MemberView<'_> {
    pub fn server(&self) -> Option<&ServerFacts> {
        self.host()?.server.as_ref()
    }

    /// The size of the database and the quota of the last start, also if the member is down.
    fn size_and_quota(&self) -> Option<(u64, u64)> {
        let size = match self.observed.status.value() {
            Some(_) => self.database_bytes(),
            None => self.storage()?.raft.as_ref()?.database_bytes?,
        };
        Some((
            size,
            self.reported_quota()
                .or(configured_bytes(&self.observed.process.as_ref()?.config))?,
        ))
    }

    pub(crate) fn has_stored_nospace_alarm(&self) -> bool {
        self.storage()
            .and_then(|it| it.raft.as_ref())
            .is_some_and(|it| it.has_nospace_alarm)
    }

    pub(crate) fn full_database_evidence(&self) -> Option<String> {
        let (size, quota) = self
            .size_and_quota()
            .filter(|(size, quota)| !fits(*size, *quota))?;
        let [size, quota] = [size, quota].map(|it| human_bytes(it.cast_signed()));
        let alarm = if self.has_stored_nospace_alarm() {
            ", and stores a NOSPACE alarm"
        } else {
            ""
        };
        Some(format!(
            "the database takes {size} with a quota of {quota}{alarm}"
        ))
    }
}

impl<'a> ClusterView<'a> {
    /// Returns the members to restart and how, if the database is full and a majority of servers was reached.
    pub fn larger_quota_plan(&self) -> Option<(Vec<&MemberView<'a>>, Remedy)> {
        let members = Vec::from_iter(
            self.voters()
                .filter(|it| it.server().is_some() && self.start_safety(it).hazard().is_none()),
        );
        // Each start disarms the server's alarm, until the next write.
        let is_full = |it: &&MemberView<'_>| {
            it.size_and_quota().is_some_and(|(size, quota)| {
                let has_logged = it
                    .log()
                    .is_some_and(|log| log.all_findings().any(|it| it.id == "nospace"));
                let in_files =
                    !self.quorum_holds() && (it.has_stored_nospace_alarm() || has_logged);
                !fits(size, quota)
                    && (self.has_nospace_alarm()
                        || in_files
                        || (size >= quota && (it.health.is_healthy() || !self.quorum_holds())))
            })
        };
        // A member that endangers the others, or has the only copy of its data in memory, comes first.
        let has_other_danger = self.has_diverged()
            || self
                .voters()
                .any(|it| self.must_stay_stopped(it) || it.displaced_database().is_some());
        if members.len() < self.quorum.quorum || has_other_danger || !members.iter().any(is_full) {
            return None;
        }
        let size = members.iter().filter_map(|it| it.size_and_quota()).max()?.0;
        let servers = Vec::from_iter(self.voters().filter_map(|it| Some((it, it.server()?))));
        let (mut edits, mut lines) = (Vec::new(), Vec::new());
        let bytes = quota_for(size, servers.iter().map(|(_, it)| *it));
        for (member, server) in servers.iter().filter(|(_, it)| !has_room(it, size)) {
            match set_quota(server, bytes) {
                Ok(command) => lines.push(self.commands().on_member(member.observed, &command)),
                Err(edit) => {
                    edits.push(format!("On the node of {}, first {edit}.", member.label()))
                }
            }
        }
        let needs_settings = !edits.is_empty() || !lines.is_empty();
        // `restart` interrupts no member while another is down, so then all have to be stopped first.
        let is_incomplete = members.len() < self.quorum.voters;
        let running = Vec::from_iter(members.iter().copied().filter(|it| {
            (needs_settings || is_incomplete) && it.process_state() != ProcessState::Exited
        }));
        for member in &running {
            let stop = format!("systemctl stop {}", quote(member.host()?.unit.as_deref()?));
            lines.push(self.commands().on_member(member.observed, &stop));
            let process = member.observed.process.as_ref()?;
            if is_incomplete && process.is_kubelet_managed() {
                let pattern = quote(&format!(
                    "^etcd --config-file={}",
                    process.config.config_file.as_ref()?
                ));
                let stop_pod = bash(&[format!("while pkill -f {pattern}; do sleep 1; done")]);
                lines.push(self.commands().on_member(member.observed, &stop_pod));
            }
        }
        let text = match needs_settings {
            true => format!(
                "Raise the quota to {}, and stop the servers so that they no longer restart etcd, while \
                 workloads keep running. Then start them with the new quota.",
                human_bytes(bytes.cast_signed())
            ),
            false => "Restart the servers, whose settings already have a larger quota.".to_owned(),
        };

        let names = members.iter().map(|it| it.cli_name()).collect();
        let mut commands = Vec::from_iter((!lines.is_empty()).then(|| chain(lines).into()));
        commands.push(Command::run(
            Task::Restart { members: names },
            &self.observation.access.flags,
        ));
        commands.extend(
            (members.len() == self.quorum.voters).then(|| self.commands().defrag_command()),
        );
        let remedy = Remedy::new(
            Need::Quota,
            self.effects(Effect::Stop, running),
            text,
            commands,
        );
        let mut remedy = edits.into_iter().rfold(remedy, Remedy::first);
        remedy.caveat = self.observation.procedures().caveat();
        if self.observation.is_provisioned_by_rancher() {
            remedy = remedy.then(
                "Also add the quota to `etcd-arg` in the cluster's \
                                  `machineGlobalConfig` in Rancher, for new machines.",
            );
        }
        Some((
            members,
            remedy.then("Find out what fills the database with `kubectl etcd-health top`."),
        ))
    }
}

fn fits(size: u64, quota: u64) -> bool {
    size < quota / 10 * 9
}

fn next_quota(server: &ServerFacts) -> u64 {
    server
        .quota_bytes
        .filter(|it| *it > 0)
        .unwrap_or(DEFAULT_BYTES)
}

/// Whether the server's next start would accept writes to a database of `size` bytes.
pub fn has_room(server: &ServerFacts, size: u64) -> bool {
    fits(size, next_quota(server))
}

pub fn quota_for<'s>(size: u64, servers: impl Iterator<Item = &'s ServerFacts>) -> u64 {
    larger_quota(size, &Vec::from_iter(servers.map(next_quota)))
}

/// Returns the command that sets the quota, or else the edit that the operator has to make.
pub fn set_quota(server: &ServerFacts, bytes: u64) -> Result<String, String> {
    match &server.quota_place {
        QuotaPlace::DropIn(path) => {
            let directory = path.rsplit_once('/').map_or("/", |(it, _)| it);
            // Without the `+`, this file would discard the arguments of the earlier files.
            Ok(bash(&[
                format!("mkdir -p {}", quote(directory)),
                format!("echo \"etcd-arg+: [{FLAG}={bytes}]\" > {}", quote(path)),
            ]))
        }
        QuotaPlace::LaterFile(path) => Err(format!(
            "add `{FLAG}={bytes}` to the end of `etcd-arg` in {path}"
        )),
        QuotaPlace::Flag => Err(format!(
            "change `{FLAG}` in the unit's ExecStart= to {bytes}, and run `systemctl daemon-reload`"
        )),
    }
}
