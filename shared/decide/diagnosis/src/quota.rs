// SPDX-License-Identifier: Apache-2.0

//! Advises on a database whose live data fills the quota, and finds the reasons to refuse `defrag --quota`.
//! `Contents` is the analysis of what fills the database: current values, which are *live*, or old revisions.

use base::human::human_bytes;
use model::{Contents, Distribution, EtcdConfig, MemberId, ProcessKind, Via};
use planner::{Command, Need, Refusal, RefusalId, Remedy};

use crate::distributions::HasProcedures as _;
use crate::view::{ClusterView, MemberView, labels};

pub const FLAG: &str = "quota-backend-bytes";
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// etcd's quota where none is set (server/storage/quota.go, DefaultQuotaBytes).
pub(crate) const DEFAULT_BYTES: u64 = 2 * GIB;
/// etcd warns about a larger quota (server/storage/quota.go, MaxQuotaBytes).
pub const SUGGESTED_MAX_BYTES: u64 = 8 * GIB;
/// The smallest quota to suggest. It leaves room for the commits just after a defragmentation, which can add
/// megabytes if the stored values are large.
const SUGGESTED_MIN_BYTES: u64 = 32 * MIB;
/// The space that must remain free beside the database, for the log and other files.
pub const DISK_MARGIN_BYTES: u64 = 128_000_000;
/// A compaction counts as recent if it is at most this many revisions old. The number can be small, because
/// only deletions add revisions during a NOSPACE alarm, for example when a lease expires.
const RECENT_COMPACTION_REVISIONS: i64 = 100;

/// Parses a size such as `4GiB`, `4Gi`, `1.5GB` or `4096`. As in Kubernetes, only units with `i` are binary.
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.to_ascii_lowercase();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
    let factor = match unit.trim_suffix('b').trim_start() {
        "" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "ki" => 1 << 10,
        "mi" => MIB,
        "gi" => GIB,
        _ => return None,
    };
    // etcd reports its quota as a float, which is exact up to this size.
    Some((number * factor as f64) as u64).filter(|bytes| (1..1 << 53).contains(bytes))
}

/// The quota with which these settings would start etcd. `None` if it is disabled or not a number.
pub fn configured_bytes(config: &EtcdConfig) -> Option<u64> {
    let bytes = config.get(FLAG).map_or(Some(0), |text| text.parse().ok())?;
    Some(if bytes == 0 { DEFAULT_BYTES } else { bytes })
}

/// Doubles the smallest quota until the largest database leaves a third of it free. The result
/// is capped at 8 GiB, or at that database's size plus 25% if that is more.
pub(crate) fn larger_quota(largest: u64, quotas: &[u64]) -> u64 {
    let mut bytes = quotas
        .iter()
        .min()
        .unwrap_or(&DEFAULT_BYTES)
        .saturating_mul(2);
    while bytes / 3 * 2 < largest {
        bytes = bytes.saturating_mul(2);
    }
    let limit = SUGGESTED_MAX_BYTES.max((largest + largest / 4).next_multiple_of(GIB));
    let bytes = bytes.clamp(SUGGESTED_MIN_BYTES, limit);
    // No member's quota may be lowered.
    quotas
        .iter()
        .copied()
        .fold(bytes.next_multiple_of(MIB), u64::max)
}

fn format_size(bytes: u64) -> String {
    human_bytes(bytes.cast_signed())
}

/// The disk space and memory that a member's node has for a larger database.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeCapacity {
    pub disk_free_bytes: u64,
    /// `None` if it could not be read.
    pub memory_available_bytes: Option<u64>,
    /// The limit of the member's container or unit, if it has one.
    pub memory_limit_bytes: Option<u64>,
}

