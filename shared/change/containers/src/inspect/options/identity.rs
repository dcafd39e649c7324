// SPDX-License-Identifier: Apache-2.0

//! The options for the name, platform, host name, labels and restart policy.

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{int, is_true, pairs, text};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "Config.Hostname",
        "Config.Domainname",
        "HostConfig.AutoRemove",
        "HostConfig.RestartPolicy",
        "Config.Labels",
        "HostConfig.Annotations",
        "HostConfig.ContainerIDFile",
    ],
    emit,
};

/// Adds the options that identify the container and say what happens when it exits.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    if !view.request.name.is_empty() {
        spec.add_option("--name", &view.request.name, "Name");
    }
    if let Some(platform) = &view.request.platform {
        spec.add_option("--platform", platform, "ImageManifestDescriptor.platform");
    }
    view.add_if_set("--hostname", "Config.Hostname", spec);
    view.add_if_set("--domainname", "Config.Domainname", spec);
    if is_true(view.host_config("AutoRemove")) {
        spec.add_switch("--rm", "HostConfig.AutoRemove");
    }
    let field = "HostConfig.RestartPolicy";
    let policy = view.host_config("RestartPolicy");
    let name = text(&policy["Name"]);
    let count = int(&policy["MaximumRetryCount"]);
    match (name, count) {
        ("" | "no", _) => {}
        ("on-failure", count) if count != 0 => {
            spec.add_option("--restart", format!("on-failure:{count}"), field);
        }
        (name, _) => spec.add_option("--restart", name, field),
    }
    for (key, value) in pairs(view.config("Labels")) {
        add_key_value_option("--label", "Config.Labels", key, text(value), spec);
    }
    for (key, value) in pairs(view.host_config("Annotations")) {
        let field = "HostConfig.Annotations";
        add_key_value_option("--annotation", field, key, text(value), spec);
    }
    if view.is_set("HostConfig.ContainerIDFile") {
        let why = "--cidfile is omitted, because docker fails if the file exists";
        spec.add_harmless_loss("HostConfig.ContainerIDFile", why);
    }
}

/// Adds an option that the docker CLI splits at the first `=`.
pub(super) fn add_key_value_option(
    option: &'static str,
    field: &str,
    key: &str,
    value: &str,
    spec: &mut RunSpec,
) {
    // The docker CLI rejects such keys, but another API client may have set them.
    let is_label_with_space = option == "--label" && key.contains(char::is_whitespace);
    if key.is_empty() || key.contains('=') || is_label_with_space {
        spec.add_loss(field, format!("no option can set the name {key:?}"));
        return;
    }
    spec.add_option(option, format!("{key}={value}"), field);
}
