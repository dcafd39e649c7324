// SPDX-License-Identifier: Apache-2.0

//! Helm keeps each version of a release in a Secret, and upgrades only a release that is `deployed`.

use kube_objects::Object;

use crate::fields::{ANNOTATIONS, LABELS, entry};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    pub namespace: String,
    pub name: String,
}

/// The release that has installed this object.
pub fn release_of(object: &Object) -> Option<Release> {
    Some(Release {
        namespace: entry(object, ANNOTATIONS, "meta.helm.sh/release-namespace")?.to_owned(),
        name: entry(object, ANNOTATIONS, "meta.helm.sh/release-name")?.to_owned(),
    })
}

/// Why Helm will not upgrade a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// None of the Secrets has a version of it.
    Unrecorded,
    /// `helm uninstall --keep-history` has marked this version.
    Uninstalled(u32),
}

/// `secrets` are those of the release's namespace.
pub fn obstacle<'o>(
    release: &Release,
    secrets: impl Iterator<Item = &'o Object>,
) -> Option<Obstacle> {
    let versions = secrets.filter_map(|secret| {
        let label = |name| entry(secret, LABELS, name);
        let is_its = label("owner") == Some("helm") && label("name") == Some(&release.name);
        is_its.then_some((label("version")?.parse().ok()?, label("status")?))
    });
    match versions.max() {
        None => Some(Obstacle::Unrecorded),
        Some((version, "uninstalled" | "uninstalling")) => Some(Obstacle::Uninstalled(version)),
        Some(_) => None,
    }
}
