// SPDX-License-Identifier: Apache-2.0

//! Rules for the state of the container, pod or service that runs a member.

use base::human::pluralize;
use model::{ProcessKind, ProcessObservation, ProcessState};
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "process",
    rules: &[
        PAUSED,
        RESTARTING,
        EXITED,
        CREATED,
        OOM,
        RESTARTED,
        DB_LOCKED,
        NON_MEMBER,
        AMBIGUOUS,
        DISPLACED,
        COPIED,
        MANIFEST_MOVED,
    ],
    check,
};

/// This many restarts suggest a crash loop. cozystack's etcd-operator replaces a member at the same count.
const MANY_RESTARTS: u64 = 5;
/// Restarts are ignored once the process has run for this long.
const RECENT_RESTART_SECONDS: i64 = 3600;

const PAUSED: Rule = Rule {
    id: "process-paused",
    title: "the etcd process is paused",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 15,
    condition: "the runtime reports that the process is paused",
    authority: "container runtime",
    meaning: "A paused process accepts connections but does not respond. A pause does not damage its data.",
    need: Need::Start,
    remedy: "Unpause it; it catches up by itself.",
    reference: "https://docs.docker.com/reference/cli/docker/container/unpause/",
};
const RESTARTING: Rule = Rule {
    id: "process-restarting",
    title: "etcd is in a crash loop",
    severity: Severity::Degraded,
    rank: rank::STATE + 10,
    condition: "the runtime reports that the process is restarting",
    authority: "container runtime",
    meaning: "The process exits soon after every start. Its log shows why.",
    need: Need::Attention,
    remedy: "Read the end of its log.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
pub(crate) const EXITED: Rule = Rule {
    id: "process-exited",
    title: "etcd is not running",
    severity: Severity::Degraded,
    rank: rank::STATE + 8,
    condition: "the runtime reports that the process has exited",
    authority: "container runtime",
    meaning: "The process was stopped, or it exited and was not restarted.",
    need: Need::Start,
    remedy: "Start it again; its log shows why it stopped.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
const CREATED: Rule = Rule {
    id: "process-created",
    title: "the etcd container was created but never started",
    severity: Severity::Degraded,
    rank: rank::STATE + 9,
    condition: "the runtime reports that the container is created but not started",
    authority: "container runtime",
    meaning: "Nobody started it, or a mount, a port or the command is wrong.",
    need: Need::Start,
    remedy: "Read the runtime's error and start it.",
    reference: "https://docs.docker.com/reference/cli/docker/container/start/",
};
pub(crate) const OOM: Rule = Rule {
    id: "process-oom",
    title: "etcd was killed for running out of memory",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 10,
    condition: "the runtime reports an OOM kill, and the process is not running or restarted in \
                the last hour",
    authority: "kernel",
    meaning: "A large database, many watchers or large range requests exhausted its memory.",
    need: Need::NodeRepair,
    remedy: "Raise the memory limit or free up memory, then check the database size.",
    reference: "https://etcd.io/docs/latest/op-guide/hardware/",
};
/// Only the log reveals the lock, so the `logs` family reports this rule. Clients just see a silent port.
pub(super) const DB_LOCKED: Rule = Rule {
    id: "db-locked",
    title: "the database is locked or slow to open",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 10,
    condition: "the log reports that the database file is locked or takes more than 10 s to open",
    authority: "etcd (server/storage/backend.go)",
    meaning: "A second etcd or a backup tool holds the lock on member/snap/db, or the disk is \
              very slow. It is not yet known whether the data is sound.",
    need: Need::NodeRepair,
    remedy: "Run `fuser -v DATA_DIR/member/snap/db` on the node, and stop any process besides this etcd.",
    reference: "https://github.com/kubernetes/kubeadm/issues/2823",
};
const DISPLACED: Rule = Rule {
    id: "data-displaced",
    title: "the data was deleted or moved while etcd was running",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 10,
    condition: "the database that the process has open is no longer in its data directory",
    authority: "kernel",
    meaning: "etcd still uses the files that it opened. Its next start would use whatever is in \
              the data directory, without the writes that it has acknowledged.",
    need: Need::NodeRepair,
    remedy: "Do not restart it. Save a snapshot, and then replace one member at a time.",
    reference: "docs/reference/start-chain.md",
};
pub(crate) const COPIED: Rule = Rule {
    id: "data-of-other-member",
    title: "the data directory belongs to another member",
    severity: Severity::Degraded,
    rank: rank::ROOT,
    condition: "a member's write-ahead log has the id of another, healthy member",
    authority: "kubectl-etcd",
    meaning: "etcd takes its id from its data, so two processes would act as one member.",
    need: Need::DataChoice,
    remedy: "Do not start it, and correct its --data-dir if that is wrong. If the data is a copy, check \
             again with access to the nodes of both members, which shows how to replace it.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
const MANIFEST_MOVED: Rule = Rule {
    id: "manifest-moved",
    title: "the etcd manifest was moved",
    severity: Severity::Degraded,
    rank: rank::ROOT + 1,
    condition: "The static pod directory has no etcd manifest. Several different ones were found elsewhere, \
                or one whose data directory has no log.",
    authority: "the files on the node",
    meaning: "An outdated copy could start another version of etcd, or start it on other data.",
    need: Need::DataAccess,
    remedy: "Choose the member's manifest. etcd stays stopped, and the next check says whether it may start.",
    reference: "docs/guides/runbook.md",
};

pub(super) const RESTARTED: Rule = Rule {
    id: "process-restarts",
    title: "etcd restarted repeatedly",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the process restarted at least 5 times and has been running for less than an hour",
    authority: "cozystack etcd-operator (5 restarts)",
    meaning: "It is running now, but it was restarted several times recently.",
    need: Need::Attention,
    remedy: "Read its log from before the last start.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
pub(crate) const NON_MEMBER: Rule = Rule {
    id: "process-not-a-member",
    title: "a running etcd process is not in the member list",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a running etcd process matches no entry in the member list",
    authority: "kubectl-etcd",
    meaning: "It belongs to a removed member or to another cluster.",
    need: Need::DataChoice,
    remedy: "Identify the process, and stop it if it is a leftover. Keep its data.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};

pub(crate) const AMBIGUOUS: Rule = Rule {
    id: "process-unclear",
    title: "an etcd process cannot be matched to a member",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a process has the name of a member with no known process, but the name is not \
                unique, and neither its URLs nor its log identify it",
    authority: "kubectl-etcd; etcd#13757",
    meaning: "Several members or processes share its name, so it is attributed to none of them.",
    need: Need::Attention,
    remedy: "Compare its --initial-advertise-peer-urls and its data with the member list before it is \
             started, stopped or replaced.",
    reference: "https://github.com/etcd-io/etcd/issues/13757",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let Some(process) = &member.observed.process else {
            continue;
        };
        findings.extend(moved_manifests(view, member));
        if !view.is_presumed_member(member) {
            findings.extend(out_of_memory(view, member, process).map(of_non_member));
            let known =
                second_copy(view, member).or_else(|| ambiguous_process(view, member, process));
            findings.extend(known.or_else(|| unlisted_process(view, member, process)));
            continue;
        }
        let copied = data_of_other_member(view, member);
        findings.extend(copied.or_else(|| state_finding(view, member, process)));
        findings.extend(out_of_memory(view, member, process));
        findings.extend(frequent_restarts(view, member, process));
        findings.extend(displaced_data(view, member, process));
    }
}

impl ClusterView<'_> {
    /// The finding that says why the runtime has killed the member's process.
    pub(crate) fn runtime_failure(&self, member: &MemberView<'_>) -> Option<Finding> {
        let process = member.observed.process.as_ref()?;

        match process.state {
            // With damaged data, an OOM kill may be only a symptom, so it is not returned.
            ProcessState::Exited | ProcessState::Restarting if !member.has_lost_its_data() => {
                out_of_memory(self, member, process)
            }
            _ => None,
        }
    }
}

impl<'a> MemberView<'a> {
    /// The database that the member has open, if that is no longer in its data directory.
    pub fn displaced_database(&self) -> Option<&'a str> {
        self.host()?.displaced_database.as_deref()
    }
}

/// Reports the failure of a process that is no member, without affecting the verdict or the plan.
pub(super) fn of_non_member(finding: Finding) -> Finding {
    finding
        .with_severity(Severity::Info)
        .with_rank(rank::INDEPENDENT)
        .with_remedy("It is not in the member list, so this does not affect the cluster.")
}

fn displaced_data(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    let evidence = format!("it has {:?} open", member.displaced_database()?);
    let cause = "it would start again without its current data";
    let finding = DISPLACED
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), evidence)
        .with_remedy(
            "Save a snapshot now, and then replace one member at a time. Do not restart it, \
                      and rename a missing data directory back if you can, because etcd soon exits \
                      without it.",
        );
    let mut finding = view.advise_replacement(finding, member);
    let snapshot = [view.commands().snapshot_command()];
    if finding.remedy.is_automatic() {
        finding.remedy.prepend_commands(&snapshot);
    } else {
        let text = "Save a snapshot now. Do not restart it, and rename a missing data directory back if \
                    you can, because etcd soon exits without it.";
        finding
            .remedy
            .before
            .insert(0, planner::Remedy::new(Need::Attention, [], text, snapshot));
    }
    Some(finding)
}

