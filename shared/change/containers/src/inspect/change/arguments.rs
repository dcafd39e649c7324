// SPDX-License-Identifier: Apache-2.0

//! Applies `--set-arg` and `--unset-arg` to an argument in any form: `--k=v`, `--k v` or `ETCD_K=v`.

use serde_json::json;

use super::changed::AppliedChange;
use super::environment;
use crate::inspect::json::text;
use crate::inspect::merge::strings;
use crate::inspect::{InspectError, InspectSource};

/// The entrypoint followed by the command.
struct CommandLine {
    words: Vec<String>,
    entrypoint_len: usize,
    /// Whether `Config.Cmd` was not null originally.
    had_cmd: bool,
}

fn command_line(source: &InspectSource) -> CommandLine {
    let config = &source.container["Config"];
    let mut words = strings(&config["Entrypoint"]).unwrap_or_default();
    let entrypoint_len = words.len();
    words.extend(strings(&config["Cmd"]).unwrap_or_default());
    CommandLine {
        words,
        entrypoint_len,
        had_cmd: !config["Cmd"].is_null(),
    }
}

fn store_command_line(source: &mut InspectSource, command: &CommandLine) {
    let (entrypoint, cmd) = command
        .words
        .split_at_checked(command.entrypoint_len)
        .unwrap_or((&command.words, &[]));
    if let Some(config) = source.config_mut() {
        if !entrypoint.is_empty() {
            config.insert("Entrypoint".to_owned(), json!(entrypoint));
        }
        if command.had_cmd || !cmd.is_empty() {
            // The docker CLI sends null for an empty command.
            let cmd = (!cmd.is_empty()).then_some(cmd);
            config.insert("Cmd".to_owned(), json!(cmd));
        }
    }
}

struct Occurrence {
    /// The index of its first word.
    index: usize,
    /// The name with its dashes.
    flag: String,
    /// Whether the value is the next word.
    has_separate_value: bool,
    /// The value; `None` for a switch.
    value: Option<String>,
}

/// Init programs, which run the real program as their child.
const INIT_PROGRAMS: [&str; 5] = [
    "tini",
    "tini-static",
    "docker-init",
    "dumb-init",
    "catatonit",
];
/// The init programs' options that take a value (`tini -h`, `dumb-init --help`).
const INIT_VALUE_OPTIONS: [&str; 4] = ["-p", "-e", "-r", "--rewrite"];

fn file_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or_default()
}

/// Returns the index of the real program, skipping a prefix such as `tini --`.
fn program_index(words: &[String]) -> usize {
    let mut index = 0;
    while words
        .get(index)
        .is_some_and(|word| INIT_PROGRAMS.contains(&file_name(word)))
    {
        index += 1;
        while let Some(option) = words.get(index).filter(|word| word.starts_with('-')) {
            let takes_value = INIT_VALUE_OPTIONS.contains(&option.as_str());
            index += if takes_value { 2 } else { 1 };
            if option == "--" {
                break;
            }
        }
    }
    index
}

/// Finds every occurrence of `name` between the program and a lone `--`.
fn find_occurrences(words: &[String], name: &str) -> Vec<Occurrence> {
    let mut occurrences = Vec::new();
    let first_argument = program_index(words) + 1;
    for (index, word) in words.iter().enumerate().skip(first_argument) {
        if word == "--" {
            break;
        }
        let bare = word.strip_prefix("--").or_else(|| word.strip_prefix('-'));
        let Some(bare) = bare else { continue };
        let dashes = word.len() - bare.len();
        let flag = format!("{}{name}", word.get(..dashes).unwrap_or_default());
        let (value, has_separate_value) = match bare.split_once('=') {
            Some((key, value)) if key == name => (Some(value), false),
            None if bare == name => {
                let next = words.get(index + 1).filter(|next| is_value(next));
                (next.map(String::as_str), next.is_some())
            }
            _ => continue,
        };
        occurrences.push(Occurrence {
            index,
            flag,
            has_separate_value,
            value: value.map(str::to_owned),
        });
    }
    occurrences
}

/// Returns whether the word after an option is its value. Negative numbers and `-` are values.
fn is_value(word: &str) -> bool {
    match word.strip_prefix('-') {
        None => true,
        Some(rest) => rest.is_empty() || rest.starts_with(|c: char| c.is_ascii_digit() || c == '.'),
    }
}

