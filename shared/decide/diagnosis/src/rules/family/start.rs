// SPDX-License-Identifier: Apache-2.0

//! Reports the first broken link of the chain that starts a member, and data that it would not find.

use base::human::human_bytes;
use base::shell::join;
use model::{
    ACTIVE_MANIFEST, Basis, Break, DataHome, OtherData, ProcessKind, STOPPED_MANIFEST, Setting,
    StartFault,
};
use planner::{Activity, Choice, Command, Effect, Need, Refusal, RefusalId};

use super::start_rules::{ELSEWHERE, FAILED, NOT_ON_VOLUME, RULES, rule};
use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, rank};

pub(crate) const FAMILY: Family = Family {
    name: "start",
    rules: RULES,
    check,
};
pub(crate) const RANK: u8 = FAILED.rank;
const ONLY_THERE: &str = "any writes that are only there";

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in view.presumed_members() {
        findings.extend(first_fault(view, member).or_else(|| not_on_volume(view, member)));
        findings.extend(
            member
                .dormant_breaks()
                .into_iter()
                .map(|found| super::dormant::finding(view, member, found)),
        );
    }
}

fn first_fault(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let broken = member.start_break();
    // A member that a fault keeps down is corrected first, because the repair would start it without its data.
    match view
        .data_elsewhere(member)
        .filter(|_| member.missing_mount().is_none())
    {
        Some(other) => Some(elsewhere(view, member, other)),
        None => Some(broken_link(view, member, broken?)),
    }
}

pub fn describe_break(found: &Break) -> String {
    format!("{}: {}", rule(found.fault).title, found.message)
}

/// Says what to correct and where, in at most two sentences.
pub fn repair_of_break(found: &Break) -> String {
    let remedy = rule(found.fault).remedy;
    match (&found.setting, found.fault) {
        (Some(setting), StartFault::DataNotMounted) => format!(
            "Mount {:?} while etcd is stopped. If that disk is no longer in use, remove {} instead.",
            setting.value,
            location(setting)
        ),
        (
            Some(
                setting @ Setting {
                    wanted: Some(wanted),
                    ..
                },
            ),
            _,
        ) => format!("Change {setting} to {wanted:?}, and then restart the kubelet."),
        (None, _) | (_, StartFault::RuntimeDown) => remedy.to_owned(),
        (Some(setting), _)
            if setting
                .place
                .as_ref()
                .is_some_and(|place| place.path == setting.value) =>
        {
            format!("{remedy} The error is at {}.", location(setting))
        }
        (Some(setting), _) => format!("{remedy} This concerns {setting}."),
    }
}

fn location(setting: &Setting) -> String {
    setting
        .place
        .as_ref()
        .map_or_else(|| "its entry".to_owned(), ToString::to_string)
}

fn broken_link(view: &ClusterView<'_>, member: &MemberView<'_>, found: &Break) -> Finding {
    let cause = match (&found.setting, found.fault, found.basis) {
        (Some(setting), StartFault::DataNotMounted | StartFault::DataHidden, _) => format!(
            "{} has a file system for its data directory",
            location(setting)
        ),
        (.., Basis::Current | Basis::Indirect) => {
            "etcd cannot be started until this is corrected".to_owned()
        }
        (.., Basis::LastAttempt) => "the last start failed before etcd ran".to_owned(),
    };
    let mut finding = rule(found.fault)
        .finding(member.subject(), cause)
        .with_rank(RANK)
        .with_evidence(&found.source, &found.message)
        .with_remedy(repair_of_break(found));
    if member.missing_mount().is_some() && !view.is_failing(member) {
        return runs_below_mount(view, member, found, finding);
    }
    for peer in &view.members {
        let mut settings = peer
            .start_chain()
            .into_iter()
            .flat_map(|chain| &chain.settings);
        let Some(own) = found
            .setting
            .as_ref()
            .filter(|own| settings.clone().all(|theirs| theirs.value != own.value))
        else {
            continue;
        };
        if let Some(theirs) = settings.find(|theirs| theirs.name == own.name) {
            finding = finding.with_member_evidence(
                "definition",
                peer,
                format!("{} {:?}", theirs.name, theirs.value),
            );
        }
    }
    let line =
        command_after(member, found).map(|line| view.commands().on_member(member.observed, &line));
    finding
        .with_script(view.effects(Effect::Cure, [member]), line)
        .with_command(view.commands().health_command())
}

/// The command that makes the correction take effect.
fn command_after(member: &MemberView<'_>, found: &Break) -> Option<String> {
    use StartFault::*;
    let value = found.setting.as_ref().map(|setting| setting.value.as_str());
    let is_in_fstab = found
        .setting
        .iter()
        .flat_map(|setting| &setting.place)
        .any(|place| place.path == "/etc/fstab");
    Some(match found.fault {
        DataNotMounted if is_in_fstab => join(["mount", value?]),
        DataNotMounted => join(["systemctl", "start", value?]),
        RuntimeDown => join(["systemctl", "restart", value?]),
        KubeletDown | KubeletConfig | KubeletSwap | KubeletFlag | KubeletCertificate
        | KubeletPodPath | PodRejected
            if member.server().is_none() =>
        {
            "systemctl restart kubelet".to_owned()
        }
        _ => reload(member)?,
    })
}

