// SPDX-License-Identifier: Apache-2.0

//! The options for the user, working directory, environment, entrypoint, command and signals.

use serde_json::Value;

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{is_empty, texts};
use crate::inspect::merge::strings;
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "Config.User",
        "Config.WorkingDir",
        "Config.Env",
        "Config.Entrypoint",
        "Config.Cmd",
        "Config.StopSignal",
        "Config.StopTimeout",
        "HostConfig.Init",
    ],
    emit,
};

fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    view.add_if_set("--user", "Config.User", spec);
    view.add_if_set("--workdir", "Config.WorkingDir", spec);
    for entry in texts(view.config("Env")) {
        match entry.split_once('=') {
            _ if entry.is_empty() || entry.starts_with('=') => {
                let why = format!("no option can set {entry:?}, which has no name");
                spec.add_loss("Config.Env", why);
            }
            Some(_) => spec.add_option("--env", entry, "Config.Env"),
            None => {
                // The CLI would copy the variable from the caller's environment, so unset it there.
                spec.add_option("--env", entry, "Config.Env");
                spec.unset_variables.push(entry.replace('\0', ""));
            }
        }
    }
    // `--entrypoint` is only needed if the request overrides the image's.
    let entrypoint = strings(view.config("Entrypoint"));
    let mut command = strings(view.config("Cmd")).unwrap_or_default();
    match entrypoint.as_deref() {
        None => {}
        Some([]) => spec.add_option("--entrypoint", "", "Config.Entrypoint"),
        Some([only]) => spec.add_option("--entrypoint", only, "Config.Entrypoint"),
        Some([first, rest @ ..]) => {
            spec.add_option("--entrypoint", first, "Config.Entrypoint");
            let why = "--entrypoint takes one word only; the others are placed before the command, so the same process runs";
            spec.add_loss("Config.Entrypoint", why);
            command.splice(0..0, rest.iter().cloned());
        }
    }
    if matches!(entrypoint.as_deref(), Some([])) && is_empty(view.config("Cmd")) {
        let why = "docker rejects a container that has neither an entrypoint nor a command";
        spec.add_loss("Config.Cmd", why);
    }
    spec.command = command
        .into_iter()
        .map(|word| spec.strip_nul(word, "Config.Cmd"))
        .collect();
    view.add_if_set("--stop-signal", "Config.StopSignal", spec);
    // Zero is not the default. It kills the container immediately.
    if let Some(seconds) = view.config("StopTimeout").as_i64() {
        spec.add_option("--stop-timeout", seconds.to_string(), "Config.StopTimeout");
    }
    match view.host_config("Init") {
        Value::Bool(true) => spec.add_switch("--init", "HostConfig.Init"),
        Value::Bool(false) => spec.add_switch("--init=false", "HostConfig.Init"),
        _ => {}
    }
}
