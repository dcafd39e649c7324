// SPDX-License-Identifier: Apache-2.0

//! Helm keeps each version of a release in a Secret, and upgrades only a release that is `deployed`.

use kube_objects::Object;
use kube_objects::object::Field;

use crate::fields::{ANNOTATIONS, LABELS, METADATA, entry};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    pub namespace: String,
    pub name: String,
}

/// The release that has installed this object, or that it records.
pub fn release_of(object: &Object) -> Option<Release> {
    let (namespace, name) = match status_of(object) {
        Some(_) => (
            object.at(&[METADATA, Field("namespace", 3)]).text(),
            entry(object, LABELS, "name")?,
        ),
        None => (
            entry(object, ANNOTATIONS, "meta.helm.sh/release-namespace")?,
            entry(object, ANNOTATIONS, "meta.helm.sh/release-name")?,
        ),
    };
    Some(Release {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })
}

/// Whether `helm uninstall` leaves it.
pub fn is_kept(object: &Object) -> bool {
    entry(object, ANNOTATIONS, "helm.sh/resource-policy") == Some("keep")
}

/// `None` unless it records a version of a release.
pub fn status_of(object: &Object) -> Option<&str> {
    entry(object, LABELS, "status").filter(|_| entry(object, LABELS, "owner") == Some("helm"))
}

/// Why Helm will not upgrade a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// None of the Secrets has a version of it.
    Unrecorded,
    /// `helm uninstall --keep-history` has marked this version.
    Uninstalled(u32),
    /// It was installed again, and the records of two installations must not meet.
    Reinstalled,
}

/// `secrets` are those of the release's namespace.
pub fn obstacle<'o>(
    release: &Release,
    secrets: impl Iterator<Item = &'o Object>,
) -> Option<Obstacle> {
    let versions = secrets.filter_map(|secret| {
        let label = |name| entry(secret, LABELS, name);
        let status = status_of(secret).filter(|_| label("name") == Some(&release.name))?;
        Some((label("version")?.parse().ok()?, status))
    });
    match versions.max() {
        None => Some(Obstacle::Unrecorded),
        Some((version, "uninstalled" | "uninstalling")) => Some(Obstacle::Uninstalled(version)),
        Some(_) => None,
    }
}
