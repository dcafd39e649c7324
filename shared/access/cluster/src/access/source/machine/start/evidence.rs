// SPDX-License-Identifier: Apache-2.0

//! Reads a supervisor's messages, and finds the line of a file that has a value.

use futures_util::future::join_all;
use machine::{CommandOutput, Machine};
use model::{Break, Place, Setting, StartFault};

/// The fault of a manager, and the settings that its peers may want to compare.
pub(crate) type Examined = Option<(Option<Break>, Vec<Setting>)>;

/// Turns a supervisor's error into the fault of its log signature, or else into `otherwise`. Also returns the
/// value that the error names.
pub fn recognize(source: &str, line: &str, otherwise: StartFault) -> (Break, Option<String>) {
    let known = etcd_logs::match_start_error(line)
        .and_then(|error| Some((serde_json::from_value(error.id.into()).ok()?, error.value)));
    let (fault, value) = known.unwrap_or((otherwise, None));
    // klog's header ends with the source position, and its values are quoted several times.
    let text = line
        .split_once(".go:")
        .and_then(|(_, rest)| rest.split_once("] "))
        .map_or(line, |(_, text)| text);
    // The message is shortened, and the runtime's own error comes after several of the kubelet's.
    let text = text
        .rsplit_once("desc = ")
        .filter(|_| fault == StartFault::StartFailed)
        .map_or(text, |(_, error)| error);
    let mut short = text.replace('\\', "");
    let words = text.split(|c: char| !c.is_ascii_hexdigit());
    for id in words.filter(|word| word.len() == 64 && fault == StartFault::StartFailed) {
        short = short.replace(id, &id[..12]);
    }
    let message = etcd_logs::sanitize(&short);
    (Break::new(fault, source, message), value)
}

/// Why a check on a node has no result. What it looks for may or may not be there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    #[error("`{0}` is not installed on the node")]
    MissingProgram(String),
    #[error("a command failed on the node: {0}")]
    Failed(String),
    #[error("the node did not finish the check in time")]
    TimedOut,
    #[error("{path:?} cannot be read: {cause}")]
    Unreadable { path: String, cause: String },
}

impl ScriptError {
    pub(crate) fn unreadable(path: &str, cause: &impl ToString) -> Self {
        Self::Unreadable {
            path: path.to_owned(),
            cause: cause.to_string(),
        }
    }
}

/// Runs a shell script, which must exit with 0 if it finds nothing. The status of a pipeline is that of its last
/// program, so the shell's complaint about a missing one is an error too. Discard it for an optional program.
pub(crate) async fn script_lines(
    machine: &dyn Machine,
    script: &str,
    arguments: &[&str],
) -> Result<Vec<String>, ScriptError> {
    let command = [&["sh", "-c", script, "sh"], arguments].concat();
    match machine.run(&command).await {
        Ok(output) => lines_of(&output),
        Err(error) => Err(ScriptError::Failed(error.to_string())),
    }
}

fn lines_of(output: &CommandOutput) -> Result<Vec<String>, ScriptError> {
    let errors = String::from_utf8_lossy(&output.stderr);
    for line in errors.lines().filter(|line| line.starts_with("sh: ")) {
        // The first is the wording of dash and BusyBox, and the second that of bash.
        if let [.., program, "not found" | "command not found"] =
            Vec::from_iter(line.split(": "))[..]
        {
            return Err(ScriptError::MissingProgram(etcd_logs::sanitize(program)));
        }
    }
    let problem = match (output.code, errors.lines().last()) {
        (Some(0), _) => {
            let text = String::from_utf8_lossy(&output.stdout);
            return Ok(text.lines().map(str::to_owned).collect());
        }
        (Some(_), Some(line)) => etcd_logs::sanitize(line),
        (Some(code), None) => format!("exit status {code}"),
        (None, _) => "it was killed".to_owned(),
    };
    Err(ScriptError::Failed(problem))
}

