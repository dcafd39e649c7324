// SPDX-License-Identifier: Apache-2.0

//! Advises on two faults of a member's node: denied access to the data, and a full disk. The `logs` family
//! calls `advise` and `full_disk_warning`. After the findings are merged, `correct_owners_first` and
//! `keep_empty_members_stopped` prepend the steps that must come before any other repair.

use base::human::human_bytes;
use base::shell::join;

use super::family::disk::SPACE_LOW;
use super::family::quorum_loss::LOST;
use super::outage::is_outage_cause;
use crate::blockers::would_fail;
use crate::model::{
    FileSystem, Finding, Ownership, ProcessState, Refusal, Remedy, StorageFacts, Subject, Via,
};
use crate::view::{ClusterView, MemberView, labels, process_state};

/// At its start, etcd can allocate two log segments of 64 MB.
const STARTUP_BYTES: u64 = 128 << 20;
/// A running member has allocated its log, and its database grows in steps of this size.
const GROWTH_BYTES: u64 = 16 << 20;
/// Directories whose owner must never be changed, even if `--data-dir` names one by mistake.
const SYSTEM_DIRECTORIES: &[&str] = &[
    "/", "/etc", "/home", "/mnt", "/opt", "/root", "/run", "/srv", "/tmp", "/usr", "/var",
    "/var/lib", "/var/log", "/var/tmp",
];

impl<'a> MemberView<'a> {
    /// Returns what the node shows about the data directory, or `None` if that was not read.
    pub(crate) fn storage(&self) -> Option<&'a StorageFacts> {
        self.host()?.storage.as_ref()
    }
}

impl ClusterView<'_> {
    /// Advises stopping a member without data before its node is repaired, or returns `None` if
    /// there is no need. Without a quorum, the repair could let it start and form an empty cluster.
    pub(crate) fn repair_precaution(&self, member: &MemberView<'_>) -> Option<Remedy> {
        let process = member.observed.process.as_ref()?;
        let is_joining = member.listed().is_some_and(|entry| !entry.is_started());
        if self.may_start_members()
            || !member.has_no_data()
            || member.observed.answered()
            || is_joining
        {
            return None;
        }
        let is_stopped = matches!(process.state, ProcessState::Exited | ProcessState::Created);
        // There is no stop command for a pod, because the kubelet would start it again.
        let stop = self.commands().stop_command(process);
        let action = match stop {
            None => "Keep the kubelet from starting it before you change anything else.",
            Some(_) if is_stopped => "Leave it stopped.",
            Some(_) => "Stop it before you change anything else, and leave it stopped.",
        };
        let text = format!(
            "Member {} has no data, and could form an empty cluster if it starts. {action} ",
            member.label()
        );
        Some(Remedy::new(text, if is_stopped { None } else { stop }))
    }

    /// Makes a refusal that advises repairing the member's node safe to follow. The repair can start the member.
    pub fn with_repair_precaution(&self, member: &MemberView<'_>, mut refusal: Refusal) -> Refusal {
        let precaution = self.repair_precaution(member);
        if let Some(precaution) = precaution.or_else(|| self.start_precaution(member)) {
            refusal.remedy.insert_str(0, &precaution.text);
            refusal.commands.splice(..0, precaution.commands);
        } else if let Some(warning) = member.unchecked_start_warning()
            && self.could_start(member)
            && !refusal.remedy.contains(warning)
        {
            refusal.remedy += warning;
        }
        refusal
    }

    /// The warning that takes the place of `repair_precaution` if the data directory was not read.
    pub(crate) fn unread_data_warning(&self, member: &MemberView<'_>) -> Option<String> {
        (!self.may_start_members() && member.storage().is_none()).then(|| {
            format!(
                " If {} has lost its data, stop it before the repair and leave it stopped.",
                member.label()
            )
        })
    }
}