fn reload(member: &MemberView<'_>) -> Option<String> {
    (member.observed.process.as_ref()?.kind == ProcessKind::LocalProcess)
        .then(|| "systemctl daemon-reload".to_owned())
}

fn runs_below_mount(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    found: &Break,
    mut finding: Finding,
) -> Finding {
    finding.cause += ", but etcd runs on the disk below it";
    let stay = match found.fault {
        StartFault::DataHidden => {
            "If that disk is no longer in use, unmount it and remove its entry."
        }
        _ => "If that disk is no longer in use, remove its entry.",
    };

    offer_stop(
        view,
        member,
        finding,
        "To use the data on that disk, stop etcd, and then check again before you change a mount.",
        stay,
    )
}

/// Lets the operator choose between the data that a member serves and the data that it should have found.
fn offer_stop(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: Finding,
    go_back: &str,
    stay: &str,
) -> Finding {
    let is_misplaced = |peer: &&MemberView<'_>| {
        peer.missing_mount().is_some() || view.data_elsewhere(peer).is_some()
    };
    let (misplaced, in_place): (Vec<_>, Vec<_>) = view
        .voters()
        .filter(|peer| peer.answers_as_listed)
        .partition(is_misplaced);
    // A new history is left by all of its members together. Any other cluster must keep its quorum.
    let is_new_history = member.answers_as_listed
        && (in_place.is_empty()
            || (!view.data_is_equal() && misplaced.len() >= view.quorum.quorum));
    let is_next = view.quorum.tolerance > 0
        && misplaced
            .first()
            .is_none_or(|first| first.id() == member.id());
    if member.health.is_healthy() && !is_new_history && !is_next {
        let text = "Repair the other members before you stop this one or change its mounts.";
        return finding
            .needing(Need::Attention)
            .with_rank(rank::INDEPENDENT)
            .with_remedy(text);
    }
    let stopped = if is_new_history {
        misplaced
    } else {
        vec![member]
    };
    let stops = stopped.iter().filter_map(|peer| view.stop_command(peer));
    let mut go_back = Choice::new(go_back, stops.chain([view.commands().health_command()]));
    if is_new_history || !member.answers_as_listed {
        go_back = go_back.with_loss("the writes that were accepted without that data");
    }
    finding
        .with_severity(Severity::Critical)
        .needing(Need::DataChoice)
        .with_remedy("Choose which data to keep, because the writes cannot be merged.")
        .with_effects(view.effects(Effect::Stop, stopped))
        .with_choices([go_back, Choice::new(stay, []).with_loss(ONLY_THERE)])
}