fn second_copy(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let (owner, stop) = (view.duplicated_peer(member)?, view.stop_command(member)?);
    let name = owner.target().name;
    let remedy = format!(
        "Stop it, because it runs on a copy of the directory of {name}. Replace it once {name} is healthy."
    );
    let finding = COPIED
        .finding(member.subject(), format!("it runs as a second {name}"))
        .with_evidence("node", format!("its data has the id {}", owner.id()))
        .needing(Need::Settings)
        .with_remedy(remedy)
        .with_effects(view.effects(planner::Effect::Stop, [member]))
        .with_command(stop);
    // Whether a removed member joins again is a question for the next check.
    Some(match member.listed() {
        Some(_) => finding.with_command(view.replace_command(member, &[])),
        None => finding,
    })
}

fn data_of_other_member(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    if let Some(finding) = second_copy(view, member) {
        return Some(finding);
    }
    if let Some(owner) = view.copied_peer(member) {
        let finding = COPIED
            .finding(
                member.subject(),
                format!("it acts as a second {} when it runs", owner.label()),
            )
            .with_evidence("node", format!("its data has the id {}", owner.id()))
            .with_remedy(format!(
                "Replace it, because its directory is a copy of that of {}. Do not start it.",
                owner.label()
            ));
        return Some(view.advise_replacement(finding, member));
    }
    let storage = member.storage()?;
    let owner = view.member(storage.identity?.member)?;
    // The data is a copy only if its owner is healthy elsewhere. An unhealthy owner may have moved here.
    if owner.id() == member.id() || !owner.health.is_healthy() || member.health.is_healthy() {
        return None;
    }
    let cause = format!("it would start as a second {}", owner.label());
    let evidence = format!(
        "the log in {:?} has the id {}",
        storage.data_dir,
        owner.id()
    );
    let finding = COPIED
        .finding(member.subject(), cause)
        .with_evidence("node", evidence);

    Some(finding.with_command(view.commands().health_command()))
}

