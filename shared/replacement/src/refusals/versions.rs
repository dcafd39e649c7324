// SPDX-License-Identifier: Apache-2.0

//! Versions that do not go together.

use diagnosis::model::{RefusalId, Version};

use super::{Check, Refusal};
use crate::options::Options;
use crate::state::{ProcessState, ReplacementState};

pub(super) const CHECKS: &[Check] = &[
    unknown,
    three_five_zero,
    skew,
    too_old,
    too_new,
    image_unknown,
];

fn unknown(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    (!state.survivors().is_empty() && state.cluster_version().is_none()).then(|| {
        Refusal::new(
            RefusalId::VersionUnknown,
            "none of the healthy members tells its version",
            "check that Maintenance.Status is allowed for the user in use",
        )
    })
}

fn three_five_zero(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let survivors = state.survivors();
    let bad = survivors
        .iter()
        .find(|peer| peer.seen.version() == Some(Version::new(3, 5, 0)))?;
    Some(Refusal::new(
        RefusalId::Etcd350,
        format!("member \"{}\" runs etcd 3.5.0", bad.listed.label()),
        "upgrade the healthy members to the newest 3.5 first, one after the other",
    ))
}

fn skew(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let versions: Vec<Version> = state
        .survivors()
        .iter()
        .filter_map(|peer| peer.seen.version())
        .collect();
    let (low, high) = (versions.iter().min()?, versions.iter().max()?);
    let apart = low.major != high.major || high.minor - low.minor > 1;
    apart.then(|| {
        Refusal::new(
            RefusalId::VersionSkew,
            format!("the survivors run etcd {low} and {high}"),
            "finish the upgrade first, one minor version at a time",
        )
    })
}

fn too_old(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let (image, cluster) = (state.node.etcd_version?, state.cluster_version()?);
    (image.minor_pair() < cluster.minor_pair()).then(|| {
        Refusal::new(
            RefusalId::ImageTooOld,
            format!(
                "the image of {} has etcd {image}, the cluster runs {cluster}",
                state.node.place
            ),
            format!(
                "give it an image of the cluster's version first: `{}`",
                state.node.words.change_image
            ),
        )
    })
}

fn too_new(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let (image, cluster) = (state.node.etcd_version?, state.cluster_version()?);
    let apart = image.major != cluster.major || image.minor > cluster.minor + 1;
    (image.minor_pair() > cluster.minor_pair() && apart).then(|| {
        Refusal::new(
            RefusalId::ImageTooNew,
            format!(
                "the image of {} has etcd {image}, the cluster runs {cluster}",
                state.node.place
            ),
            format!(
                "upgrade the cluster first, or give it an image of the cluster's version: `{}`",
                state.node.words.change_image
            ),
        )
    })
}

fn image_unknown(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    if state.earlier.is_some() {
        // It was known when this replacement began, and the pod that told it may be gone since.
        return None;
    }
    (state.process_state() != ProcessState::Absent && state.node.etcd_version.is_none()).then(|| {
        Refusal::new(RefusalId::ImageVersionUnknown,
            format!("`etcd --version` of the image of {} could not be read", state.node.place),
            "see the reason in the plan; where you know that the version fits, say so with the flag",
        )
    })
}
