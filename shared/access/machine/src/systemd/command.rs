// SPDX-License-Identifier: Apache-2.0

//! Works out the arguments and the environment of a unit's next start, for both etcd and RKE2 or k3s. It
//! fails on any syntax that it cannot interpret with certainty.

use std::io::ErrorKind;

use futures_util::future::try_join_all;

use super::syntax::{exec_start_lines, expand_variables, parse_environment_file, split_words};
use super::{Unit, UnitError};
use crate::Machine;

pub(super) struct UnitCommand {
    /// The binary and its arguments.
    pub words: Vec<String>,
    /// `NAME=value`. A later pair overrides an earlier one.
    pub environment: Vec<String>,
}

impl UnitCommand {
    pub async fn load(machine: &dyn Machine, unit: &Unit) -> Result<Self, UnitError> {
        let state = unit.get("LoadState");
        if state != "loaded" {
            return Err(UnitError::new("LoadState", format!("is {state}")));
        }
        let files = try_join_all(unit.files().map(|path| async move {
            let text = machine.read_text(path).await;
            text.map_err(|error| UnitError::unreadable(path, &error))
        }));
        let (files, mut environment) = tokio::try_join!(files, environment(machine, unit))?;
        // `systemctl show` does not print the credentials, for which systemd sets this variable.
        let has_credentials = |line: &str| line.trim_start().starts_with("LoadCredential");
        if files.iter().any(|text| text.lines().any(has_credentials)) {
            let pair = format!("CREDENTIALS_DIRECTORY=/run/credentials/{}", unit.name());
            environment.insert(0, pair);
        }
        let words = exec_start(unit, &files)?;
        let words = expand_variables(&words, &environment)
            .ok_or_else(|| exec_start_error("uses a variable in an unsupported way"))?;
        Ok(Self {
            words: without_shell(words, &environment)?,
            environment,
        })
    }
}

fn exec_start_error(text: &str) -> UnitError {
    UnitError::new("ExecStart=", text)
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Applies `Environment=`, `EnvironmentFile=` and `UnsetEnvironment=` in systemd's order.
async fn environment(machine: &dyn Machine, unit: &Unit) -> Result<Vec<String>, UnitError> {
    let mut pairs = split_words(unit.get("Environment"))
        .filter(|pairs| pairs.iter().all(|pair| pair.contains('=')))
        .ok_or_else(|| UnitError::new("Environment=", "contains unsupported characters"))?;
    // systemd sets this itself, before the unit's own variables.
    let state = Vec::from_iter(unit.state_directories()).join(":");
    if !state.is_empty() {
        pairs.insert(0, format!("STATE_DIRECTORY={state}"));
    }
    for (path, is_optional) in unit.environment_files() {
        let setting = format!("EnvironmentFile={path}");
        if path.contains(['*', '?', '[']) {
            return Err(UnitError::new(setting, "is a pattern"));
        }
        match machine.read_text(path).await {
            Ok(text) => pairs.extend(parse_environment_file(&text)),
            Err(error) if error.kind() == ErrorKind::NotFound && is_optional => {}
            Err(error) => return Err(UnitError::unreadable(setting, &error)),
        }
    }
    for name in unit.get("UnsetEnvironment").split_whitespace() {
        if name.contains('=') {
            return Err(UnitError::new("UnsetEnvironment=", "depends on a value"));
        }
        pairs.retain(|pair| pair.split('=').next() != Some(name));
    }
    Ok(pairs)
}

/// Returns the words of `ExecStart=`. Their text comes from `systemctl show`, which resolves specifiers such
/// as `%H` but loses the quoting. Their boundaries therefore come from `files`, the contents of the unit's
/// files. Fails if the two sources disagree.
fn exec_start(unit: &Unit, files: &[String]) -> Result<Vec<String>, UnitError> {
    let [line] = &exec_start_lines(files)[..] else {
        return Err(exec_start_error("must occur exactly once"));
    };
    if line.starts_with(['@', '-', ':', '+', '!', '|']) {
        return Err(exec_start_error("has a prefix before the binary"));
    }
    let written_words =
        split_words(line).ok_or_else(|| exec_start_error("contains unsupported quoting"))?;
    let differs = || exec_start_error("differs from the command that systemd has loaded");
    // The property looks like `{ path=/bin/etcd ; argv[]=/bin/etcd --name a ; ignore_errors=no ; ... }`.
    let (shown, _) = unit
        .get("ExecStart")
        .rsplit_once(" ; ignore_errors=")
        .ok_or_else(differs)?;
    let (_, argv) = shown.split_once(" ; argv[]=").ok_or_else(differs)?;
    let mut parts = argv.split(' ');
    let mut words = Vec::new();
    for word in written_words {
        let part_count = word.split(' ').count();
        let loaded = Vec::from_iter(parts.by_ref().take(part_count)).join(" ");
        // systemd changes exactly the words with a specifier. Anything else is a mismatch.
        let (has_specifier, has_changed) = (word.contains('%'), loaded != word);
        if has_specifier != has_changed {
            return Err(differs());
        }
        words.push(loaded);
    }
    parts.next().map_or(Ok(words), |_| Err(differs()))
}

/// Unwraps `sh -c SCRIPT` if the script is one simple command, as in the RPM packages.
fn without_shell(words: Vec<String>, environment: &[String]) -> Result<Vec<String>, UnitError> {
    let script = match &words[..] {
        [shell, option, script] if matches!(file_name(shell), "sh" | "bash") && option == "-c" => {
            script
        }
        _ => return Ok(words),
    };
    // This GOMAXPROCS is Go's default, so the command does the same without it.
    let script = script
        .trim_start_matches("GOMAXPROCS=$(nproc) ")
        .trim_start_matches("exec ");
    let is_plain_char = |c: char| c.is_alphanumeric() || " \"'-_=/.,:@+".contains(c);
    let is_plain = |text: &str| text.chars().all(is_plain_char);
    split_words(script)
        // A shell and systemd agree on `$NAME` only as an unquoted word, so reject `$` together with quotes.
        .filter(|_| is_plain(script) || !script.contains(['"', '\'', '\\', '\n']))
        .and_then(|words| expand_variables(&words, environment))
        .filter(|words| words.iter().all(|word| is_plain(word)))
        .ok_or_else(|| UnitError::in_wrapper("ExecStart=", "is a shell script"))
}
