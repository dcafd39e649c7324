// SPDX-License-Identifier: Apache-2.0

//! `--set-arg` and `--unset-arg`: `--k=v`, `--k v` and the environment form `ETCD_K=v`.

use serde_json::{Value, json};

use super::changed::Changed;
use super::environment;
use crate::inspect::json::{at, text, texts};
use crate::inspect::{InspectError, Source};

/// The entrypoint followed by the command.
struct CommandLine {
    words: Vec<String>,
    /// The number of words that belong to the entrypoint.
    entrypoint: usize,
    had_cmd: bool,
}

fn command_line(source: &Source) -> CommandLine {
    let config = at(&source.container, "Config");
    let mut words: Vec<String> = texts(at(config, "Entrypoint"))
        .into_iter()
        .map(str::to_owned)
        .collect();
    let entrypoint = words.len();
    words.extend(texts(at(config, "Cmd")).into_iter().map(str::to_owned));
    CommandLine {
        words,
        entrypoint,
        had_cmd: !at(config, "Cmd").is_null(),
    }
}

fn store(source: &mut Source, words: &CommandLine) {
    let (entrypoint, cmd) = words
        .words
        .split_at_checked(words.entrypoint)
        .unwrap_or((&words.words, &[]));
    if let Some(config) = source
        .container
        .get_mut("Config")
        .and_then(Value::as_object_mut)
    {
        if !entrypoint.is_empty() {
            config.insert("Entrypoint".to_owned(), json!(entrypoint));
        }
        if words.had_cmd || !cmd.is_empty() {
            // The docker CLI sends null for an empty command.
            let cmd = if cmd.is_empty() {
                Value::Null
            } else {
                json!(cmd)
            };
            config.insert("Cmd".to_owned(), cmd);
        }
    }
}

/// One occurrence of an argument in the command line.
struct Occurrence {
    /// The index of its first word.
    index: usize,
    /// The name with its dashes.
    dashed: String,
    /// Whether the value is the next word.
    separate: bool,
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
    let mut at = 0;
    while words
        .get(at)
        .is_some_and(|word| INIT_PROGRAMS.contains(&file_name(word)))
    {
        at += 1;
        while let Some(option) = words.get(at).filter(|word| word.starts_with('-')) {
            at += 1 + usize::from(INIT_VALUE_OPTIONS.contains(&option.as_str()));
            if option == "--" {
                break;
            }
        }
    }
    at
}

/// Finds every occurrence of `name` between the program and a lone `--`.
fn find(words: &[String], name: &str) -> Vec<Occurrence> {
    let mut found = Vec::new();
    let before = program_index(words) + 1;
    let mut rest = words.iter().enumerate().skip(before).peekable();
    while let Some((index, word)) = rest.next() {
        if word == "--" {
            break;
        }
        let bare = word.strip_prefix("--").or_else(|| word.strip_prefix('-'));
        let Some(bare) = bare else { continue };
        let dashes = word.len() - bare.len();
        let dashed = format!("{}{name}", word.get(..dashes).unwrap_or_default());
        match bare.split_once('=') {
            Some((key, value)) if key == name => {
                let value = Some(value.to_owned());
                found.push(Occurrence {
                    index,
                    dashed,
                    separate: false,
                    value,
                });
            }
            None if bare == name => {
                let next = rest.peek().map(|(_, next)| (*next).clone());
                let value = next.filter(|next| is_value(next));
                found.push(Occurrence {
                    index,
                    dashed,
                    separate: value.is_some(),
                    value,
                });
            }
            _ => {}
        }
    }
    found
}

/// Returns whether the word after an option is its value. Negative numbers and `-` are values.
fn is_value(word: &str) -> bool {
    match word.strip_prefix('-') {
        None => true,
        Some(rest) => rest.is_empty() || rest.starts_with(|c: char| c.is_ascii_digit() || c == '.'),
    }
}

