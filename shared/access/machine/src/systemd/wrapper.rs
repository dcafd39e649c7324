// SPDX-License-Identifier: Apache-2.0

//! Works out what a wrapper script would run, without running it. The script may set variables, read files of
//! variables and prepare directories, and must then `exec` a program. Anything else is an error.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::ErrorKind;

use super::UnitError;
use super::command::{UnitCommand, file_name};
use super::shell_syntax::{Position, commands, expand, is_name};
use crate::Machine;

/// The `PATH` that systemd gives to a service.
pub(super) const DEFAULT_PATH: &str =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Enough to tell a binary from a script, and to read the line that names its shell.
pub(super) const HEAD_BYTES: u64 = 128;
/// This also ends a file that reads itself.
const MAX_FILES: usize = 16;
/// Commands that change neither etcd's settings nor the content of its files.
const HARMLESS_COMMANDS: [&str; 9] = [
    "ulimit", "umask", "mkdir", "chown", "chmod", "sleep", "echo", "true", ":",
];
/// Parts of the names of the variables that systemd or the shell sets, and whose values are not known here.
const IMPLICIT_NAMES: &str = "_ BASH DIRECTORY EPOCHREALTIME EPOCHSECONDS EUID GROUPS HOME HOSTNAME \
    HOSTTYPE IFS INVOCATION JOURNAL LANG LINENO LOGNAME MACHTYPE NOTIFY OSTYPE PPID PWD RANDOM SECONDS \
    SHELL SHLVL SRANDOM SYSTEMD TERM UID USER WATCHDOG";

/// A shell script through which a unit starts etcd.
#[derive(Clone)]
pub struct Wrapper {
    /// The shell and its options.
    pub shell: Vec<String>,
    pub path: String,
    pub arguments: Vec<String>,
    /// The text before its `exec` command.
    pub preamble: String,
    /// The script and the files that it reads, in that order.
    pub files: Vec<String>,
}

impl Wrapper {
    /// Returns the wrapper with the command that it ends in, or `None` if `command` is no shell script.
    pub(super) async fn follow(
        machine: &dyn Machine,
        command: &UnitCommand,
    ) -> Result<Option<(Self, UnitCommand)>, UnitError> {
        let Some((shell, [path, arguments @ ..])) = split_shell(machine, &command.words).await
        else {
            return Ok(None);
        };
        let mut run = Run {
            machine,
            arguments,
            is_bash: shell.iter().any(|word| file_name(word) == "bash"),
            exports_all: false,
            rejects_unset: false,
            variables: BTreeMap::from([("PATH".to_owned(), DEFAULT_PATH.to_owned())]),
            // systemd exports it, so an assignment in the script needs no `export`.
            exported: BTreeSet::from(["PATH".to_owned()]),
            pending: VecDeque::new(),
            files: Vec::new(),
        };
        for (name, value) in command
            .environment
            .iter()
            .filter_map(|it| it.split_once('='))
        {
            run.variables.insert(name.to_owned(), value.to_owned());
            run.exported.insert(name.to_owned());
        }
        let options = Vec::from_iter(
            (shell.iter().map(String::as_str)).skip_while(|word| !word.starts_with('-')),
        );
        // bash first runs the file that this variable names.
        let ended = if run.set(&options).is_none() || run.variables.contains_key("BASH_ENV") {
            Err("its shell has an unsupported option".to_owned())
        } else {
            run.until_exec(path).await
        };
        let (preamble, words) = ended.map_err(|why| {
            let problem = format!("is a script that cannot be interpreted: {why}");
            UnitError::in_wrapper(format!("ExecStart={path}"), problem)
        })?;
        let exported = (run.variables.iter()).filter(|(name, _)| run.exported.contains(*name));
        let environment = Vec::from_iter(exported.map(|(name, value)| format!("{name}={value}")));
        let wrapper = Self {
            shell,
            path: path.clone(),
            arguments: arguments.to_vec(),
            preamble,
            files: Vec::from_iter(run.files.into_iter().map(|(path, _)| path)),
        };
        Ok(Some((wrapper, UnitCommand { words, environment })))
    }
}

