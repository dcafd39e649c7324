// SPDX-License-Identifier: Apache-2.0

//! Applies `--set-env` and `--unset-env`. Variables inherited from the image stay inherited.

use serde_json::json;

use super::changed::AppliedChange;
use crate::inspect::merge::{env_name, has_variable, requested_env, strings};
use crate::inspect::{InspectError, InspectSource};

pub(super) fn container_env(source: &InspectSource) -> Vec<String> {
    strings(&source.container["Config"]["Env"]).unwrap_or_default()
}

pub(super) fn image_env(source: &InspectSource) -> Vec<String> {
    strings(&source.image_config()["Env"]).unwrap_or_default()
}

/// The container's entry for a variable.
pub(super) fn get(source: &InspectSource, name: &str) -> Option<String> {
    container_env(source)
        .into_iter()
        .find(|entry| env_name(entry) == name)
}

/// Stores the user's variables followed by the inherited ones, as the engine does.
fn store(source: &mut InspectSource, user_env: Vec<String>) {
    let mut env = user_env;
    for entry in image_env(source) {
        if !has_variable(&env, env_name(&entry)) {
            env.push(entry);
        }
    }
    if let Some(config) = source.config_mut() {
        config.insert("Env".to_owned(), json!(env));
    }
}

pub(super) fn set(source: &mut InspectSource, name: &str, value: &str) -> AppliedChange {
    let from = get(source, name);
    let to = format!("{name}={value}");
    let mut user_env = requested_env(&container_env(source), &image_env(source));
    // Remove duplicates, because programs differ in which one they use.
    let index = user_env.iter().position(|entry| env_name(entry) == name);
    user_env.retain(|entry| env_name(entry) != name);
    user_env.insert(index.unwrap_or(user_env.len()), to.clone());
    store(source, user_env);
    AppliedChange::new("Config.Env", from, Some(to))
}

/// Removes a variable, even one from the image. Fails if the container does not have it.
pub(super) fn unset(source: &mut InspectSource, name: &str) -> Result<AppliedChange, InspectError> {
    let Some(from) = get(source, name) else {
        return Err(InspectError::NoMatch {
            why: format!("the container has no variable {name}"),
            hint: Some(
                "list its variables with `docker inspect --format '{{.Config.Env}}' CONTAINER`"
                    .to_owned(),
            ),
        });
    };
    let mut user_env = requested_env(&container_env(source), &image_env(source));
    user_env.retain(|entry| env_name(entry) != name);
    // In Docker, a name without a value unsets a variable of the image.
    let inherited = has_variable(&image_env(source), name);
    if inherited {
        user_env.push(name.to_owned());
    }
    store(source, user_env);
    let to = inherited.then(|| name.to_owned());
    Ok(AppliedChange::new("Config.Env", Some(from), to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_variables_stay_inherited() -> Result<(), InspectError> {
        let mut source = InspectSource {
            container: json!({"Config": {"Env": ["A=1", "PATH=/bin", "B=2"]}}),
            image: Some(json!({"Config": {"Env": ["PATH=/bin", "B=2"]}})),
            ..InspectSource::default()
        };
        set(&mut source, "B", "3");
        assert_eq!(container_env(&source), ["A=1", "B=3", "PATH=/bin"]);
        unset(&mut source, "A")?;
        unset(&mut source, "B")?;
        assert_eq!(container_env(&source), ["B", "PATH=/bin"]);
        assert!(unset(&mut source, "C").is_err());
        source.container = json!({"Config": {"Env": ["D=1", "E=1", "D=2", "PATH=/bin", "B=2"]}});
        set(&mut source, "D", "3");
        assert_eq!(container_env(&source), ["D=3", "E=1", "PATH=/bin", "B=2"]);
        Ok(())
    }
}
