// SPDX-License-Identifier: Apache-2.0

//! The options for settings that the Compose output lacks: the umask, and those that only Podman has.

use serde_json::Value;

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::is_empty;
use crate::inspect::spec::RunSpec;

/// Only saved output of `podman inspect` has these fields, and it is printed as a `podman` command.
const PODMAN_OPTIONS: [(&str, &str); 9] = [
    ("Config.HealthLogDestination", "--health-log-destination"),
    ("Config.HealthcheckMaxLogCount", "--health-max-log-count"),
    ("Config.HealthcheckMaxLogSize", "--health-max-log-size"),
    ("Config.HealthcheckOnFailureAction", "--health-on-failure"),
    ("Config.Timeout", "--timeout"),
    ("Config.Timezone", "--tz"),
    ("Config.Umask", "--umask"),
    ("Config.sdNotifyMode", "--sdnotify"),
    ("HostConfig.Cgroups", "--cgroups"),
];
const UMASK: &str = "HostConfig.Umask";

pub(super) const FAMILY: OptionFamily = OptionFamily { fields: &[], emit };

pub(super) fn has_option(field: &str, facts: &crate::inspect::EngineFacts) -> bool {
    field == UMASK || facts.is_saved_podman() && PODMAN_OPTIONS.iter().any(|it| it.0 == field)
}

fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    // Zero is not the default.
    if let Some(mask) = view.field(UMASK).as_u64() {
        spec.add_option("--umask", format!("{mask:04o}"), UMASK);
    }
    for (field, option) in PODMAN_OPTIONS {
        match view.field(field) {
            value if is_empty(value) || !view.facts.is_saved_podman() => {}
            Value::String(text) => spec.add_option(option, text, field),
            number => spec.add_option(option, number.to_string(), field),
        }
    }
}