fn elsewhere(view: &ClusterView<'_>, member: &MemberView<'_>, other: &OtherData) -> Finding {
    let (path, identity) = (&other.location(), &other.identity);
    let own = match member.start_chain().map(|chain| &chain.data_home) {
        Some(DataHome::Node(own)) => format!("{own:?}"),
        _ => "a directory that is not on a volume".to_owned(),
    };
    let state = if member.observed.answered() {
        "serves a new, shorter history from"
    } else {
        "is set to use"
    };
    let facts = format!(
        "member {} of cluster {}, raft index {}, {}, last written {}",
        identity.member,
        identity.cluster,
        other.commit_index,
        human_bytes(other.bytes.cast_signed()),
        other.modified.strftime("%Y-%m-%d %H:%M UTC")
    );
    let mut finding = ELSEWHERE
        .finding(
            member.subject(),
            format!("it {state} {own}, but {path:?} holds its earlier data"),
        )
        .with_evidence(format!("{path:?}"), facts);
    let mut peer_directories = Vec::new();
    for peer in view
        .members
        .iter()
        .filter(|peer| peer.label() != member.label())
    {
        if let Some(DataHome::Node(theirs)) = peer.start_chain().map(|chain| &chain.data_home) {
            let theirs = format!("{theirs:?}");
            if theirs != own {
                finding = finding.with_member_evidence("data directory", peer, &theirs);
            }
            peer_directories.push(theirs);
        }
    }
    let change = match other.correction.clone() {
        Some(mut setting) => {
            // The member is stopped first, which moves its manifest.
            if let Some(place) = setting.place.as_mut().filter(|place| {
                place.path == ACTIVE_MANIFEST && view.activity(member) != Activity::Stopped
            }) {
                STOPPED_MANIFEST.clone_into(&mut place.path);
            }
            format!(
                "change {setting} to {:?}",
                setting.wanted.as_deref().unwrap_or(path)
            )
        }
        None => way_back(other),
    };
    let member_directory = format!(
        "{}/{}",
        other.path,
        other.renamed_to.as_deref().unwrap_or("member")
    );
    let retired = format!("{member_directory}.outdated");
    let mut retire = match other.renamed_to {
        Some(_) => format!("If that data is outdated, rename it to {retired:?}."),
        None => format!("If that data is outdated, rename `member` in {path:?}."),
    };
    if not_on_volume(view, member).is_some() {
        retire.insert_str(
            0,
            "Save a snapshot, because the new data is deleted with its container. ",
        );
    }
    if !view.is_failing(member) {
        return offer_stop(
            view,
            member,
            finding,
            &format!("Stop etcd, and then {change} on {}.", member.label()),
            &retire,
        );
    }
    let health = view.commands().health_command();
    let reload =
        reload(member).map(|line| Command::from(view.commands().on_member(member.observed, &line)));
    let rename = join(["mv", "-nT", &member_directory, &retired]);
    let rename = Command::from(view.commands().on_member(member.observed, &rename));
    let go_back = Choice::new(
        format!("Open an editor on its node, and {change}. Then run these commands."),
        reload.into_iter().chain([health.clone()]),
    );
    let peers_use = |directory: &str| {
        !peer_directories.is_empty() && peer_directories.iter().all(|it| it == directory)
    };
    let advice = if peers_use(&own) {
        format!(
            "Take choice B, unless you moved this member to {path:?} on purpose. The other members use {own} too."
        )
    } else if peers_use(&format!("{path:?}")) {
        format!(
            "Take choice A, unless you moved this member to {own} on purpose. The other members use {path:?} too."
        )
    } else {
        format!(
            "Take choice A if its data directory was changed by mistake, or B if {path:?} is only an old copy."
        )
    };
    finding.with_remedy(advice).with_choices([
        go_back.with_loss("nothing, unless that is an old copy and no peer has the later writes"),
        Choice::new(retire, [rename, health]).with_loss(ONLY_THERE),
    ])
}

/// Says how to make a member use `other`, if no single setting does that.
fn way_back(other: &OtherData) -> String {
    let path = other.location();
    let data = match other.renamed_to {
        Some(_) => format!(
            "rename any `member` in its data directory to `member.outdated`, and put {path:?} in its place"
        ),
        None => format!("make its definition use {path:?}"),
    };
    match &other.wal_dir {
        Some(log) => format!("{data}, with wal-dir {log:?}"),
        None => data,
    }
}

fn not_on_volume(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let process = member
        .observed
        .process
        .as_ref()
        .filter(|it| it.setup.start_chain.data_home == DataHome::Container)?;
    let finding = NOT_ON_VOLUME
        .finding(member.subject(), "its data is deleted with its container")
        .with_evidence(
            member.place_of("data-dir"),
            format!("no mount holds {:?}", process.config.data_dir()),
        )
        .with_command(view.commands().snapshot_command());
    // Docker keeps the container when it restarts it.
    Some(if process.is_kubelet_managed() {
        finding
    } else {
        finding.with_severity(Severity::Info)
    })
}

impl ClusterView<'_> {
    /// Whether the member is stopped or keeps exiting, so that it serves no data.
    pub(crate) fn is_failing(&self, member: &MemberView<'_>) -> bool {
        !member.observed.answered() && (member.is_down() || self.is_crash_looping(member))
    }

    /// Refuses any operation that needs to start this member. Evidence that may be outdated can be overridden.
    pub fn start_chain_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        // A member that still runs would not come back.
        let found = member
            .start_break()
            .or(member.start_chain()?.breaks.first())?;
        let id = match found.basis {
            Basis::Current | Basis::Indirect => RefusalId::CannotStart,
            Basis::LastAttempt => RefusalId::WouldFail,
        };
        let sentence = format!(
            "{} cannot be started, because {}",
            member.label(),
            describe_break(found)
        );
        let mut refusal =
            Refusal::from_remedy(id, sentence, broken_link(self, member, found).remedy);
        if found.basis == Basis::Indirect {
            refusal.override_flag = RefusalId::WouldFail.override_flag().map(str::to_owned);
        }
        Some(self.with_repair_precaution(member, refusal))
    }

    /// Refuses a recovery that would not read the member's real data.
    pub(crate) fn data_elsewhere_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        // A recovery finds a renamed directory itself, and offers it as a source.
        let other = self
            .data_elsewhere(member)
            .filter(|other| other.renamed_to.is_none())?;
        let finding = elsewhere(self, member, other);
        let sentence = format!(
            "the data of {} would be left out: {}",
            member.label(),
            finding.cause
        );
        Some(self.with_repair_precaution(
            member,
            Refusal::from_remedy(RefusalId::CannotStart, sentence, finding.remedy),
        ))
    }
}
