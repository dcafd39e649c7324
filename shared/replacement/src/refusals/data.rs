// SPDX-License-Identifier: Apache-2.0

//! The survivors' data.

use diagnosis::model::{AlarmKind, RefusalId};

use super::{Check, Refusal};
use crate::hashes::{self, Agreement};
use crate::options::Options;
use crate::state::ReplacementState;

pub(super) const CHECKS: &[Check] = &[unequal, not_compared, nospace, corrupt];

fn unequal(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    match hashes::agreement(state) {
        Agreement::NoMajority { groups } => Some(
            Refusal::new(
                RefusalId::HashUnequal,
                format!("the members' data differs (HashKV): {groups}"),
                "decide with `kubectl etcd-health db` on a snapshot of each which one to trust",
            )
            .with(state.survivors().iter().flat_map(|peer| {
                let file = format!("etcd-{}.db", peer.listed.id);
                let commands = state.commands();
                commands.snapshot(Some(peer.listed.id), file.as_ref())
            })),
        ),
        Agreement::Minority { member, groups } if state.entry().is_none_or(|e| e.id != member) => {
            Some(Refusal::new(
                RefusalId::HashUnequal,
                format!(
                    "the data of survivor {member} differs from the majority's (HashKV): {groups}"
                ),
                format!("replace {member} first: it is the one that is wrong"),
            ))
        }
        _ => None,
    }
}

fn not_compared(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let why = hashes::not_compared(state)?;
    Some(
        Refusal::new(
            RefusalId::HashUnknown,
            format!("it is not known whether the survivors hold the same data: {why}"),
            "try again in a moment; a large database takes longer than `--command-timeout` allows",
        )
        .with([options.health_command()]),
    )
}

fn nospace(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    // Of one that is gone, the target's own say, the verification disarms it.
    let others = state.others();
    let survivors = state.survivors();
    let raised = survivors
        .iter()
        .filter_map(|peer| peer.seen.alarms.value())
        .flatten()
        .find(|alarm| {
            alarm.kind == AlarmKind::NoSpace
                && others.iter().any(|peer| peer.listed.id == alarm.member_id)
        })?;
    let revision = state
        .most_advanced()
        .and_then(|peer| Some(peer.seen.status.value()?.header.revision));
    let revision = revision.map_or_else(|| "REVISION".to_owned(), |r| r.to_string());
    Some(
        Refusal::new(
            RefusalId::Nospace,
            format!("survivor {} has raised a NOSPACE alarm", raised.member_id),
            "compact, defragment and disarm first",
        )
        .with(
            [&format!("compact {revision}"), "defrag", "alarm disarm"]
                .map(|words| state.commands().etcdctl(Some(raised.member_id), words)),
        ),
    )
}

fn corrupt(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let others = state.others();
    let survivors = state.survivors();
    let raised = survivors
        .iter()
        .filter_map(|peer| peer.seen.alarms.value())
        .flatten()
        .find(|alarm| {
            alarm.kind == AlarmKind::Corrupt
                && others.iter().any(|peer| peer.listed.id == alarm.member_id)
        })?;
    let name = others
        .iter()
        .find(|peer| peer.listed.id == raised.member_id)
        .map_or_else(|| raised.member_id.to_string(), |peer| peer.listed.label());
    Some(
        Refusal::new(
            RefusalId::CorruptSurvivor,
            format!("member \"{name}\" is marked CORRUPT, and it is not the target"),
            "replace that one first",
        )
        .with([options.command(&format!("node {name}"))]),
    )
}
