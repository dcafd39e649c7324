// SPDX-License-Identifier: Apache-2.0

//! Decides whether a member that is down may be started while the others have a quorum. It may have been
//! wiped, restored or run with `--force-new-cluster`. Without a quorum, `recover --dry-run` decides instead.

use model::{LogContent, ProcessState, StorageFacts};
use planner::Remedy;

use super::family::process::COPIED as DATA_OF_OTHER_MEMBER;
use super::rank;
use crate::blockers::would_fail;
use crate::report::{Evidence, Finding};
use crate::view::{ClusterView, MemberView, labels, process_state};

/// Why a member must not be started with the data that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hazard {
    NoData,
    /// The member was run with `--force-new-cluster`. It would tell its former peers that they were removed,
    /// and they would exit.
    Forced,
    OtherIdentity,
    /// The member's write-ahead log is new, as after a restore. The member would apply the leader's entries
    /// to a database that may already have them.
    NewLog,
    /// The member has entries that the leader lacks, because the majority has gone back to older data.
    Ahead,
}

impl Hazard {
    fn warning(self) -> &'static str {
        match self {
            Self::NoData => {
                "Do not start it without its data. Check that the data volume is mounted."
            }
            Self::Forced => {
                "Do not start it: after --force-new-cluster, it would make the other members exit."
            }
            Self::OtherIdentity => "Do not start it: its data is not that of the listed member.",
            Self::NewLog => {
                "Do not start it: its data was restored or created again, so it would crash or serve different data."
            }
            Self::Ahead => {
                "Do not start it: it has entries that the running members lack, so they may have lost writes."
            }
        }
    }
}

pub(crate) struct UnsafeStart {
    hazard: Hazard,
    evidence: Evidence,
}

impl UnsafeStart {
    fn new(hazard: Hazard, source: &str, text: String) -> Self {
        let source = source.to_owned();
        Self {
            hazard,
            evidence: Evidence { source, text },
        }
    }
}

