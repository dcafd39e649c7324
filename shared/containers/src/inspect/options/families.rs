// SPDX-License-Identifier: Apache-2.0

use serde_json::Value;

use super::view::{Family, View};
use super::{
    devices, health, identity, logging, mounts, network, process, resources, security, stdio,
};
use crate::inspect::json::is_empty;
use crate::inspect::spec::RunSpec;
use crate::inspect::{EngineFacts, Request, mask_field};

/// All families in the order in which their options are printed.
const FAMILIES: &[Family] = &[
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
];

/// Fields that no option sets and that change nothing: the image's own, or the client's terminal.
const SILENT: &[&str] = &["Config.OnBuild", "HostConfig.ConsoleSize"];

/// Every field that some option prints.
fn option_fields() -> impl Iterator<Item = &'static str> {
    FAMILIES
        .iter()
        .flat_map(|family| family.fields.iter().copied())
}

/// Adds the options of all families, and a loss for each field that says something none prints.
pub(in crate::inspect) fn emit(request: &Request, facts: &EngineFacts, spec: &mut RunSpec) {
    let view = View { request, facts };
    for family in FAMILIES {
        (family.emit)(&view, spec);
    }
    for (name, value) in unknown_fields(request) {
        spec.loss(&name, format!("no option sets it to {value}"));
    }
}

/// The fields that say something and that no family reads, each with its value for a message.
pub(in crate::inspect) fn unknown_fields(request: &Request) -> Vec<(String, String)> {
    let mut unknown = Vec::new();
    for (section, map) in [
        ("Config", &request.config),
        ("HostConfig", &request.host_config),
    ] {
        for (key, value) in map {
            let name = format!("{section}.{key}");
            let known = option_fields()
                .chain(SILENT.iter().copied())
                .any(|field| field == name);
            if !known && !is_empty(value) {
                // It ends in a message: nobody knows yet what stands there.
                let value = shown(&mask_field(&name, value));
                unknown.push((name, value));
            }
        }
    }
    unknown
}

/// A value in a message, cut where it is long.
fn shown(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}