/// Returns whether the argument is inside one word, such as a shell command, which is not edited.
fn is_inside_shell_command(words: &[String], name: &str) -> bool {
    let is_argument = |part: &str| {
        let part = part.trim_start_matches(['"', '\'', '(']);
        part.starts_with('-') && strip_dashes(part).split('=').next() == Some(name)
    };
    let scripts = words
        .iter()
        .filter(|word| word.contains(char::is_whitespace));
    scripts
        .flat_map(|word| word.split_whitespace())
        .any(is_argument)
}

/// Returns the container's variables that set the argument. For `--data-dir`, these are
/// `PROGRAM_DATA_DIR` and `ETCD_DATA_DIR`. The latter counts only if the image or the command mentions
/// etcd, because other programs use `ETCD_` variables to locate etcd.
fn equivalent_variables(source: &InspectSource, name: &str) -> Vec<String> {
    let upper = |text: &str| text.to_uppercase().replace(['-', '.'], "_");
    let words = command_line(source).words;
    let image = text(&source.container["Config"]["Image"]);
    let is_etcd = image.contains("etcd") || words.iter().any(|word| word.contains("etcd"));
    let program = words.get(program_index(&words));
    let program = program.map_or("", |word| file_name(word));
    let mut names = Vec::new();
    if is_etcd {
        names.push(format!("ETCD_{}", upper(name)));
    }
    if !program.is_empty() && upper(program) != "ETCD" {
        names.push(format!("{}_{}", upper(program), upper(name)));
    }
    names.retain(|name| environment::get(source, name).is_some());
    names
}

fn strip_dashes(name: &str) -> &str {
    name.trim_start_matches('-')
}

fn field_at(command: &CommandLine, index: usize) -> &'static str {
    if index < command.entrypoint_len {
        "Config.Entrypoint"
    } else {
        "Config.Cmd"
    }
}

fn format_argument(occurrence: &Occurrence) -> String {
    match (&occurrence.value, occurrence.has_separate_value) {
        (None, _) => occurrence.flag.clone(),
        (Some(value), true) => format!("{} {value}", occurrence.flag),
        (Some(value), false) => format!("{}={value}", occurrence.flag),
    }
}

/// Sets the value in every occurrence of an argument and in its equivalent variables. If there are
/// none, it is added.
pub(super) fn set(
    source: &mut InspectSource,
    name: &str,
    value: &str,
) -> Result<Vec<AppliedChange>, InspectError> {
    let name = strip_dashes(name);
    let mut command = command_line(source);
    let mut changed = Vec::new();
    for mut occurrence in find_editable(source, &command.words, name)? {
        let from = format_argument(&occurrence);
        occurrence.value = Some(value.to_owned());
        let to = format_argument(&occurrence);
        let (slot, word) = if occurrence.has_separate_value {
            (occurrence.index + 1, value.to_owned())
        } else {
            (occurrence.index, to.clone())
        };
        if let Some(old) = command.words.get_mut(slot) {
            *old = word;
        }
        let field = field_at(&command, occurrence.index);
        changed.push(AppliedChange::new(field, Some(from), Some(to)));
    }
    store_command_line(source, &command);
    for variable in equivalent_variables(source, name) {
        changed.push(environment::set(source, &variable, value));
    }
    if changed.is_empty() {
        changed.push(add(source, name, value)?);
    }
    Ok(changed)
}

/// Adds a setting to etcd. It fails for other programs, because only they know where an option belongs.
fn add(source: &mut InspectSource, name: &str, value: &str) -> Result<AppliedChange, InspectError> {
    let mut command = command_line(source);
    let program = command.words.get(program_index(&command.words));
    let runs_etcd = program.is_some_and(|it| file_name(it) == "etcd");
    let image = file_name(text(&source.container["Config"]["Image"]));
    if !runs_etcd && image.split([':', '@']).next() != Some("etcd") {
        return Err(no_match(source, name));
    }
    if !find_occurrences(&command.words, "config-file").is_empty()
        || is_inside_shell_command(&command.words, "config-file")
        || environment::get(source, "ETCD_CONFIG_FILE").is_some()
    {
        return Err(InspectError::NoMatch {
            why: format!("etcd would ignore --{name}, because it has a configuration file"),
            hint: Some("edit that file, and restart the container".to_owned()),
        });
    }
    if !runs_etcd {
        // The image's script need not pass arguments on, but etcd inherits its variables.
        let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        return Ok(environment::set(source, &variable, value));
    }
    // etcd rejects a misspelled flag, while it would ignore such a variable.
    let flag = format!("--{name}={value}");
    command.words.push(flag.clone());
    store_command_line(source, &command);
    Ok(AppliedChange::new("Config.Cmd", None, Some(flag)))
}