impl ClusterView<'_> {
    /// Returns the command that starts the member, unless that is known to be unsafe.
    pub(crate) fn member_start_command(&self, member: &MemberView<'_>) -> Option<String> {
        let command = self
            .commands()
            .start_command(member.observed.process.as_ref()?);
        command.filter(|_| self.may_start_members() && self.unsafe_start(member).is_none())
    }

    pub(crate) fn is_down_despite_quorum(&self, member: &MemberView<'_>) -> bool {
        member.listed().is_some()
            && (member.is_down() || self.is_crash_looping(member))
            && !member.observed.answered()
            && self.may_start_members()
    }

    /// Whether the member keeps restarting. A very recent restart counts too, because the check may have seen
    /// the process during one of its brief runs.
    fn is_crash_looping(&self, member: &MemberView<'_>) -> bool {
        let process = member.observed.process.as_ref();
        process_state(member.observed) == Some(ProcessState::Restarting)
            || process.is_some_and(|it| it.has_just_restarted(self.now()))
    }

    /// Returns the advice that must come before any repair of a member that must not be started.
    pub fn start_precaution(&self, member: &MemberView<'_>) -> Option<Remedy> {
        let mut text = format!("{} ", self.unsafe_start(member)?.hazard.warning());
        if member.has_force_new_cluster() {
            text += "Remove force-new-cluster from its configuration. ";
        }
        let mut stop = None;
        if self.is_crash_looping(member) {
            stop = self
                .commands()
                .stop_command(member.observed.process.as_ref()?);
            text += match stop {
                Some(_) => "Stop it first, because it restarts by itself. ",
                None => "Keep the kubelet from starting it before you correct any other fault. ",
            };
        }
        Some(Remedy::new(text, stop))
    }

    /// Returns evidence that a listed member must not be started. Also `None` if nothing could be checked.
    pub(crate) fn unsafe_start(&self, member: &MemberView<'_>) -> Option<UnsafeStart> {
        if !self.is_down_despite_quorum(member) {
            return None;
        }
        let in_files = member
            .storage()
            .and_then(|it| self.hazard_in_files(member, it));
        if in_files.is_some() || member.has_checked_files() {
            return in_files;
        }
        // The files were not fully checked, so look for a forced start in etcd's log messages.
        let log = member
            .log()
            .filter(|log| log.voter_count == 1 && self.quorum.voters > 1)?;
        let text = "it last ran as the only voter".to_owned();
        Some(UnsafeStart::new(Hazard::Forced, &log.source, text))
    }

    /// Whether the member's files show that it must not rejoin the members that still run.
    /// Unlike `unsafe_start`, this needs no quorum, so it does not say which side has the right data.
    pub(super) fn conflicts_with_running_members(&self, member: &MemberView<'_>) -> bool {
        let found = member
            .storage()
            .and_then(|it| self.hazard_in_files(member, it));
        // Without a quorum, it is normal for one member to be ahead of another.
        found.is_some_and(|it| it.hazard != Hazard::Ahead)
            && self.voters().any(|peer| peer.answers_as_listed)
    }

    /// Whether the member was forced or restored while other members kept running. This compares the members'
    /// files with each other, so it also works when no member responds because of expired certificates.
    pub(super) fn has_left_running_members(&self, member: &MemberView<'_>) -> bool {
        let Some(raft) = member.storage().and_then(|it| it.raft.as_ref()) else {
            return false;
        };
        let others = self
            .members
            .iter()
            .filter(|it| it.subject() != member.subject());
        let running = others.filter(|it| it.process_state() == ProcessState::Running);
        let files = Vec::from_iter(running.filter_map(MemberView::storage));
        let ids = Vec::from_iter(files.iter().filter_map(|it| Some(it.identity?.member)));
        // The removal of only some running members is an ordinary change that they have missed.
        let was_forced = !ids.is_empty() && ids.iter().all(|id| raft.removed_members.contains(id));
        let mut logs = files.iter().filter_map(|it| it.raft.as_ref());
        let was_restored = raft.log == LogContent::New && logs.any(|it| it.log == LogContent::Used);
        was_forced || was_restored
    }

    fn hazard_in_files(
        &self,
        member: &MemberView<'_>,
        storage: &StorageFacts,
    ) -> Option<UnsafeStart> {
        let found = |hazard, fact: &str| {
            Some(UnsafeStart::new(
                hazard,
                "node",
                format!("{:?} {fact}", storage.data_dir),
            ))
        };
        // A member publishes its client URLs when it first joins. Until then, having no data is normal.
        let has_joined = !member.listed()?.client_urls.is_empty();
        if storage.is_empty && has_joined {
            return found(Hazard::NoData, "holds no database and no log");
        }
        if let Some((stored, cluster)) = storage.identity.zip(self.observation.cluster_id)
            && (stored.member, stored.cluster) != (member.id(), cluster)
        {
            let fact = format!(
                "belongs to member {} of cluster {}",
                stored.member, stored.cluster
            );
            return found(Hazard::OtherIdentity, &fact);
        }
        let raft = storage.raft.as_ref()?;
        let listed = self.listed().map(|(_, peer)| peer);
        let removed = labels(listed.filter(|peer| raft.removed_members.contains(&peer.id())));
        if !removed.is_empty() {
            return found(Hazard::Forced, &format!("records the removal of {removed}"));
        }
        match raft.log {
            LogContent::Absent if has_joined => found(Hazard::NoData, "has no write-ahead log"),
            LogContent::New if has_joined => found(
                Hazard::NewLog,
                "has a new write-ahead log, with no entry from a leader",
            ),
            LogContent::Used if raft.is_in_leader_log == Some(false) => found(
                Hazard::Ahead,
                "has a committed entry that the leader's log lacks",
            ),
            // Skip this comparison for a member in a crash loop. It may have received entries after the
            // leader reported its status, and would then only seem to be ahead.
            LogContent::Used if !self.is_crash_looping(member) => {
                let leader = self.leader()?.observed.status.value()?;
                let fact = format!(
                    "is at raft index {} and term {}, and the leader at index {} and term {}",
                    raft.commit_index, raft.entry_term, leader.raft_index, leader.raft_term
                );
                let is_ahead =
                    raft.commit_index > leader.raft_index || raft.entry_term > leader.raft_term;
                found(Hazard::Ahead, &fact).filter(|_| is_ahead)
            }
            _ => None,
        }
    }

    /// Advises a replacement in place of a start. `advise_replacement` offers to keep newer or restored data.
    fn advise_instead_of_start(
        &self,
        mut finding: Finding,
        member: &MemberView<'_>,
        hazard: Hazard,
    ) -> Finding {
        finding.remedy.commands.clear();
        let finding = finding.with_remedy(match hazard {
            Hazard::NoData => "If the data is gone, replace the member.",
            _ => "Replace it instead.",
        });
        self.advise_replacement(finding, member)
    }

    pub(super) fn has_entries_that_leader_lacks(&self, member: &MemberView<'_>) -> bool {
        self.unsafe_start(member)
            .is_some_and(|it| it.hazard == Hazard::Ahead)
    }
}

