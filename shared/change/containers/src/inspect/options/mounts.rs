// SPDX-License-Identifier: Apache-2.0

//! The options for volumes, bind mounts and tmpfs.

use super::mount_csv;
use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{list, pairs, text, texts};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "HostConfig.Binds",
        "Config.Volumes",
        "HostConfig.VolumeDriver",
        "HostConfig.Mounts",
        "HostConfig.Tmpfs",
        "HostConfig.VolumesFrom",
    ],
    emit,
};

/// Adds an option for each mount, or records a loss if docker would misread its path.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    for bind in texts(view.host_config("Binds")) {
        if !bind.contains(':') {
            // Only other API clients put a bare path in `Binds`. The docker CLI uses `Volumes`.
            let why = format!("{bind} has no source, so it is printed as an anonymous volume");
            spec.add_harmless_loss("HostConfig.Binds", why);
        }
        spec.add_option("--volume", bind, "HostConfig.Binds");
    }
    for (path, _) in pairs(view.config("Volumes")) {
        if path.contains(':') {
            let why = format!("the path {path:?} has a colon, which docker treats as a separator");
            spec.add_loss("Config.Volumes", why);
        } else {
            spec.add_option("--volume", path, "Config.Volumes");
        }
    }
    view.add_if_set("--volume-driver", "HostConfig.VolumeDriver", spec);
    // API 1.44 is Docker 25. Inspect data from a file has no API version, so a current Docker is assumed.
    let has_bind_recursive = view.facts.api.is_none() || view.facts.supports_api(1, 44);
    for mount in list(view.host_config("Mounts")) {
        mount_csv::emit(mount, has_bind_recursive, spec);
    }
    for (path, options) in pairs(view.host_config("Tmpfs")) {
        if path.contains(':') {
            let why = format!("the path {path:?} has a colon, which docker treats as a separator");
            spec.add_loss("HostConfig.Tmpfs", why);
            continue;
        }
        let value = match text(options) {
            "" => path.to_owned(),
            options => format!("{path}:{options}"),
        };
        spec.add_option("--tmpfs", value, "HostConfig.Tmpfs");
    }
    for from in texts(view.host_config("VolumesFrom")) {
        spec.add_option("--volumes-from", from, "HostConfig.VolumesFrom");
    }
}
