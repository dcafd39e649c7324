// SPDX-License-Identifier: Apache-2.0

//! Advises on two faults that the `logs` family finds: denied access to the data, and a full disk.

use base::human::human_bytes;
use base::shell::join;
use model::{FileSystem, Ownership, StorageFacts, Via};
use planner::{Activity, Command, Need, Remedy};

use super::disk::SPACE_LOW;
use crate::report::Finding;
use crate::view::{ClusterView, MemberView};

/// At its start, etcd can allocate two log segments of 64 MB.
const STARTUP_BYTES: u64 = 128 << 20;
/// The free space that a running member needs. It has already allocated its WAL, and its database grows in
/// steps of this size.
const GROWTH_BYTES: u64 = 16 << 20;
/// Directories whose owner must never be changed, even if `--data-dir` names one by mistake.
const SYSTEM_DIRECTORIES: &[&str] = &[
    "/", "/etc", "/home", "/mnt", "/opt", "/root", "/run", "/srv", "/tmp", "/usr", "/var",
    "/var/lib", "/var/log", "/var/tmp",
];

impl<'a> MemberView<'a> {
    pub(crate) fn storage(&self) -> Option<&'a StorageFacts> {
        self.host()?.storage.as_ref()
    }
}

/// Adds advice to a finding from the log signature `perm` (permission denied) or `disk-full`. Returns any
/// other finding unchanged.
pub(super) fn advise(view: &ClusterView<'_>, member: &MemberView<'_>, finding: Finding) -> Finding {
    let storage = member.storage();
    let ownership = storage.and_then(|it| Some((it.data_dir.as_str(), it.ownership.as_ref()?)));
    let file_system = storage.and_then(|it| it.file_system.as_ref());
    if member.replica().is_some() {
        return finding;
    }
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

    match finding.remedy.need {
        Need::Start => finding,
        _ => finding.with_command(view.commands().health_command()),
    }
}

/// The log of a stopped member keeps its error until the next start, so that start is all that is missing.
fn fault_is_gone(view: &ClusterView<'_>, member: &MemberView<'_>, finding: Finding) -> Finding {
    match view.activity(member) {
        Activity::Stopped => finding.needing(Need::Start),
        _ => finding,
    }
}

/// Reports data that a member which is down cannot write, unless `finding` does. Its log shows no
/// permission error until it runs again.
pub(crate) fn unreported_ownership(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: &Finding,
) -> Option<Finding> {
    let storage = member
        .storage()
        .filter(|it| it.is_unwritable() && member.is_down() && finding.id != "perm")?;
    let empty = Finding {
        evidence: Vec::new(),
        remedy: Remedy::new(Need::DataAccess, [], "", []),
        ..finding.clone()
    };
    Some(advise_ownership(
        view,
        member,
        empty,
        &storage.data_dir,
        storage.ownership.as_ref()?,
    ))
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
        return fault_is_gone(view, member, finding)
            .with_evidence("node", facts)
            .with_remedy(
                "The owner and the mode are correct now, so if a start still fails, check the \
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
            "Give the data to user {user}. With SELinux, also restore the labels of the directory."
        ))
        .with_script(
            view.effects(planner::Effect::Cure, [member]),
            [view.commands().on_member(member.observed, &command)],
        )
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
        Command::read(
            view.commands().on_member(member.observed, &command) + " | sort -rh | head -n 20",
        )
    };
    if file_system.is_out_of_inodes {
        let text = "Find the directory with the most files, and move or delete those that you do not need. \
                    Do not delete anything in etcd's `member` directory.";
        return finding
            .with_remedy(text)
            .with_command(list_largest("--inodes"));
    }
    if file_system.free_bytes >= STARTUP_BYTES {
        return fault_is_gone(view, member, finding).with_remedy(
            "The file system has free space now, so free more only if a start fails \
                          again.",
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
    let file_system = member.storage()?.file_system.as_ref()?;
    let is_full = file_system.is_out_of_inodes || file_system.free_bytes < GROWTH_BYTES;
    let cause = "etcd fails as soon as its database or its log must grow";
    let finding = SPACE_LOW.finding(member.subject(), cause);
    is_full.then(|| advise_freeing_space(view, member, finding, file_system))
}
