// SPDX-License-Identifier: Apache-2.0

//! Applies `--set-env` and `--unset-env`. Variables inherited from the image stay inherited.

use serde_json::{Value, json};

use super::changed::Changed;
use crate::inspect::json::at;
use crate::inspect::merge::{requested_env, strings};
use crate::inspect::{InspectError, Source};

pub(super) fn key(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(key, _)| key)
}

pub(super) fn container_env(source: &Source) -> Vec<String> {
    strings(at(at(&source.container, "Config"), "Env")).unwrap_or_default()
}

pub(super) fn image_env(source: &Source) -> Vec<String> {
    let image = source.image.as_ref();
    image
        .and_then(|image| strings(at(at(image, "Config"), "Env")))
        .unwrap_or_default()
}

/// The container's entry for a variable.
pub(super) fn get(source: &Source, name: &str) -> Option<String> {
    container_env(source)
        .into_iter()
        .find(|entry| key(entry) == name)
}

/// Stores the user's variables followed by the inherited ones, as the engine does.
fn store(source: &mut Source, user_env: Vec<String>) {
    let mut env = user_env;
    for entry in image_env(source) {
        if !env.iter().any(|existing| key(existing) == key(&entry)) {
            env.push(entry);
        }
    }
    if let Some(config) = source
        .container
        .get_mut("Config")
        .and_then(Value::as_object_mut)
    {
        config.insert("Env".to_owned(), json!(env));
    }
}

pub(super) fn set(source: &mut Source, name: &str, value: &str) -> Changed {
    let from = get(source, name);
    let to = format!("{name}={value}");
    let (mut user_env, _) = requested_env(&container_env(source), &image_env(source));
    // Remove duplicates, because programs differ in which one they use.
    let index = user_env.iter().position(|entry| key(entry) == name);
    user_env.retain(|entry| key(entry) != name);
    user_env.insert(index.unwrap_or(user_env.len()), to.clone());
    store(source, user_env);
    Changed {
        field: "Config.Env".to_owned(),
        from,
        to: Some(to),
    }
}

pub(super) fn unset(source: &mut Source, name: &str) -> Result<Changed, InspectError> {
    let Some(from) = get(source, name) else {
        return Err(InspectError::NoMatch {
            why: format!("the container has no variable {name}"),
            hint: Some(
                "list its variables with `docker inspect --format '{{.Config.Env}}' CONTAINER`"
                    .to_owned(),
            ),
        });
    };
    let (mut user_env, _) = requested_env(&container_env(source), &image_env(source));
    user_env.retain(|entry| key(entry) != name);
    // In Docker, a name without a value unsets a variable of the image.
    let inherited = image_env(source).iter().any(|entry| key(entry) == name);
    if inherited {
        user_env.push(name.to_owned());
    }
    store(source, user_env);
    let to = inherited.then(|| name.to_owned());
    Ok(Changed {
        field: "Config.Env".to_owned(),
        from: Some(from),
        to,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_variables_stay_inherited() -> Result<(), InspectError> {
        let mut source = Source {
            container: json!({"Config": {"Env": ["A=1", "PATH=/bin", "B=2"]}}),
            image: Some(json!({"Config": {"Env": ["PATH=/bin", "B=2"]}})),
            ..Source::default()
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
