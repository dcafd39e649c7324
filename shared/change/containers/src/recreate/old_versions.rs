// SPDX-License-Identifier: Apache-2.0
//! Finds the old versions of a container: the stopped `NAME-before-TIME` containers that earlier
//! re-creations kept.

use base::error::ShownError;
use docker_client::{Engine, if_exists};
use serde_json::Value;

use super::names::parse_final_old_name;
use super::recover::ran_since;

/// Returns the names of the old versions of `containers` that are safe to remove.
/// Skips one that ran after it was replaced, and fails if one is a container's last copy.
pub async fn removable_old_versions(
    engine: &Engine,
    containers: &[String],
    warn: &dyn Fn(&str),
) -> Result<Vec<String>, ShownError> {
    let list = engine.all_containers().await?;
    let mut candidates: Vec<(String, String)> = Vec::new();
    for (name, original, replaced_at) in list.iter().filter_map(parse_old_version) {
        if !containers.contains(&original) {
            continue;
        }
        if ran_since(&engine.inspect_container(&name).await?, &replaced_at) {
            warn(&format!(
                "\"{name}\" was started again after it was replaced, so it is kept; remove it \
                 with `docker rm {name}`"
            ));
        } else {
            candidates.push((name, original));
        }
    }
    candidates.sort();
    for (name, original) in &candidates {
        // An old version must stay if it is the only remaining record of a container's settings.
        if if_exists(engine.inspect_named(original).await)?.is_none() {
            let why =
                format!("there is no container \"{original}\", and \"{name}\" is its last copy");
            return Err(ShownError::refused(why).with_hint(format!(
                "restore it with `docker rename {name} {original}`, or remove it with `docker rm {name}`"
            )));
        }
    }
    Ok(candidates.into_iter().map(|(name, _)| name).collect())
}

/// Returns the current name, original name and timestamp of a stopped container that a re-creation kept.
/// Skips aliases from links, which contain a slash and can appear anywhere among the names.
fn parse_old_version(container: &Value) -> Option<(String, String, String)> {
    let state = container.get("State").and_then(Value::as_str);
    if matches!(state, Some("running" | "paused" | "restarting")) {
        return None;
    }
    let names = container.get("Names")?.as_array()?;
    names.iter().filter_map(Value::as_str).find_map(|name| {
        let name = name.trim_start_matches('/');
        let (original, time) = parse_final_old_name(name).filter(|_| !name.contains('/'))?;
        Some((name.to_owned(), original, time))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stopped_old_version_is_found_by_name_but_not_by_link_alias() {
        let old_name = "/web-before-20261122T100000Z";
        let parse = |names, state| parse_old_version(&json!({ "Names": names, "State": state }));
        let expected =
            ["web-before-20261122T100000Z", "web", "20261122T100000Z"].map(str::to_owned);
        let expected = Some(expected.into());
        assert_eq!(parse(json!(["/app/db", old_name]), "exited"), expected);
        for state in ["running", "paused", "restarting"] {
            assert_eq!(parse(json!([old_name]), state), None);
        }
        assert_eq!(
            parse(json!(["/app/web-before-20261122T100000Z"]), "exited"),
            None
        );
    }
}