/// Returns whether the argument is inside one word, such as a shell command, which is not edited.
fn is_within_a_word(words: &[String], name: &str) -> bool {
    let is_argument = |part: &str| {
        let part = part.trim_start_matches(['"', '\'', '(']);
        part.starts_with('-') && strip_dashes(part).split('=').next() == Some(name)
    };
    let lists = words
        .iter()
        .filter(|word| word.contains(char::is_whitespace));
    lists
        .flat_map(|word| word.split_whitespace())
        .any(is_argument)
}

/// Returns the container's variables that set the argument. Their prefix is the program's name, or
/// `ETCD_` if a script runs etcd. Other programs use `ETCD_` variables to locate etcd.
fn equivalent_variables(source: &Source, name: &str) -> Vec<String> {
    let upper = |text: &str| text.to_uppercase().replace(['-', '.'], "_");
    let words = command_line(source).words;
    let image = text(at(at(&source.container, "Config"), "Image"));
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

fn field_at(words: &CommandLine, index: usize) -> String {
    let part = if index < words.entrypoint {
        "Config.Entrypoint"
    } else {
        "Config.Cmd"
    };
    part.to_owned()
}

fn format_argument(found: &Occurrence) -> String {
    match (&found.value, found.separate) {
        (None, _) => found.dashed.clone(),
        (Some(value), true) => format!("{} {value}", found.dashed),
        (Some(value), false) => format!("{}={value}", found.dashed),
    }
}

pub(super) fn set(
    source: &mut Source,
    name: &str,
    value: &str,
) -> Result<Vec<Changed>, InspectError> {
    let name = strip_dashes(name);
    let mut words = command_line(source);
    let mut changed = Vec::new();
    let found = find_editable(source, &words.words, name)?;
    for found in found {
        let from = format_argument(&found);
        let (slot, word) = if found.separate {
            (found.index + 1, value.to_owned())
        } else {
            (found.index, format!("{}={value}", found.dashed))
        };
        let to = if found.separate {
            format!("{} {value}", found.dashed)
        } else {
            word.clone()
        };
        if let Some(old) = words.words.get_mut(slot) {
            *old = word;
        }
        changed.push(Changed {
            field: field_at(&words, found.index),
            from: Some(from),
            to: Some(to),
        });
    }
    store(source, &words);
    for variable in equivalent_variables(source, name) {
        changed.push(environment::set(source, &variable, value));
    }
    if changed.is_empty() {
        Err(no_match(source, name))
    } else {
        Ok(changed)
    }
}

pub(super) fn unset(source: &mut Source, name: &str) -> Result<Vec<Changed>, InspectError> {
    let name = strip_dashes(name);
    let mut words = command_line(source);
    let mut changed = Vec::new();
    let found = find_editable(source, &words.words, name)?;
    for found in found.iter().rev() {
        let field = field_at(&words, found.index);
        for _ in 0..=usize::from(found.separate) {
            if found.index < words.words.len() {
                words.words.remove(found.index);
                words.entrypoint -= usize::from(found.index < words.entrypoint);
            }
        }
        changed.insert(
            0,
            Changed {
                field,
                from: Some(format_argument(found)),
                to: None,
            },
        );
    }
    store(source, &words);
    for variable in equivalent_variables(source, name) {
        changed.push(environment::unset(source, &variable)?);
    }
    if changed.is_empty() {
        Err(no_match(source, name))
    } else {
        Ok(changed)
    }
}

/// Like [`find`], but fails if the argument is inside a shell command, where it would override a
/// changed variable.
fn find_editable(
    source: &Source,
    words: &[String],
    name: &str,
) -> Result<Vec<Occurrence>, InspectError> {
    let found = find(words, name);
    if found.is_empty() && is_within_a_word(words, name) {
        return Err(no_match(source, name));
    }
    Ok(found)
}

fn no_match(source: &Source, name: &str) -> InspectError {
    let hint = if is_within_a_word(&command_line(source).words, name) {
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

    fn source(entrypoint: &[&str], cmd: &[&str], env: &[&str]) -> Source {
        let config = json!({ "Entrypoint": entrypoint, "Cmd": cmd, "Env": env });
        Source {
            container: json!({ "Config": config }),
            ..Source::default()
        }
    }

    fn lists(source: &Source) -> (Vec<&str>, Vec<&str>, Vec<&str>) {
        let config = at(&source.container, "Config");
        (
            texts(at(config, "Entrypoint")),
            texts(at(config, "Cmd")),
            texts(at(config, "Env")),
        )
    }

    #[test]
    fn each_form_is_found_and_said() -> Result<(), InspectError> {
        let mut all = source(
            &["/etcd", "--state=new"],
            &["-state", "new", "--other", "x", "--", "--state=kept"],
            &["ETCD_STATE=new", "A=1"],
        );
        let changed = set(&mut all, "state", "existing")?;
        let said: Vec<_> = changed.iter().filter_map(|one| one.to.as_deref()).collect();
        assert_eq!(
            said,
            ["--state=existing", "-state existing", "ETCD_STATE=existing"]
        );
        let (entrypoint, cmd, env) = lists(&all);
        assert_eq!(entrypoint, ["/etcd", "--state=existing"]);
        assert_eq!(
            cmd,
            ["-state", "existing", "--other", "x", "--", "--state=kept"]
        );
        assert_eq!(env, ["ETCD_STATE=existing", "A=1"]);

        unset(&mut all, "--state")?;
        let (entrypoint, cmd, env) = lists(&all);
        assert_eq!((entrypoint, env), (vec!["/etcd"], vec!["A=1"]));
        assert_eq!(cmd, ["--other", "x", "--", "--state=kept"]);
        Ok(())
    }

    #[test]
    fn a_value_may_begin_with_a_dash() -> Result<(), InspectError> {
        let mut one = source(&["p"], &["--offset", "-5", "--in", "-", "--on", "-x"], &[]);
        set(&mut one, "offset", "7")?;
        set(&mut one, "in", "file")?;
        set(&mut one, "on", "1")?;
        let expected = ["--offset", "7", "--in", "file", "--on=1", "-x"];
        assert_eq!(lists(&one).1, expected);
        let mut one = source(&["p"], &["--offset", "-.5", "x"], &[]);
        unset(&mut one, "offset")?;
        assert_eq!(lists(&one).1, ["x"]);
        Ok(())
    }

    #[test]
    fn an_init_before_the_program_is_passed_over() -> Result<(), InspectError> {
        for init in [
            &["/sbin/tini", "--"][..],
            &["/sbin/tini", "-g", "-p", "SIGTERM", "--"],
            &["dumb-init", "--rewrite", "15:3"],
            &["tini", "--", "dumb-init", "--"],
        ] {
            let mut one = source(
                init,
                &["/app/db", "--state=new", "--", "--state=x"],
                &["DB_STATE=new"],
            );
            set(&mut one, "state", "old")?;
            let (entrypoint, cmd, env) = lists(&one);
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
        let mut one = source(&["p"], &["--debug", "--x"], &[]);
        set(&mut one, "debug", "false")?;
        assert_eq!(lists(&one).1, ["--debug=false", "--x"]);
        assert!(matches!(
            set(&mut one, "deb", "1"),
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
        assert_eq!(lists(&shell).2, env);
        Ok(())
    }

    #[test]
    fn where_another_program_finds_its_etcd_is_not_its_argument() -> Result<(), InspectError> {
        let env = ["ETCD_HOST=10.0.0.1"];
        let mut other = source(&["/patroni"], &["--host=a"], &env);
        set(&mut other, "host", "b")?;
        assert_eq!(
            lists(&other),
            (vec!["/patroni"], vec!["--host=b"], env.to_vec())
        );
        let mut script = source(&["/etcd/run.sh"], &[], &env);
        set(&mut script, "host", "b")?;
        assert_eq!(lists(&script).2, ["ETCD_HOST=b"]);
        Ok(())
    }
}
