// SPDX-License-Identifier: Apache-2.0
//! Parses the changes that the user requested, and applies them to a container's settings.

use serde_json::json;

use super::changed::AppliedChange;
use super::{arguments, environment};
use crate::inspect::json::insert_nested;
use crate::inspect::{CreateRequest, InspectError, InspectSource};

/// The changes from `--set-arg` and the related flags. Each pair is a name and a value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    pub set_args: Vec<(String, String)>,
    pub unset_args: Vec<String>,
    pub set_env: Vec<(String, String)>,
    pub unset_env: Vec<String>,
    pub set_labels: Vec<(String, String)>,
    pub image: Option<String>,
    pub name: Option<String>,
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Splits `NAME=VALUE`.
pub fn parse_pair(text: &str) -> Result<(String, String), InspectError> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(InspectError::BadChange {
            value: text.to_owned(),
            form: "of the form NAME=VALUE",
        }),
    }
}

/// Validates a container name (moby `daemon/names`), so that an invalid one fails before any
/// container is stopped.
pub fn parse_name(text: &str) -> Result<String, InspectError> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let has_valid_start = text.starts_with(|c: char| c.is_ascii_alphanumeric());
    if has_valid_start && text.len() > 1 && text.chars().all(is_valid) {
        return Ok(text.to_owned());
    }
    Err(InspectError::BadChange {
        value: text.to_owned(),
        form: "a valid container name: use two or more of a-z, A-Z, 0-9, _ . -, starting with a letter \
         or digit",
    })
}

/// Changes the arguments, environment and labels in the inspect data, and returns the changes.
/// Fails if an argument or variable does not exist, and cannot be added.
pub fn change_source(
    source: &mut InspectSource,
    changes: &Changes,
) -> Result<Vec<AppliedChange>, InspectError> {
    let mut changed = Vec::new();
    for (name, value) in &changes.set_args {
        changed.extend(arguments::set(source, name, value)?);
    }
    for name in &changes.unset_args {
        changed.extend(arguments::unset(source, name)?);
    }
    for (name, value) in &changes.set_env {
        changed.push(environment::set(source, name, value));
    }
    for name in &changes.unset_env {
        changed.push(environment::unset(source, name)?);
    }
    for (name, value) in &changes.set_labels {
        let old = source.container["Config"]["Labels"][name].as_str();
        let from = old.map(|old| format!("{name}={old}"));
        if let Some(config) = source.config_mut() {
            insert_nested(config, "Labels", name, json!(value));
        }
        let to = format!("{name}={value}");
        changed.push(AppliedChange::new("Config.Labels", from, Some(to)));
    }
    Ok(changed)
}

/// Changes the request's image and name. Inherited settings then come from the new image.
pub fn change_request(request: &mut CreateRequest, changes: &Changes) -> Vec<AppliedChange> {
    let mut changed = Vec::new();
    for (field, slot, wanted) in [
        ("Config.Image", &mut request.image, &changes.image),
        ("Name", &mut request.name, &changes.name),
    ] {
        if let Some(wanted) = wanted
            && wanted != slot
        {
            let from = std::mem::replace(slot, wanted.clone());
            changed.push(AppliedChange::new(field, Some(from), Some(wanted.clone())));
        }
    }
    changed
}
