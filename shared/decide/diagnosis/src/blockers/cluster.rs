// SPDX-License-Identifier: Apache-2.0

//! Reasons to refuse a replacement that concern the other members' lists, data and versions. A
//! [`Candidate`] is the proposed replacement, and its target is the member to replace. The
//! *remaining members* stay in the member list, and the *survivors* are the healthy voters among them.

use std::collections::BTreeMap;

use base::shell::quote;
use model::releases::{PANICS_AFTER_LEARNER_REMOVAL, PANICS_AFTER_REMOVAL};
use model::{Alarm, AlarmKind, ListedMember, MemberId};
use planner::{Refusal, RefusalId};

use super::{Candidate, Check};
use crate::view::{MemberView, cluster_id, format_member_list, group_labels_by, labels};

pub(super) const CHECKS: &[Check] = &[
    unstarted_member,
    other_learner,
    duplicate_names,
    duplicate_urls,
    lists_differ,
    force_new_cluster,
    hashes_differ,
    hashes_unknown,
    nospace_alarm,
    corrupt_alarm,
    removal_panic,
    version_skew,
    downgrade,
];

fn unstarted_member(candidate: &Candidate<'_>) -> Option<Refusal> {
    let mut others = candidate.remaining_members().filter_map(MemberView::listed);
    let other = others.find(|entry| !entry.is_started())?;
    let sentence = format!(
        "member {} at {} was added but never started",
        other.id,
        other.label()
    );
    let remedy = "Start that member first, or remove it.";
    let refusal = Refusal::new(RefusalId::UnstartedMember, sentence, remedy);
    Some(refusal.with_commands(candidate.remove_command(other.id)))
}

fn other_learner(candidate: &Candidate<'_>) -> Option<Refusal> {
    let is_learner = |entry: &ListedMember| entry.is_learner && entry.is_started();
    let other = candidate
        .remaining_members()
        .find(|m| m.listed().is_some_and(is_learner))?;
    let (remedy, command) = if other.health.is_healthy() {
        let promote = candidate.view.try_promote_command(other).ok();
        ("Promote it first, or remove it.", promote)
    } else {
        let remove = candidate.remove_command(other.id());
        ("Repair and promote it first, or remove it.", remove)
    };
    let sentence = format!("member {} is a learner", other.label());
    Some(Refusal::new(RefusalId::AnotherLearner, sentence, remedy).with_commands(command))
}

/// The first value that two members share, and their ids.
fn first_duplicate<'a>(
    mut values: impl Iterator<Item = (&'a String, MemberId)>,
) -> Option<(&'a String, MemberId, MemberId)> {
    let mut seen = BTreeMap::new();
    values.find_map(|(value, id)| Some((value, seen.insert(value, id)?, id)))
}

fn duplicate_names(candidate: &Candidate<'_>) -> Option<Refusal> {
    let others = candidate.remaining_members().filter_map(MemberView::listed);
    let target = candidate
        .entry()
        .map(|entry| (&candidate.target.name, entry.id));
    let names = others.map(|entry| (&entry.name, entry.id)).chain(target);
    let (name, first, second) = first_duplicate(names.filter(|(name, _)| !name.is_empty()))?;
    let sentence = format!("members {first} and {second} are both named \"{name}\"");
    let remedy = "Restart one of them with a different `--name`.";
    Some(Refusal::new(RefusalId::DuplicateNames, sentence, remedy))
}

fn duplicate_urls(candidate: &Candidate<'_>) -> Option<Refusal> {
    let listed = candidate.view.listed();
    let urls = listed.flat_map(|(entry, _)| entry.peer_urls.iter().map(|url| (url, entry.id)));
    let (url, first, second) = first_duplicate(urls)?;
    let sentence = format!("members {first} and {second} both have the peer URL {url}");
    let update = candidate.etcdctl(&format!("member update {second} --peer-urls=URL"));
    let remedy = "Correct one of them.";
    Some(Refusal::new(RefusalId::DuplicatePeerUrls, sentence, remedy).with_commands([update]))
}

pub(super) fn lists_differ(candidate: &Candidate<'_>) -> Option<Refusal> {
    let lists = group_labels_by(candidate.survivors(), |m| {
        Some(format_member_list(m.member_list.value()?))
    });
    let (id, builder) = (RefusalId::ListsDiffer, candidate.view.commands());
    let remedy = "Try again in a moment, and compare the lists if the difference remains.";
    let commands = candidate
        .survivors()
        .map(|m| builder.etcdctl_command(m.observed, "member list"));
    (lists.len() > 1).then(|| Refusal::new(id, id.title(), remedy).with_commands(commands))
}

