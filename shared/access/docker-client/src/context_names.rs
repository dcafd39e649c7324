// SPDX-License-Identifier: Apache-2.0
//! Lists the contexts in Docker's configuration directory.

use std::collections::BTreeSet;
use std::fs;

use super::Environment;

/// Lists Docker's contexts, including `default`, for shell completion. Errors are ignored.
pub fn context_names(environment: &Environment) -> Vec<String> {
    let directory = environment
        .docker_config
        .clone()
        .or_else(|| environment.home.as_ref().map(|home| home.join(".docker")));
    let mut names = BTreeSet::from(["default".to_owned()]);
    let entries =
        directory.and_then(|directory| fs::read_dir(directory.join("contexts/meta")).ok());
    for entry in entries.into_iter().flatten().flatten() {
        let text = fs::read_to_string(entry.path().join("meta.json"));
        let meta: serde_json::Value =
            serde_json::from_str(&text.unwrap_or_default()).unwrap_or_default();
        names.extend(meta["Name"].as_str().map(str::to_owned));
    }
    names.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_contexts_are_listed_and_invalid_ones_skipped() {
        let home = tempfile::tempdir().unwrap();
        for (directory, meta) in [("a", r#"{"Name":"node-1"}"#), ("b", "{"), ("c", "{}")] {
            let directory = home.path().join("contexts/meta").join(directory);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("meta.json"), meta).unwrap();
        }
        let environment = Environment {
            docker_config: Some(home.path().to_owned()),
            ..Environment::default()
        };
        assert_eq!(context_names(&environment), ["default", "node-1"]);
        assert_eq!(context_names(&Environment::default()), ["default"]);
    }
}