impl MemberView<'_> {
    fn has_checked_files(&self) -> bool {
        self.storage().is_some_and(|storage| {
            let has_database = storage.raft.as_ref().is_some_and(|it| it.is_database_read);
            storage.is_empty || (has_database && storage.identity.is_some())
        })
    }

    /// The sentences to add to any advice to start the member, if its files could not be checked.
    pub(crate) fn unchecked_start_warning(&self) -> Option<&'static str> {
        if !self.has_checked_files() {
            return Some(
                " Its files were not checked. If any member was wiped, restored or used with \
                 --force-new-cluster, a start could stop the others, so make sure that this member stays \
                 stopped, and replace it.",
            );
        }
        let raft = self.storage()?.raft.as_ref()?;
        (raft.log == LogContent::Used && raft.is_in_leader_log.is_none()).then_some(
            " Its log could not be compared with the leader's. If the others were restored since it \
             stopped, first make sure that it stays stopped, and replace it.",
        )
    }
}

/// Corrects the main finding of each member that must not be started. It runs after the findings are merged,
/// so that a second fault cannot hide the warning.
pub(super) fn warn_against_unsafe_starts(view: &ClusterView<'_>, findings: &mut [Finding]) {
    for member in &view.members {
        let is_main =
            |it: &&mut Finding| it.subject == member.subject() && it.rank >= rank::SYMPTOM;
        let Some(finding) = findings.iter_mut().find(is_main) else {
            continue;
        };
        if !view.is_down_despite_quorum(member) {
            continue;
        }
        let unsafe_start = view.unsafe_start(member);
        // Correcting the member's other fault can start it.
        if unsafe_start.is_none()
            && view.start_would_remove_peers(member)
            && !already_rejects_data(member, finding)
            && !finding.remedy.text.contains("Remove force-new-cluster")
        {
            let warning = "First remove force-new-cluster from its settings, or its next start removes \
                           all other members. ";
            finding.remedy.text.insert_str(0, warning);
        }
        if already_rejects_data(member, finding) {
            // Still warn if the member is listed as never started. If the other members were restored, they
            // can list it that way although it has data.
            let is_unstarted = member.listed().is_some_and(|entry| !entry.is_started());
            let needs_warning = is_unstarted && finding.id != DATA_OF_OTHER_MEMBER.id;
            if let Some(found) = unsafe_start.filter(|_| needs_warning) {
                finding.evidence.insert(0, found.evidence);
                finding
                    .remedy
                    .text
                    .insert_str(0, &format!("{} ", found.hazard.warning()));
            }
        } else if let Some(unsafe_start) = unsafe_start {
            forbid_start(view, member, finding, unsafe_start);
        } else if let Some(warning) = member.unchecked_start_warning()
            && !finding.remedy.text.contains(warning)
        {
            // Warn even if no start is advised: the member may restart by itself once its fault is fixed.
            finding.remedy.text += warning;
        }
    }
}

/// Whether the finding already says that the member needs other data.
fn already_rejects_data(member: &MemberView<'_>, finding: &Finding) -> bool {
    let is_replacement = |command: &String| command.contains("etcd-replace node");
    let is_replace_plugin = |command: &String| command.starts_with("kubectl etcd-replace ");
    // Also check the command that the log signature advises. If a replacement is blocked, the finding omits
    // that command, although the member still needs other data.
    let signature_command = member
        .log()
        .and_then(|log| log.diagnosis.cause.as_ref()?.command.as_ref());
    finding.id == DATA_OF_OTHER_MEMBER.id
        || signature_command.is_some_and(is_replacement)
        || finding.remedy.all_commands().any(is_replace_plugin)
}

fn forbid_start(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: &mut Finding,
    UnsafeStart { hazard, evidence }: UnsafeStart,
) {
    finding.evidence.insert(0, evidence);
    let only_reports_state = finding.rank < rank::CAUSE;
    if only_reports_state {
        *finding = view.advise_instead_of_start(finding.clone(), member, hazard);
    } else {
        let health = view.commands().health_command();
        let remedy = &mut finding.remedy;
        remedy.commands.retain(|command| *command != health);
        remedy.text += " Afterwards, replace the member instead of starting it.";
        // Add the override flag, because a replacement is refused while the member's log shows the fault.
        // Only a start would clear the fault from the log, and this member must not start.
        let mut replace = view.replace_command(member, &[]);
        if let Some(flag) = would_fail(view, member).and_then(|it| it.id.override_flag()) {
            replace += &format!(" {flag}");
            remedy.text += " The override is needed because its log keeps the old error.";
        }
        remedy.commands.push(replace);
    }
    if let Some(precaution) = view.start_precaution(member) {
        finding.remedy.prepend_commands(&precaution.commands);
        finding.remedy.text.insert_str(0, &precaution.text);
    }
}