fn force_new_cluster(candidate: &Candidate<'_>) -> Option<Refusal> {
    let member = candidate
        .members_except_target()
        .find(|m| m.has_force_new_cluster())?;
    let process = member.observed.process.as_ref()?;
    let (host, name) = (quote(&process.seen_on), quote(&process.name));
    let is_container = process.is_plain_container();
    let command =
        format!("docker-inspect-run --host {host} --recreate {name} --unset-arg force-new-cluster");
    let sentence = format!("member {} runs with `--force-new-cluster`", member.label());
    let remedy = format!(
        "Remove the flag from {} and restart it, which interrupts a cluster that cannot tolerate \
         another failure.",
        member.place_of("force-new-cluster")
    );
    let refusal = Refusal::new(RefusalId::SurvivorForceNewCluster, sentence, remedy);
    Some(refusal.with_commands(is_container.then_some(command)))
}

/// Refuses if the voters hold different data, unless the target alone differs from the majority.
pub(super) fn hashes_differ(candidate: &Candidate<'_>) -> Option<Refusal> {
    let hashes = candidate.view.compare_hashes(|_member| true);
    let only_target_differs =
        matches!(hashes.minority[..], [one] if one.listed() == candidate.entry());
    let is_fixed_by_removal = || only_target_differs && !candidate.survivor_hashes().differs();
    if !hashes.differs() || is_fixed_by_removal() {
        // `hashes` omits members whose hashes are not comparable, so still check each pair of survivors.
        return candidate.data_mismatch_refusal();
    }
    let sentence = format!("the members hold different data: {}", hashes.describe());
    let names = labels(hashes.minority.iter().copied());
    let remedy = match hashes.minority.len() {
        0 => "Save a snapshot of each member, and then run the check to choose the data to keep."
            .to_owned(),
        1 => format!("Save a snapshot of each member, then replace {names} first."),
        _ => format!(
            "Save a snapshot of each member, stop {names} so that their data cannot be copied, \
                      and then replace them."
        ),
    };
    let builder = candidate.view.commands();
    let backups = candidate
        .survivors()
        .flat_map(|m| builder.backup_commands(m.observed));
    let refusal = Refusal::new(RefusalId::HashUnequal, sentence, remedy).with_commands(backups);
    Some(refusal.with_commands(candidate.health_command()))
}

impl Candidate<'_> {
    /// Refuses any write to etcd, even this tool's lock key, while the survivors' data differs.
    pub fn data_mismatch_refusal(&self) -> Option<Refusal> {
        let differs =
            |one: &&MemberView<'_>| self.survivors().any(|m| self.view.data_differs(one, m));
        let names = labels(self.survivors().filter(differs));
        let sentence = format!("these members do not all hold the same data: {names}");
        let remedy = "Run the check to choose the data to keep.";
        (!names.is_empty()).then(|| {
            Refusal::new(RefusalId::HashUnequal, sentence, remedy)
                .with_commands(self.health_command())
        })
    }
}

fn hashes_unknown(candidate: &Candidate<'_>) -> Option<Refusal> {
    let missing = candidate.survivor_hashes().missing;
    let needs_comparison = candidate.survivors().count() > 1;
    let (member, why) = missing.first().filter(|_| needs_comparison)?;
    let sentence = format!(
        "the data of {} could not be compared: {why}",
        member.label()
    );
    let remedy = if candidate.view.compactions_differ() {
        crate::view::DIFFERENT_COMPACTIONS
    } else {
        "Try again in a moment, with a larger `--command-timeout` for a large database."
    };
    let refusal = Refusal::new(RefusalId::HashUnknown, sentence, remedy);
    Some(refusal.with_commands(candidate.health_command()))
}

/// Refuses if a member that stays in the cluster has an alarm of `kind`. An alarm of a member that is being
/// removed does not count, because the replacement disarms it.
fn alarm_refusal(
    candidate: &Candidate<'_>,
    kind: AlarmKind,
    id: RefusalId,
    remedy: &str,
) -> Option<Refusal> {
    let alarms = candidate.view.alarms();
    let has_alarm = |member_id| alarms.contains(&Alarm { member_id, kind });
    let is_alarmed = |member: &&MemberView<'_>| has_alarm(member.id());
    let name = candidate.remaining_members().find(is_alarmed)?.label();
    let sentence = format!("member {name} has a {kind} alarm");
    Some(Refusal::new(id, sentence, remedy).with_commands(candidate.health_command()))
}