fn state_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    let is_inactive = matches!(
        process.state,
        ProcessState::Paused | ProcessState::Exited | ProcessState::Created
    );
    if is_inactive && member.health.is_healthy() {
        // Another process responds, so this one is left over from an earlier container runtime.
        return None;
    }
    // The kubelet's status lags by seconds, so the member of a supposedly stopped pod can respond.
    let has_stale_pod_status = process.kind == ProcessKind::Pod && member.health.is_healthy();
    if process.state == ProcessState::Restarting && has_stale_pod_status {
        let cause = "it has just started: it answers, but its pod status is not updated yet";
        let finding = RESTARTING
            .finding(member.subject(), cause)
            .with_severity(Severity::Info)
            .with_evidence(evidence_source(process), state_text(process));
        return Some(finding.with_rank(rank::INDEPENDENT));
    }
    let (rule, cause) = match process.state {
        ProcessState::Paused => (&PAUSED, "it accepts connections but cannot respond"),
        ProcessState::Restarting => (&RESTARTING, "it exits soon after every start"),
        ProcessState::Exited => (
            &EXITED,
            "it was stopped, or it exited and was not restarted",
        ),
        ProcessState::Created => (
            &CREATED,
            "it was never started, or the runtime failed to start it",
        ),
        ProcessState::Running | ProcessState::Unknown => return None,
    };
    let mut finding = rule
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), state_text(process));
    if process.state == ProcessState::Restarting && process.restart_count == Some(0) {
        finding = finding.with_title(EXITED.title);
        "it has exited, and no further start was seen".clone_into(&mut finding.cause);
    }
    if process.state == ProcessState::Created && process.kind == ProcessKind::Pod {
        finding = finding
            .with_title("the kubelet has not started etcd")
            .with_remedy("Start the member, unless the kubelet is about to.");
    }
    if let Some((title, cause)) = kill(process) {
        finding = finding.with_title(title);
        finding.cause = cause.to_owned();
    }
    if let Some(error) = process.error.as_deref().filter(|e| !e.is_empty()) {
        finding = finding.with_evidence(evidence_source(process), error);
    }
    let log = view.commands().log_command(process);
    Some(match process.state {
        ProcessState::Restarting => finding.with_command(log),
        // The kubelet deletes the log of a pod whose manifest is gone.
        ProcessState::Exited if process.has_stopped_manifest() => {
            finding.with_remedy("Start the member, which puts its manifest back.")
        }
        ProcessState::Exited => finding.with_command(log),
        _ => finding,
    })
}