/// Returns the shell with its options, and the script with its arguments.
async fn split_shell<'a>(
    machine: &dyn Machine,
    words: &'a [String],
) -> Option<(Vec<String>, &'a [String])> {
    let is_shell = |word: &str| matches!(file_name(word), "sh" | "bash" | "dash");
    let first = words.first()?;
    if is_shell(first) {
        let options = words[1..].iter().take_while(|word| word.starts_with('-'));
        let (shell, script) = words.split_at(1 + options.count());
        return Some((shell.to_vec(), script));
    }
    let head = machine.read_range(first, 0, HEAD_BYTES).await.ok()?;
    let head = String::from_utf8_lossy(&head);
    let (line, _) = head.strip_prefix("#!")?.split_once('\n')?;
    let shell = Vec::from_iter(line.split_whitespace().map(str::to_owned));
    let is_supported = match &shell[..] {
        [program] => is_shell(program),
        [program, name] if file_name(program) == "env" => is_shell(name),
        [program, option] => is_shell(program) && option.starts_with('-'),
        _ => false,
    };
    is_supported.then_some((shell, words))
}

/// A command, with the index of its file and its position there.
struct Pending {
    file: usize,
    offset: usize,
    words: Vec<String>,
}

/// The state of the shell.
struct Run<'a> {
    machine: &'a dyn Machine,
    arguments: &'a [String],
    is_bash: bool,
    exports_all: bool,
    rejects_unset: bool,
    variables: BTreeMap<String, String>,
    exported: BTreeSet<String>,
    pending: VecDeque<Pending>,
    /// The path and the text of each file that was read.
    files: Vec<(String, String)>,
}