/// Returns the last matching lines of a unit's journal or, without one, of `file`. They are selected on the node,
/// because a kubelet without an API server logs many lines a second.
pub(crate) async fn log_lines(
    machine: &dyn Machine,
    unit: &str,
    file: &str,
    pattern: &str,
) -> Result<Vec<String>, ScriptError> {
    const SCRIPT: &str = include_str!("evidence.sh");
    script_lines(machine, SCRIPT, &[unit, file, pattern]).await
}

/// The files of a definition, in the order in which they apply.
pub(crate) struct Files(pub Vec<(String, String)>);

impl Files {
    pub async fn read(machine: &dyn Machine, paths: &[&str]) -> Self {
        let texts = join_all(paths.iter().map(|path| machine.read_text(path))).await;
        Self(
            paths
                .iter()
                .zip(texts)
                .filter_map(|(path, text)| Some(((*path).to_owned(), text.ok()?)))
                .collect(),
        )
    }

    /// Returns the last line that is no comment and satisfies `is_wanted`.
    pub fn find(&self, is_wanted: impl Fn(&str) -> bool) -> Option<(Place, &str)> {
        let lines = self.0.iter().flat_map(|(path, text)| {
            (1..)
                .zip(text.lines())
                .map(move |(line, text)| (path, line, text.trim()))
        });
        let (path, line, text) = lines
            .filter(|(.., text)| !text.starts_with(['#', ';']) && is_wanted(text))
            .last()?;
        Some((
            Place {
                path: path.clone(),
                line,
            },
            text,
        ))
    }

    /// Locates a setting by a line that has `key`, and `value` as a whole word.
    pub fn setting(&self, name: &str, key: &str, value: &str) -> Setting {
        let is_part = |c: char| c.is_alphanumeric() || "-_./".contains(c);
        let has_value = |line: &str| {
            line.match_indices(value).any(|(start, _)| {
                !line[start + value.len()..]
                    .trim_start_matches('/')
                    .starts_with(is_part)
            })
        };
        Setting::new(
            name,
            value,
            self.find(|line| line.contains(key) && has_value(line))
                .map(|(place, _)| place),
        )
    }
}

/// Returns the line that a YAML parser's error names.
pub(crate) fn error_place(path: &str, error: &str) -> Option<Place> {
    let digits = error
        .split_once("line ")?
        .1
        .split(|c: char| !c.is_ascii_digit())
        .next()?;
    Some(Place {
        path: path.to_owned(),
        line: digits.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_script_that_fails_has_not_found_nothing() {
        use super::ScriptError::{Failed, MissingProgram};
        let machine = machine::LocalMachine::with_root("/".as_ref());
        for (script, expected) in [
            ("true", Ok(Vec::new())),
            ("echo a; echo warning >&2", Ok(vec!["a".to_owned()])),
            ("{ no-such; } 2>/dev/null | cat", Ok(Vec::new())),
            ("no-such | cat", Err(MissingProgram("no-such".to_owned()))),
            ("echo a; exit 2", Err(Failed("exit status 2".to_owned()))),
            ("echo denied >&2; false", Err(Failed("denied".to_owned()))),
            ("kill -9 $$", Err(Failed("it was killed".to_owned()))),
        ] {
            assert_eq!(
                super::script_lines(&machine, script, &[]).await,
                expected,
                "{script}"
            );
        }
    }

    #[test]
    fn a_value_is_not_found_in_a_comment_or_a_longer_value() {
        let text =
            "path: \"/var/lib/etcd/\"\r\npath: /var/lib/etcd-new\r\n# path: /var/lib/etcd\r\n";
        let files = super::Files(vec![("/f".to_owned(), text.to_owned())]);
        assert_eq!(
            files
                .setting("hostPath", "path", "/var/lib/etcd")
                .place
                .unwrap()
                .line,
            1
        );
    }
}