/// A title and a cause, if the last run did not end by itself. An OOM kill has its own finding.
fn kill(process: &ProcessObservation) -> Option<(&'static str, &'static str)> {
    const SIGKILL: i64 = 128 + 9;
    /// A regular shutdown logs about a dozen lines for each peer.
    const SHUTDOWN_LINES: usize = 100;
    match (process.state, process.exit_code) {
        _ if process.oom_killed => None,
        (ProcessState::Restarting | ProcessState::Exited, Some(SIGKILL)) => {
            Some(("etcd was killed", "its last run was ended by SIGKILL"))
        }
        // The files of a static pod show no exit code.
        (ProcessState::Restarting, None) if process.kind == ProcessKind::Pod => {
            let lines = &process.log.value()?.lines;
            let is_routine = |line: &String| {
                [r#""level":"info""#, r#""level":"warn""#]
                    .iter()
                    .any(|it| line.contains(it))
                    && ![
                        "received signal",
                        "closed etcd server",
                        "server error",
                        "failed to start",
                    ]
                    .iter()
                    .any(|it| line.contains(it))
            };
            let has_served = lines.iter().any(|it| it.contains("serving client"))
                || lines.len() >= SHUTDOWN_LINES;
            (has_served && lines.iter().rev().take(SHUTDOWN_LINES).all(is_routine)).then_some((
                "etcd was probably killed",
                "it is not running, and its log ends without an error or a shutdown",
            ))
        }
        _ => None,
    }
}

fn moved_manifests(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let choices = view.manifest_choices(member);
    let cause = "the static pod directory has no etcd manifest, and it is not certain which file is the member's";
    let finding = MANIFEST_MOVED.finding(member.subject(), cause);
    let paths = member
        .observed
        .process
        .as_ref()?
        .moved_manifests()
        .iter()
        .map(|it| format!("{:?}", it.path));
    (!choices.is_empty()).then(|| {
        finding
            .with_evidence("node", Vec::from_iter(paths).join(", "))
            .with_choices(choices)
    })
}

/// Formats the state, such as "Restarting (2), 17 restarts, restart policy always".
fn state_text(process: &ProcessObservation) -> String {
    let mut text = if process.state_text.is_empty() {
        format!("{:?}", process.state).to_lowercase()
    } else {
        process.state_text.clone()
    };
    if let Some(code) = process.exit_code
        && process.state != ProcessState::Paused
    {
        text.push_str(&format!(", last exit code {code}"));
    }
    if let Some(count) = process.restart_count.filter(|count| *count > 0) {
        text.push_str(&format!(", {count} restarts"));
    }
    if let Some(policy) = process.restart_policy.as_deref().filter(|p| !p.is_empty()) {
        text.push_str(&format!(", restart policy {policy}"));
    }
    text
}

/// Reports an OOM kill, unless the member is healthy and has run for `RECENT_RESTART_SECONDS` since.
fn out_of_memory(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    if !process.oom_killed || (member.health.is_healthy() && !restarted_lately(view, process)) {
        return None;
    }
    let cause = "it exceeded its memory limit, or the machine ran out of memory";
    let evidence = format!("OOMKilled, {}", state_text(process));
    let mut finding = OOM
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), evidence)
        .with_command(view.commands().inspect_command(process));
    if !member.has_lost_its_data() {
        finding.remedy.text = format!("A kill leaves the data intact. {}", OOM.remedy);
    }
    if member.health.is_healthy() {
        finding.severity = Severity::Warning;
    }
    Some(finding)
}

/// A process that ran this long was probably ended by a reboot, and is not in a crash loop.
const LONG_RUN_SECONDS: i64 = 24 * 3600;