/// Puts `repair_precaution` before all advice that could let a member without data start.
pub(super) fn keep_empty_members_stopped(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let mut precautions = Vec::new();
    for member in &view.members {
        let subject = member.subject();
        let Some(precaution) = view.repair_precaution(member) else {
            warn_if_data_is_unread(view, member, findings);
            continue;
        };
        let fault_ids: Vec<_> = findings
            .iter()
            .filter(|it| it.subject == subject && (is_storage_fault(it) || is_outage_cause(it)))
            .map(|it| it.id.clone())
            .collect();
        // Replace the usual remedy, which starts every member with the fault, even this empty one.
        let has_same_fault = |it: &Finding| is_outage_cause(it) && fault_ids.contains(&it.id);
        for finding in findings.iter_mut().filter(|it| has_same_fault(it)) {
            let text = "Correct this fault without starting etcd, and then check the members' files with the dry run.";
            finding.remedy = Remedy::new(text, [view.recover_dry_run_command()]);
        }
        // `would_fail` finds other faults that keep etcd down, whose repair could also let it start.
        if !fault_ids.is_empty() || would_fail(view, member).is_some() {
            precautions.push((subject, precaution));
        }
    }
    // Each precaution is inserted at the front, so going backwards keeps the members' order.
    for (subject, precaution) in precautions.iter().rev() {
        for finding in findings.iter_mut().filter(|it| may_repair(it, subject)) {
            finding.remedy.text.insert_str(0, &precaution.text);
            prepend_commands(&mut finding.remedy, &precaution.commands);
        }
    }
}

/// Whether the finding comes from the log signature for a denied permission or a full disk.
fn is_storage_fault(finding: &Finding) -> bool {
    finding.id == "perm" || finding.id == "disk-full"
}

/// Adds a warning for a member with a storage fault whose data directory was not read, and may be empty.
fn warn_if_data_is_unread(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    findings: &mut [Finding],
) {
    let is_member_fault = |it: &Finding| it.subject == member.subject() && is_storage_fault(it);
    if findings.iter().any(is_member_fault) {
        let needs_warning = |it: &Finding| it.id == LOST.id || is_member_fault(it);
        for finding in findings.iter_mut().filter(|it| needs_warning(it)) {
            finding.remedy.text.extend(view.unread_data_warning(member));
        }
    }
}

/// Adds advice to a finding from the log signature `perm` (permission denied) or `disk-full`. Returns any
/// other finding unchanged.
pub(super) fn advise(view: &ClusterView<'_>, member: &MemberView<'_>, finding: Finding) -> Finding {
    let storage = member.storage();
    let ownership = storage.and_then(|it| Some((it.data_dir.as_str(), it.ownership.as_ref()?)));
    let file_system = storage.and_then(|it| it.file_system.as_ref());
    let reads_nodes = matches!(view.observation.access.via, Via::Ssh | Via::Local);
    let log_evidence_count = finding.evidence.len();
    let mut finding = match (finding.id.as_str(), ownership, file_system) {
        ("perm", Some((directory, ownership)), _) => {
            advise_ownership(view, member, finding, directory, ownership)
        }
        ("disk-full", _, Some(file_system)) => {
            advise_freeing_space(view, member, finding, file_system)
        }
        ("perm" | "disk-full", ..) if !reads_nodes => {
            let note = "the owner and the disk usage are only read with `--ssh`";
            return finding.with_evidence("node", note);
        }
        _ => return finding,
    };
    // The log lines go last, because they repeat the title and a short report shows only the first lines.
    finding.evidence.rotate_left(log_evidence_count);

    // Without a quorum, only the next check can tell whether a start is safe.
    let start = view.member_start_command(member);
    finding.with_command(start.unwrap_or_else(|| view.commands().health_command()))
}