impl Run<'_> {
    /// Returns the text before `exec`, and its words. An error quotes no line, which could hold a password.
    async fn until_exec(&mut self, script: &str) -> Result<(String, Vec<String>), String> {
        self.read(script).await?;
        while let Some(mut command) = self.pending.pop_front() {
            let unsupported = self.unsupported(command.file, command.offset);
            self.join_optional_source(&mut command.words);
            match Vec::from_iter(command.words.iter().map(String::as_str))[..] {
                ["exec"] => {}
                ["exec", ref words @ ..] if command.file == 0 && !words.contains(&"&&") => {
                    let words = self.expand_arguments(words).ok_or(unsupported)?;
                    return Ok((self.files[0].1[..command.offset].to_owned(), words));
                }
                [source, file] if self.is_source(source) => {
                    self.read(&self.expand_path(file).ok_or(unsupported)?)
                        .await?;
                }
                // Any other condition could depend on the data, which a repair changes.
                ["[", "-f" | "-e", tested, "]", "&&", source, file]
                | ["test", "-f" | "-e", tested, "&&", source, file]
                    if self.is_source(source) && tested == file =>
                {
                    let path = self.expand_path(file).ok_or(unsupported)?;
                    let found = self.machine.metadata(&path).await;
                    if !found.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                        self.read(&path).await?;
                    }
                }
                ref words => self.apply(words).ok_or(unsupported)?,
            }
        }
        Err("it does not end in `exec`".to_owned())
    }

    /// Rewrites `if TEST; then COMMAND; fi` as `TEST && COMMAND`.
    fn join_optional_source(&mut self, words: &mut Vec<String>) {
        let is_end = |command: &Pending| command.words == ["fi"];
        let Some(end) = self.pending.iter().take(3).position(is_end) else {
            return;
        };
        let body = Vec::from_iter(self.pending.iter().take(end).map(|it| &it.words[..]));
        let inner = match body[..] {
            [[then, inner @ ..]] | [[then], inner] if then == "then" && words[0] == "if" => inner,
            _ => return,
        };
        *words = [&words[1..], &["&&".to_owned()], inner].concat();
        self.pending.drain(..=end);
    }

    fn is_source(&self, word: &str) -> bool {
        word == "." || (word == "source" && self.is_bash)
    }

    /// Puts the commands of a file before the remaining ones.
    async fn read(&mut self, path: &str) -> Result<(), String> {
        if !path.starts_with('/') {
            return Err(format!("{path:?} is a relative path"));
        }
        if self.files.len() == MAX_FILES {
            return Err(format!("it reads more than {MAX_FILES} files"));
        }
        let text = self.machine.read_text(path).await;
        let text = text.map_err(|error| format!("{path:?} cannot be read: {error}"))?;
        let (file, parsed) = (self.files.len(), commands(&text));
        self.files.push((path.to_owned(), text));
        let parsed = parsed.map_err(|offset| self.unsupported(file, offset))?;
        for command in parsed.into_iter().rev() {
            self.pending.push_front(Pending {
                file,
                offset: command.offset,
                words: command.words,
            });
        }
        Ok(())
    }

    fn unsupported(&self, file: usize, offset: usize) -> String {
        let (path, text) = &self.files[file];
        if text[offset..].starts_with('\r') {
            return format!("{path:?} has Windows line endings");
        }
        let line = 1 + text[..offset].matches('\n').count();
        format!("the effect of line {line} of {path:?} is not certain")
    }

    /// Applies a command that reads no file. Returns `None` if it is not supported.
    fn apply(&mut self, words: &[&str]) -> Option<()> {
        match words {
            _ if words.contains(&"&&") => return None,
            ["set", options @ ..] => self.set(options)?,
            ["export", words @ ..] => {
                // A shell expands all of the words before it assigns any.
                let mut pairs = Vec::new();
                for word in words {
                    pairs.push(match is_name(word) {
                        true => (*word, None),
                        false => self.assignment(word).map(|(name, it)| (name, Some(it)))?,
                    });
                }
                for (name, value) in pairs {
                    self.exported.insert(name.to_owned());
                    self.variables.extend(value.map(|it| (name.to_owned(), it)));
                }
            }
            ["unset", names @ ..] if names.iter().all(|name| is_name(name)) => {
                for name in names {
                    self.variables.remove(*name);
                    self.exported.remove(*name);
                }
            }
            // An expansion such as `${NAME:=value}` would assign a variable.
            [program, arguments @ ..] if HARMLESS_COMMANDS.contains(program) => {
                self.expand_arguments(arguments)?;
            }
            _ => {
                for word in words {
                    let (name, value) = self.assignment(word)?;
                    if self.exports_all {
                        self.exported.insert(name.to_owned());
                    }
                    self.variables.insert(name.to_owned(), value);
                }
            }
        }
        Some(())
    }

    fn set(&mut self, options: &[&str]) -> Option<()> {
        let mut options = options.iter();
        while let Some(option) = options.next() {
            for letter in option.strip_prefix(['-', '+'])?.chars() {
                let name = match letter {
                    'o' => *options.next()?,
                    'a' => "allexport",
                    'u' => "nounset",
                    'e' | 'x' => continue,
                    _ => return None,
                };
                match name {
                    "allexport" => self.exports_all = option.starts_with('-'),
                    "nounset" => self.rejects_unset = option.starts_with('-'),
                    "errexit" | "xtrace" => {}
                    "pipefail" if self.is_bash => {}
                    _ => return None,
                }
            }
        }
        Some(())
    }

    fn assignment<'w>(&self, word: &'w str) -> Option<(&'w str, String)> {
        let (name, value) = word.split_once('=')?;
        let value = expand(value, Position::Assignment, |name, default| {
            self.value(name, default)
        })?;
        (is_name(name) && name != "IFS").then(|| (name, value.concat()))
    }

    fn expand_arguments(&self, words: &[&str]) -> Option<Vec<String>> {
        let mut expanded = Vec::new();
        for word in words {
            expanded.extend(match *word {
                "\"$@\"" | "\"${@}\"" => self.arguments.to_vec(),
                _ => expand(word, Position::Argument, |name, default| {
                    self.value(name, default)
                })?,
            });
        }
        Some(expanded)
    }

    fn expand_path(&self, word: &str) -> Option<String> {
        let [path] = <[String; 1]>::try_from(self.expand_arguments(&[word])?).ok()?;
        Some(path)
    }

    fn value(&self, name: &str, default: Option<&str>) -> Option<String> {
        let is_implicit = |part: &str| IMPLICIT_NAMES.split(' ').any(|known| known == part);
        let may_be_set = is_implicit(name) || name.split('_').any(is_implicit);
        match self.variables.get(name) {
            Some(value) if !value.is_empty() => Some(value.clone()),
            // The shell would exit here.
            None if self.rejects_unset && default.is_none() => None,
            None if may_be_set && !name.starts_with("ETCD_") => None,
            _ => Some(default.unwrap_or_default().to_owned()),
        }
    }
}
