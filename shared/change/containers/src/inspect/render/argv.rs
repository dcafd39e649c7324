// SPDX-License-Identifier: Apache-2.0
//! The `-o argv` output format.

use serde_json::{Value, json};

use crate::inspect::spec::{Loss, RunSpec, Value as OptValue};

/// Renders `docker run`, or `docker create` if `create` is set, as a JSON array. Anything that needs a shell
/// or a second command is recorded in `spec.losses`.
pub fn argv(spec: &mut RunSpec, create: bool) -> Value {
    let mut words = vec![spec.program().to_owned()];
    words.push(if create { "create" } else { "run" }.to_owned());
    if spec.detach && !create {
        words.push("--detach".to_owned());
    }
    for option in &spec.options {
        match &option.value {
            None => words.push(option.flag.to_owned()),
            Some(OptValue::Word(word)) if word.starts_with('-') || word.is_empty() => {
                // Joining with "=" prevents the value from being read as an option.
                words.push(format!("{}={word}", option.flag));
            }
            Some(OptValue::Word(word)) => {
                words.extend([option.flag.to_owned(), word.clone()]);
            }
            Some(OptValue::File { .. }) => {
                let why = "the option requires a file, which `-o argv` cannot provide";
                spec.losses.push(Loss::new(&option.field, why));
            }
        }
    }
    words.push(spec.image.clone());
    words.extend(spec.command.iter().cloned());
    if !spec.connects.is_empty() {
        let why = "additional networks need `docker network connect`: use `-o shell`";
        spec.losses.push(Loss::new("NetworkSettings.Networks", why));
    }
    if !spec.unset_variables.is_empty() {
        let why =
            "a variable without a value must be unset in the environment that runs the command";
        spec.losses.push(Loss::new("Config.Env", why));
    }
    json!(words)
}