/// Names the file that denies etcd access, and adds commands that give the data to etcd's user.
/// Adds no command if access is correct now, or if other programs may share the directory.
fn advise_ownership(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: Finding,
    directory: &str,
    ownership: &Ownership,
) -> Finding {
    let user = ownership.user.as_str();
    // Access is denied by a parent that the user cannot enter, or else by a file in the data (`obstacle`).
    let parent = ownership.closed_parent.as_ref();
    let Some(file) = parent.or(ownership.obstacle.as_ref()) else {
        let facts = format!("etcd runs as user {user}, who owns {directory:?} and its data");
        return finding.with_evidence("node", facts).with_remedy(
            "The owner and the mode are correct now. If the member still fails, check the \
             path in its log, ACLs, and the SELinux label.",
        );
    };
    let facts = format!(
        "etcd runs as user {user}, and {:?} has the owner {} and the mode {:04o}",
        file.path, file.owner, file.mode
    );
    let finding = finding.with_evidence("node", facts);
    // A parent without "etcd" in its path may serve other programs, so its owner must not be changed.
    if let Some(shared) = parent.filter(|it| !it.path.contains("etcd")) {
        return finding.with_remedy(format!(
            "Let user {user} enter {:?}, or move the data out of that directory.",
            shared.path
        ));
    }
    let trees: Vec<_> = ownership.trees.iter().map(String::as_str).collect();
    let mut paths = trees.iter().chain([&directory]);
    if let Some(shared) = paths.find(|it| SYSTEM_DIRECTORIES.contains(it)) {
        return finding.with_remedy(format!(
            "Other programs also use {shared}. Give etcd a directory of its own first."
        ));
    }
    let mut script = Vec::from_iter(parent.map(|it| join(["chown", user, it.path.as_str()])));
    // Change the data directory itself, and recurse only into `trees`, which hold only etcd's files.
    for (program, value) in [("chown", user), ("chmod", "u+rwX")] {
        script.push(join([program, value, directory]));
        if !trees.is_empty() {
            script.push(join([&[program, "-R", value][..], &trees].concat()));
        }
    }
    let command = join(["sh", "-c", script.join(" && ").as_str()]);
    finding
        .with_remedy(format!(
            "Give the data to user {user}. With SELinux, also run `restorecon -R` on the directory."
        ))
        .with_command(view.commands().on_member(member.observed, &command))
}

/// Adds the disk usage and, if space or inodes are still short, a command that shows why.
fn advise_freeing_space(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: Finding,
    file_system: &FileSystem,
) -> Finding {
    let size = |bytes: u64| human_bytes(bytes.cast_signed());
    let mut usage = format!(
        "{:?} has {} free of {}",
        file_system.mount_point,
        size(file_system.free_bytes),
        size(file_system.total_bytes)
    );
    if file_system.is_out_of_inodes {
        usage += ", and no free inodes";
    }
    let mut finding = finding.with_evidence("file system", usage);
    let list_largest = |unit| {
        let command = join(["du", "-xa", unit, &file_system.mount_point]);
        view.commands().on_member(member.observed, &command) + " | sort -rh | head -n 20"
    };
    if file_system.is_out_of_inodes {
        let text = "Find the directory with the most files, and move or delete those that you do not need. \
                    Do not delete anything in etcd's `member` directory.";
        return finding
            .with_remedy(text)
            .with_command(list_largest("--inodes"));
    }
    if file_system.free_bytes >= STARTUP_BYTES {
        return finding.with_remedy(
            "The file system has free space now. If the member fails again, free more space.",
        );
    }
    let mut entries = Vec::new();
    for entry in &file_system.largest {
        entries.push(format!("{:?} ({})", entry.path, size(entry.bytes)));
    }
    if !file_system.is_fully_measured {
        entries.push("some entries were not measured".to_owned());
    }
    if !entries.is_empty() {
        finding = finding.with_evidence("largest entries beside the data", entries.join(", "));
    }
    let text = format!(
        "Free at least {}: move or delete files that you do not need, or enlarge the file \
         system. Do not delete etcd's database, raft snapshots or write-ahead log.",
        size(STARTUP_BYTES - file_system.free_bytes)
    );
    finding.with_remedy(text).with_command(list_largest("-h"))
}