impl MemberView<'_> {
    /// The quota that the running process reports. `known_quota_bytes` falls back to the settings, and
    /// `quota_bytes` even to etcd's default.
    pub fn reported_quota(&self) -> Option<u64> {
        let bytes = match self.observed.status.value()?.db_size_quota_bytes {
            0 => self.gauge("etcd_server_quota_backend_bytes")?,
            bytes => bytes,
        };
        u64::try_from(bytes).ok().filter(|bytes| *bytes > 0)
    }

    fn gauge(&self, name: &str) -> Option<i64> {
        Some(*self.observed.metrics.value()?.now.values.get(name)? as i64)
    }

    fn was_just_compacted(&self) -> bool {
        let from_hash_kv = self.observed.hash_kv.value().map(|it| it.compact_revision);
        let compacted = from_hash_kv.or_else(|| self.gauge("etcd_debugging_mvcc_compact_revision"));
        let (Some(compacted), Some(status)) = (compacted, self.observed.status.value()) else {
            return false;
        };
        compacted > 0 && status.header.revision - compacted <= RECENT_COMPACTION_REVISIONS
    }

    /// Whether the database would still fill 90% of its quota if only `live_share` (0 to 1) of it were kept.
    pub fn stays_full(&self, live_share: f64) -> bool {
        let quota = self.known_quota_bytes();
        quota.is_some_and(|quota| self.bytes_in_use() as f64 * live_share >= quota as f64 * 0.9)
    }

    fn why_too_small(&self, new_quota: u64) -> Option<String> {
        let name = self.label();
        if let Some(quota) = self.reported_quota().filter(|quota| *quota > new_quota) {
            let quota = format_size(quota);
            return Some(format!("{name} already has a quota of {quota}"));
        }
        let is_nearly_full = self.database_bytes() >= new_quota / 10 * 9;
        let used = format_size(self.database_bytes());
        is_nearly_full.then(|| format!("the database of {name} already takes {used}"))
    }

    /// Refuses if the node lacks the disk space or memory for the database to grow to `bytes`.
    pub fn capacity_blockers(&self, bytes: u64, capacity: NodeCapacity) -> Vec<Refusal> {
        let (name, quota) = (self.label(), format_size(bytes));
        let growth = bytes.saturating_sub(self.database_bytes());
        let (free, needed) = (capacity.disk_free_bytes, growth + DISK_MARGIN_BYTES);
        let disk = (free < needed).then(|| {
            let sentence = format!(
                "the disk of {name} has {} free, but a quota of {quota} needs {}",
                format_size(free),
                format_size(needed)
            );
            let remedy =
                "Free up space or choose a smaller quota. etcd exits when its disk is full.";
            Refusal::new(RefusalId::NoRoom, sentence, remedy)
        });
        let memory = match (capacity.memory_limit_bytes, capacity.memory_available_bytes) {
            (Some(limit), _) if limit < bytes => Some(format!(
                "{name} has a memory limit of {}, which is below a quota of {quota}",
                format_size(limit)
            )),
            (_, Some(available)) if available < growth => Some(format!(
                "the node of {name} has {} of memory available, but a quota of {quota} lets the database grow by {}",
                format_size(available),
                format_size(growth)
            )),
            _ => None,
        };
        let remedy = "Give it more memory, or choose a smaller quota.";
        let memory = memory.map(|it| Refusal::new(RefusalId::NoMemory, it, remedy));
        disk.into_iter().chain(memory).collect()
    }
}