/// etcd changes its membership during the alarm, but an RKE2 or k3s server must also write keys to join.
fn nospace_alarm(candidate: &Candidate<'_>) -> Option<Refusal> {
    candidate
        .view
        .observation
        .distribution()
        .filter(|it| it.writes_to_start())?;
    let remedy = "Remove the member if it is still listed, clear the alarm, and then check again, \
                  because a new server cannot start during the alarm.";
    // Even the member's own alarm keeps the other servers from starting, and so from accepting a join.
    let of_target = candidate
        .view
        .has_nospace_alarm()
        .then(|| Refusal::new(RefusalId::Nospace, "a NOSPACE alarm is active", remedy));
    let mut refusal =
        alarm_refusal(candidate, AlarmKind::NoSpace, RefusalId::Nospace, remedy).or(of_target)?;
    let remove = candidate
        .entry()
        .and_then(|it| candidate.remove_command(it.id));
    refusal.commands.insert(
        0,
        remove.unwrap_or_else(|| candidate.view.commands().defrag_command()),
    );
    Some(refusal)
}

fn corrupt_alarm(candidate: &Candidate<'_>) -> Option<Refusal> {
    let remedy = "Replace that member first, or stop it and name it in `node --also-remove`.";
    let id = RefusalId::CorruptSurvivor;
    alarm_refusal(candidate, AlarmKind::Corrupt, id, remedy)
}

/// Refuses if a survivor's release can panic at its next restart after this removal.
pub(super) fn removal_panic(candidate: &Candidate<'_>) -> Option<Refusal> {
    // One of the bugs requires that the removed member once joined as a learner. The cluster id is a hash of
    // the founding members' ids. If the current members' ids give the same hash, all of them are founding
    // members, so none joined as a learner.
    let id_of_current_members = cluster_id(candidate.view.listed().map(|(entry, _)| entry.id));
    let removes_any = candidate.removes.is_some() || candidate.also_removed().next().is_some();
    let may_remove_learner =
        removes_any && Some(id_of_current_members) != candidate.view.observation.cluster_id;
    let defect_in = |version| {
        if let Some(fixed) = PANICS_AFTER_REMOVAL.fixed_in(version) {
            return Some((RefusalId::Etcd350, version, fixed));
        }
        let fixed = PANICS_AFTER_LEARNER_REMOVAL.fixed_in(version)?;
        may_remove_learner.then_some((RefusalId::UnsafeRemoval, version, fixed))
    };
    let (id, version, fixed) = candidate.survivor_versions().filter_map(defect_in).min()?;
    let sentence = format!(
        "the cluster runs etcd {version}, which can panic at its next restart after a member is \
         removed"
    );
    let remedy = format!("First upgrade the healthy members to {fixed} or later, one at a time.");
    Some(Refusal::new(id, sentence, remedy))
}

/// Refuses if the survivors' versions are unknown, or more than one minor version apart.
fn version_skew(candidate: &Candidate<'_>) -> Option<Refusal> {
    if candidate.survivors().count() == 0 {
        return None;
    }
    let versions = || candidate.survivor_versions();
    let Some((low, high)) = versions().min().zip(versions().max()) else {
        let id = RefusalId::VersionUnknown;
        let remedy = "Check that your etcd user may call Maintenance.Status.";
        return Some(Refusal::new(id, id.title(), remedy));
    };
    let sentence = format!("the healthy members run etcd {low} and {high}");
    let remedy = "Finish the upgrade first, one minor version at a time.";
    high.skips_a_minor_from(low)
        .then(|| Refusal::new(RefusalId::VersionSkew, sentence, remedy))
}

/// A new member would need a cluster version above its own (etcd's `allowedVersionRange`).
fn downgrade(candidate: &Candidate<'_>) -> Option<Refusal> {
    let target = candidate
        .view
        .downgrade_target()
        .filter(|_| candidate.will_add_member())?;
    let sentence =
        format!("a downgrade to etcd {target} is enabled, during which no member can join");
    let remedy = "Cancel the downgrade before you replace the member. Enable it again afterwards if you still need it. \
                  We have not run `etcdctl downgrade cancel`.";
    Some(
        Refusal::new(RefusalId::DowngradeEnabled, sentence, remedy)
            .with_commands([candidate.etcdctl("downgrade cancel")]),
    )
}