fn frequent_restarts(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    let count = process.restart_count?;
    let is_recent = process.state == ProcessState::Running && restarted_lately(view, process);
    // A static pod's count never resets and includes reboots, so it alone cannot show a crash loop.
    let ran_long = previous_run_seconds(process).is_some_and(|seconds| seconds > LONG_RUN_SECONDS);
    if !is_recent || count < MANY_RESTARTS || ran_long {
        return None;
    }
    let cause = format!(
        "it exited {} and has been up for less than an hour",
        pluralize(count, "time")
    );
    let mut finding = RESTARTED
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), state_text(process))
        .with_command(view.commands().log_command(process));
    // If the member is also unhealthy, the restarts explain that.
    if !member.health.is_healthy() {
        finding.rank = rank::STATE;
    }
    Some(finding)
}

fn previous_run_seconds(process: &ProcessObservation) -> Option<i64> {
    let run = process.pod.as_ref()?.last_termination.as_ref()?;
    let (started, finished) = (run.started_at?, run.finished_at?);
    Some(finished.as_second().saturating_sub(started.as_second()))
}

fn restarted_lately(view: &ClusterView<'_>, process: &ProcessObservation) -> bool {
    let started = process.started_at.or(process.finished_at);
    started.is_some_and(|at| {
        view.now().as_second().saturating_sub(at.as_second()) < RECENT_RESTART_SECONDS
    })
}

/// Reports a process whose name suggests that it belongs to a listed member.
fn ambiguous_process(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    let name = process.config.get("name")?;
    let namesakes: Vec<String> = view
        .listed()
        .filter(|(listed, m)| listed.name == name && m.observed.process.is_none())
        .map(|(listed, _)| format!("{} at {}", listed.id, listed.peer_urls.join(", ")))
        .collect();
    if namesakes.is_empty() {
        return None;
    }
    let cause = "several members or processes share its name and cannot be distinguished";
    let finding = AMBIGUOUS
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), state_text(process))
        .with_evidence("member list", format!("{name}: {}", namesakes.join("; ")))
        .with_command(view.commands().inspect_command(process));
    Some(finding)
}

/// Reports a running etcd that is not a member. It is critical if its data predates a recovery.
fn unlisted_process(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> Option<Finding> {
    // No voters means that the member list is unknown, so nothing can be missing from it.
    if view.quorum.voters == 0 || process.state != ProcessState::Running {
        return None;
    }
    let unlisted_revision = member.revision().filter(|revision| *revision > 0);
    let revisions = view.revision().zip(unlisted_revision);
    let setting = process.config.get("initial-cluster").unwrap_or_default();
    let peers = crate::rules::parse_initial_cluster(setting);
    let has_listed_peer = view
        .listed()
        .any(|(entry, _)| peers.values().any(|urls| *urls == entry.peer_urls));
    // `etcd-replace recover` raises the revision by a large step, so an etcd that it left out is far behind.
    let finding = if revisions.is_some_and(|(new, old)| recovery::supersedes(new, old)) {
        let cause = "it serves much older data, as a member from before a recovery does";
        let remedy = "Stop it and keep it from restarting. Its clients see old data, and their writes never reach this cluster.";
        NON_MEMBER
            .finding(member.subject(), cause)
            .with_severity(Severity::Critical)
            .with_remedy(remedy)
            .with_commands(view.stop_command(member))
    } else if view.quorum.voters == 1 {
        let cause =
            "it belongs to another cluster, or was removed, for example by --force-new-cluster";
        let remedy =
            "Keep its data. After a forced start, it may still serve the original cluster.";
        NON_MEMBER
            .finding(member.subject(), cause)
            .with_remedy(remedy)
    } else if !member.observed.answered() && has_listed_peer {
        let cause =
            "it does not respond, and its settings name members of this cluster as its peers";
        NON_MEMBER
            .finding(member.subject(), cause)
            .with_remedy(
                "Stop it, and keep its data. The next check shows whether it can join again.",
            )
            .with_commands(view.stop_command(member))
    } else {
        let cause = "it belongs to a removed member or to another cluster";
        NON_MEMBER.finding(member.subject(), cause)
    };
    let finding = finding.with_evidence(evidence_source(process), state_text(process));
    Some(finding.with_command(view.commands().inspect_command(process)))
}

/// Names the process as a source of evidence, such as "container etcd on ssh://…".
pub(super) fn evidence_source(process: &ProcessObservation) -> String {
    let kind = match process.kind {
        ProcessKind::DockerContainer => "container",
        ProcessKind::Pod => "pod",
        ProcessKind::LocalProcess => "process",
        ProcessKind::TalosService => "service",
    };
    format!("{kind} {} on {}", process.name, process.seen_on)
}