/// The warning for a working member whose log has reported a full disk, if it is still full.
pub(super) fn full_disk_warning(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
) -> Option<Finding> {
    let system = member.storage()?.file_system.as_ref()?;
    let is_full = system.is_out_of_inodes || system.free_bytes < GROWTH_BYTES;
    let cause = "etcd fails as soon as its database or its log must grow";
    let finding = SPACE_LOW.finding(member.subject(), cause);
    is_full.then(|| advise_freeing_space(view, member, finding, system))
}

/// Prepends `chown` and `chmod` to the first remedy for each down member with unwritable data. Such a member
/// logs no error until it runs again, but no other repair can start it.
pub(super) fn correct_owners_first(view: &ClusterView<'_>, findings: &mut [Finding]) {
    postpone_recovery(view, findings);
    for member in view.members.iter().filter(|it| it.is_down()) {
        let Some(storage) = member.storage().filter(|it| it.is_unwritable()) else {
            continue;
        };
        let subject = member.subject();
        let first_repair = findings.iter_mut().find(|it| may_repair(it, &subject));
        // `advise` has already added these commands to a `perm` finding.
        let first_repair = first_repair.filter(|it| it.id != "perm");
        let (Some(finding), Some(ownership)) = (first_repair, &storage.ownership) else {
            continue;
        };
        // This finding only collects the evidence and commands, so its rule and cause do not matter.
        let placeholder = LOST.finding(subject, "");
        let repair = advise_ownership(view, member, placeholder, &storage.data_dir, ownership);
        finding.evidence.extend(repair.evidence);
        let remedy = &mut finding.remedy;
        if repair.remedy.commands.is_empty() {
            remedy.text += &format!(" {}", repair.remedy.text);
            continue;
        }
        remedy.text += &format!(
            " The commands also give the data directory of {} to user {}.",
            member.label(),
            ownership.user
        );
        prepend_commands(remedy, &repair.remedy.commands);
        if view.unsafe_start(member).is_some() {
            // The stop must stay first, or the member could start as soon as it has access.
            let process = member.observed.process.as_ref();
            let stop = process.and_then(|it| view.commands().stop_command(it));
            let choices = remedy.choices.iter_mut().map(|it| &mut it.commands);
            for commands in choices.chain([&mut remedy.commands]) {
                commands.sort_by_key(|command| Some(command) != stop.as_ref());
            }
        }
    }
}

/// Advises waiting instead of recovering while a member is denied access. A recovery refuses until
/// the member has restarted with access, and that can bring the quorum back.
fn postpone_recovery(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let names = labels(view.members.iter().filter(|member| {
        let is_denied = |it: &Finding| it.id == "perm" && it.subject == member.subject();
        process_state(member.observed) == Some(ProcessState::Restarting)
            && !member.has_no_data()
            && (findings.iter().any(is_denied)
                || member.storage().is_some_and(StorageFacts::is_unwritable))
    }));
    if !names.is_empty()
        && let Some(quorum_loss) = findings.iter_mut().find(|it| it.id == LOST.id)
    {
        let text = format!(
            "etcd keeps restarting on {names}. Once it has access to its data, wait for the next \
             restart and check again. Do not remove, replace or wipe any member."
        );
        quorum_loss.remedy = Remedy::new(text, [view.commands().health_command()]);
    }
}

/// Whether the finding's advice may repair this member, alone or with the whole cluster.
fn may_repair(finding: &Finding, member: &Subject) -> bool {
    let mut commands = finding.remedy.all_commands();
    finding.subject == *member
        || finding.id == LOST.id
        || commands.any(|command| command.starts_with("kubectl etcd-replace recover"))
}

/// Inserts `commands` at the start of the remedy and of each alternative that it offers.
pub(super) fn prepend_commands(remedy: &mut Remedy, commands: &[String]) {
    for choice in &mut remedy.choices {
        choice.commands.splice(..0, commands.iter().cloned());
    }
    remedy.commands.splice(..0, commands.iter().cloned());
}
