// SPDX-License-Identifier: Apache-2.0
//! Generates all options of `docker run`. A family is a group of related options, and a loss is a
//! setting that no option can express.

use super::view::{OptionFamily, RequestView};
use super::{
    devices, health, identity, logging, mounts, network, process, resources, run_only, security,
    stdio,
};
use crate::inspect::json::is_empty;
use crate::inspect::spec::RunSpec;
use crate::inspect::{CreateRequest, EngineFacts, mask_field};

/// All families in the order in which their options are printed.
const FAMILIES: &[OptionFamily] = &[
    identity::FAMILY,
    stdio::FAMILY,
    process::FAMILY,
    resources::FAMILY,
    devices::FAMILY,
    security::FAMILY,
    mounts::FAMILY,
    network::FAMILY,
    logging::FAMILY,
    health::FAMILY,
    run_only::FAMILY,
];

/// Fields without an option or an effect: they describe the image or the client's terminal.
const IGNORED_FIELDS: &[&str] = &["Config.OnBuild", "HostConfig.ConsoleSize"];

/// Adds the options of all families, and a loss for each non-empty field that none of them handles.
pub(in crate::inspect) fn emit(request: &CreateRequest, facts: &EngineFacts, spec: &mut RunSpec) {
    let view = RequestView { request, facts };
    for family in FAMILIES {
        (family.emit)(&view, spec);
    }
    for (name, value) in unknown_fields(request) {
        if !run_only::has_option(&name, facts) {
            spec.add_loss(&name, format!("no option sets it to {value}"));
        }
    }
}

/// Returns the non-empty fields that no family handles, with their values formatted for a message.
pub(in crate::inspect) fn unknown_fields(request: &CreateRequest) -> Vec<(String, String)> {
    let mut unknown = Vec::new();
    for (section, map) in [
        ("Config", &request.config),
        ("HostConfig", &request.host_config),
    ] {
        for (key, value) in map {
            let name = format!("{section}.{key}");
            let handles = |family: &OptionFamily| family.fields.contains(&name.as_str());
            let known = FAMILIES.iter().any(handles) || IGNORED_FIELDS.contains(&name.as_str());
            if !known && !is_empty(value) {
                // An unknown field may hold a secret.
                let mut value = mask_field(&name, value).to_string();
                if let Some((end, _)) = value.char_indices().nth(60) {
                    value.replace_range(end.., "…");
                }
                unknown.push((name, value));
            }
        }
    }
    unknown
}