/// Removes every occurrence of an argument and its equivalent variables. Fails if there are none.
pub(super) fn unset(
    source: &mut InspectSource,
    name: &str,
) -> Result<Vec<AppliedChange>, InspectError> {
    let name = strip_dashes(name);
    let mut command = command_line(source);
    let mut changed = Vec::new();
    let occurrences = find_editable(source, &command.words, name)?;
    // Remove from the end, so that the indices of the earlier occurrences stay valid.
    for occurrence in occurrences.iter().rev() {
        let field = field_at(&command, occurrence.index);
        let word_count = if occurrence.has_separate_value { 2 } else { 1 };
        for _ in 0..word_count {
            if occurrence.index < command.words.len() {
                command.words.remove(occurrence.index);
                if occurrence.index < command.entrypoint_len {
                    command.entrypoint_len -= 1;
                }
            }
        }
        let from = format_argument(occurrence);
        changed.insert(0, AppliedChange::new(field, Some(from), None));
    }
    store_command_line(source, &command);
    for variable in equivalent_variables(source, name) {
        changed.push(environment::unset(source, &variable)?);
    }
    if changed.is_empty() {
        return Err(no_match(source, name));
    }
    Ok(changed)
}

/// Like [`find_occurrences`], but fails if the argument occurs only inside a shell command. It
/// cannot be edited there, and would override a change to its equivalent variable.
fn find_editable(
    source: &InspectSource,
    words: &[String],
    name: &str,
) -> Result<Vec<Occurrence>, InspectError> {
    let occurrences = find_occurrences(words, name);
    if occurrences.is_empty() && is_inside_shell_command(words, name) {
        return Err(no_match(source, name));
    }
    Ok(occurrences)
}