impl ClusterView<'_> {
    /// Whether to analyse the database's contents, to learn if a defragmentation would end NOSPACE.
    pub fn needs_contents(&self) -> bool {
        self.has_nospace_alarm()
            && self.voters().any(|it| it.stays_full(/* live_share */ 1.0))
            && self.defrag_blockers().is_empty()
    }

    /// Returns the advice for a NOSPACE alarm, or `None` if a defragmentation may clear it.
    pub(crate) fn live_data_remedy(&self) -> Option<Remedy> {
        let contents = self.observation.contents.as_ref();
        // The share is unknown if the old revisions were not measured. A database that was just compacted is
        // then assumed to hold only live data, unless the current values take at most a third of the bytes in
        // use. bbolt's pages are rarely that empty, so keys were deleted, and a defragmentation may help.
        let live_bytes = contents.and_then(|it| it.current_bytes);
        let is_sparse =
            |it: &MemberView<'_>| live_bytes.is_some_and(|n| n <= it.bytes_in_use() / 3);
        let seems_live = |it: &MemberView<'_>| it.was_just_compacted() && !is_sparse(it);
        let reason = match contents.and_then(Contents::live_share) {
            Some(live_share) if self.voters().any(|it| it.stays_full(live_share)) => {
                "Current values fill the quota, so a defragmentation is unlikely to be enough."
            }
            None if self.voters().any(|it| it.stays_full(1.0) && seems_live(it)) => {
                "The database is full although it was just compacted, so a defragmentation is unlikely to be enough."
            }
            _ => return None,
        };
        Some(self.full_quota_remedy(reason, contents))
    }

    /// After a defragmentation, refuses to disarm NOSPACE while a voter fills 90% of its quota. The refusal
    /// advises a larger quota if that voter was defragmented, and otherwise advises defragmenting it.
    /// `only_member` is set if just one member was defragmented.
    pub fn over_quota_refusal(
        &self,
        only_member: Option<MemberId>,
        contents: Option<&Contents>,
    ) -> Option<Refusal> {
        let full = Vec::from_iter(self.voters().filter(|member| member.is_nearly_full()));
        if full.is_empty() {
            return None;
        }
        let was_defragmented = |id: MemberId| only_member.is_none_or(|only| only == id);
        let Some(member) = full.iter().find(|it| was_defragmented(it.id())) else {
            let sentence = format!(
                "the alarm stays active, because these members are still nearly full: {}",
                labels(full.iter().copied())
            );
            let refusal = Refusal::new(RefusalId::OverQuota, sentence, "Defragment them too.");
            return Some(refusal.with_commands([self.commands().defrag_command()]));
        };
        let alarm = match self.has_nospace_alarm() {
            true => "stays active",
            false => "will soon return",
        };
        let sentence = format!(
            "after the compaction and defragmentation, the database of {} still takes {} with a quota of {}, so the alarm {alarm}",
            member.label(),
            format_size(member.database_bytes()),
            format_size(member.quota_bytes()?)
        );
        let remedy = self.full_quota_remedy("No key was deleted.", contents);
        let mut refusal = Refusal::from_remedy(RefusalId::OverQuota, sentence, remedy);
        refusal
            .remedy
            .extend(contents.map(|contents| format!("\n{}", contents.text)));
        Some(refusal)
    }

    /// Advises raising the quota and then deleting data. The text starts with `reason`.
    fn full_quota_remedy(&self, reason: &str, contents: Option<&Contents>) -> Remedy {
        let bytes = self.suggested_quota();
        let (raise, command) = match self.settings_owner() {
            None => (
                "Raise the quota, which restarts one member at a time and clears any alarm."
                    .to_owned(),
                self.quota_command(bytes),
            ),
            Some(_) => (
                self.manual_quota_instructions(bytes),
                self.commands().defrag_command(),
            ),
        };
        let caveat = self
            .settings_owner()
            .map(|owner| planner::untested_on(owner.name()));
        Remedy {
            caveat,
            after: vec![self.after_raising_quota(contents)],
            ..Remedy::new(
                Need::Maintenance,
                [],
                format!("{reason} {raise}"),
                [command],
            )
        }
    }

    /// How to keep the new quota from filling up too.
    pub fn after_raising_quota(&self, contents: Option<&Contents>) -> Remedy {
        match contents.filter(|it| !it.delete.is_empty()) {
            Some(contents) => Remedy::new(
                Need::Attention,
                [],
                "Next, stop whatever creates the events that fill the database, and delete them.",
                contents.delete.iter().cloned().map(Command::from),
            ),
            None => Remedy::new(
                Need::Attention,
                [],
                "Next, check what fills the database, and delete what you do not need.",
                [self.commands().top_command()],
            ),
        }
    }

    fn suggested_quota(&self) -> u64 {
        let largest = self
            .voters()
            .map(MemberView::database_bytes)
            .max()
            .unwrap_or(0);
        larger_quota(
            largest,
            &Vec::from_iter(self.voters().filter_map(MemberView::quota_bytes)),
        )
    }

    /// Whether the access method in use can change the settings of every voter and restart it.
    fn reaches_nodes(&self) -> bool {
        let runs_outside_pod = |member: &MemberView<'_>| {
            let process = member.observed.process.as_ref();
            process.is_some_and(|it| !it.is_kubelet_managed())
        };
        match self.observation.access.via {
            Via::Ssh => true,
            Via::Local => self.quorum.voters == 1,
            // A Docker engine can re-create a plain container, but a pod's settings are in its manifest.
            _ => self.voters().all(runs_outside_pod),
        }
    }

    pub fn quota_command(&self, bytes: u64) -> Command {
        let size = match bytes {
            _ if bytes.is_multiple_of(GIB) => format!("{}GiB", bytes / GIB),
            _ if bytes.is_multiple_of(MIB) => format!("{}MiB", bytes / MIB),
            _ => bytes.to_string(),
        };
        let flags = match self.reaches_nodes() {
            true => self.observation.access.flags.clone(),
            false => self.commands().ssh_flags(),
        };
        Command::consent(&format!("defrag --quota {size}"), &flags)
    }

    /// Returns the distribution if it regenerates etcd's settings, which would undo an edit.
    fn settings_owner(&self) -> Option<Distribution> {
        let mut processes = self.voters().filter_map(|it| it.observed.process.as_ref());
        let is_container = processes.any(|it| it.kind == ProcessKind::DockerContainer);
        self.observation
            .distribution()
            .filter(|it| !it.keeps_edited_settings() || (is_container && it.recreates_containers()))
    }

    fn manual_quota_instructions(&self, bytes: u64) -> String {
        let setting = self.observation.procedures().raise_quota(bytes);
        format!(
            "Raise the quota by hand, one member at a time: {setting}, and then clear any alarm \
                 with `defrag`."
        )
    }

    pub fn cannot_raise_quota(&self, bytes: u64, why: &str) -> Refusal {
        Refusal::new(
            RefusalId::CannotRaiseQuota,
            format!("the quota cannot be raised automatically: {why}"),
            self.manual_quota_instructions(bytes),
        )
        .with_commands([self.commands().defrag_command()])
    }

    /// Returns the reason to refuse a quota of `bytes`, in addition to the blockers of a defragmentation.
    pub fn quota_blocker(&self, bytes: u64) -> Option<Refusal> {
        let healthy = self.voters().filter(|it| it.health.is_healthy());
        let to_change = Vec::from_iter(healthy.filter(|it| it.reported_quota() != Some(bytes)));
        if to_change.is_empty() {
            return None;
        }
        if let Some(owner) = self.settings_owner() {
            let why = format!("{} manages etcd's settings", owner.name());
            return Some(self.cannot_raise_quota(bytes, &why));
        }
        if let Some(refusal) = self.peer_link_refusal() {
            return Some(refusal);
        }
        if let Some(why) = to_change.iter().find_map(|it| it.why_too_small(bytes)) {
            let quota = format_size(bytes);
            let sentence = format!("a quota of {quota} is too small, because {why}");
            let refusal = Refusal::new(RefusalId::QuotaTooSmall, sentence, "Choose a larger one.");
            return Some(refusal.with_commands([self.quota_command(self.suggested_quota())]));
        }
        if !self.reaches_nodes() {
            let sentence = "raising the quota needs access to the node of every member";
            let refusal = Refusal::new(RefusalId::NodeUnreachable, sentence, "Use ssh.");
            return Some(refusal.with_commands([self.quota_command(bytes)]));
        }
        let unverifiable = to_change.iter().find(|it| it.reported_quota().is_none())?;
        let name = unverifiable.label();
        let why = format!("{name} reports no quota, so a change could not be verified");
        Some(self.cannot_raise_quota(bytes, &why))
    }
}