fn no_match(source: &InspectSource, name: &str) -> InspectError {
    let hint = if is_inside_shell_command(&command_line(source).words, name) {
        "the argument is inside a shell command; print the command and edit it manually"
    } else {
        "see what the container runs with `docker inspect --format '{{.Path}} {{.Args}}' CONTAINER`"
    };
    InspectError::NoMatch {
        why: format!(
            "the container sets no argument --{name} and no equivalent environment variable"
        ),
        hint: Some(hint.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::json::texts;

    fn source(entrypoint: &[&str], cmd: &[&str], env: &[&str]) -> InspectSource {
        let config = json!({ "Entrypoint": entrypoint, "Cmd": cmd, "Env": env });
        InspectSource::new(json!({ "Config": config }))
    }

    fn entrypoint_cmd_env(source: &InspectSource) -> (Vec<&str>, Vec<&str>, Vec<&str>) {
        let config = &source.container["Config"];
        (
            texts(&config["Entrypoint"]),
            texts(&config["Cmd"]),
            texts(&config["Env"]),
        )
    }

    #[test]
    fn every_form_of_an_argument_is_changed_and_reported() -> Result<(), InspectError> {
        let mut all = source(
            &["/etcd", "--state=new"],
            &["-state", "new", "--other", "x", "--", "--state=kept"],
            &["ETCD_STATE=new", "A=1"],
        );
        let changed = set(&mut all, "state", "existing")?;
        let new_values: Vec<_> = changed
            .iter()
            .filter_map(|change| change.to.as_deref())
            .collect();
        assert_eq!(
            new_values,
            ["--state=existing", "-state existing", "ETCD_STATE=existing"]
        );
        let (entrypoint, cmd, env) = entrypoint_cmd_env(&all);
        assert_eq!(entrypoint, ["/etcd", "--state=existing"]);
        assert_eq!(
            cmd,
            ["-state", "existing", "--other", "x", "--", "--state=kept"]
        );
        assert_eq!(env, ["ETCD_STATE=existing", "A=1"]);

        unset(&mut all, "--state")?;
        let (entrypoint, cmd, env) = entrypoint_cmd_env(&all);
        assert_eq!((entrypoint, env), (vec!["/etcd"], vec!["A=1"]));
        assert_eq!(cmd, ["--other", "x", "--", "--state=kept"]);
        Ok(())
    }

    #[test]
    fn a_setting_that_etcd_lacks_is_added() -> Result<(), InspectError> {
        let mut direct = source(&[], &["/usr/local/bin/etcd", "--name", "a"], &[]);
        set(&mut direct, "log-level", "debug")?;
        assert_eq!(
            entrypoint_cmd_env(&direct).1[2..],
            ["a", "--log-level=debug"]
        );

        let mut script = source(&["/entrypoint.sh"], &["/run.sh"], &[]);
        assert!(set(&mut script, "log-level", "debug").is_err());
        script.container["Config"]["Image"] = json!("registry:5000/bitnami/etcd:3.5");
        set(&mut script, "log-level", "debug")?;
        assert_eq!(entrypoint_cmd_env(&script).2, ["ETCD_LOG_LEVEL=debug"]);

        let mut with_file = source(&["etcd"], &["--config-file=/etcd.yaml"], &[]);
        assert!(set(&mut with_file, "log-level", "debug").is_err());
        Ok(())
    }

    #[test]
    fn a_value_may_begin_with_a_dash() -> Result<(), InspectError> {
        let mut subject = source(&["p"], &["--offset", "-5", "--in", "-", "--on", "-x"], &[]);
        set(&mut subject, "offset", "7")?;
        set(&mut subject, "in", "file")?;
        set(&mut subject, "on", "1")?;
        let expected = ["--offset", "7", "--in", "file", "--on=1", "-x"];
        assert_eq!(entrypoint_cmd_env(&subject).1, expected);
        let mut subject = source(&["p"], &["--offset", "-.5", "x"], &[]);
        unset(&mut subject, "offset")?;
        assert_eq!(entrypoint_cmd_env(&subject).1, ["x"]);
        Ok(())
    }

    #[test]
    fn an_init_program_and_its_options_are_skipped() -> Result<(), InspectError> {
        for init in [
            &["/sbin/tini", "--"][..],
            &["/sbin/tini", "-g", "-p", "SIGTERM", "--"],
            &["dumb-init", "--rewrite", "15:3"],
            &["tini", "--", "dumb-init", "--"],
        ] {
            let mut subject = source(
                init,
                &["/app/db", "--state=new", "--", "--state=x"],
                &["DB_STATE=new"],
            );
            set(&mut subject, "state", "old")?;
            let (entrypoint, cmd, env) = entrypoint_cmd_env(&subject);
            assert_eq!(entrypoint, init);
            assert_eq!(cmd, ["/app/db", "--state=old", "--", "--state=x"]);
            assert_eq!(env, ["DB_STATE=old"]);
        }
        let mut only = source(&["tini", "-g"], &[], &[]);
        assert!(set(&mut only, "g", "1").is_err());
        Ok(())
    }

    #[test]
    fn a_switch_gets_its_value_and_no_match_is_an_error() -> Result<(), InspectError> {
        let mut subject = source(&["p"], &["--debug", "--x"], &[]);
        set(&mut subject, "debug", "false")?;
        assert_eq!(entrypoint_cmd_env(&subject).1, ["--debug=false", "--x"]);
        assert!(matches!(
            set(&mut subject, "deb", "1"),
            Err(InspectError::NoMatch { .. })
        ));
        // Changing the variable would have no effect.
        let env = ["ETCD_STATE=new"];
        let mut shell = source(&["sh", "-c"], &["set -e\nexec etcd --state=new"], &env);
        let Err(InspectError::NoMatch {
            hint: Some(hint), ..
        }) = set(&mut shell, "state", "x")
        else {
            panic!("it matched");
        };
        assert!(hint.contains("inside a shell command"));
        assert_eq!(entrypoint_cmd_env(&shell).2, env);
        Ok(())
    }

    #[test]
    fn etcd_variables_are_changed_only_in_etcd_containers() -> Result<(), InspectError> {
        let env = ["ETCD_HOST=10.0.0.1"];
        let mut other = source(&["/patroni"], &["--host=a"], &env);
        set(&mut other, "host", "b")?;
        assert_eq!(
            entrypoint_cmd_env(&other),
            (vec!["/patroni"], vec!["--host=b"], env.to_vec())
        );
        let mut script = source(&["/etcd/run.sh"], &[], &env);
        set(&mut script, "host", "b")?;
        assert_eq!(entrypoint_cmd_env(&script).2, ["ETCD_HOST=b"]);
        Ok(())
    }
}
