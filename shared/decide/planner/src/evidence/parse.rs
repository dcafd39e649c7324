// SPDX-License-Identifier: Apache-2.0

//! Splits printed advice into program invocations, so that `lookup` can tell which of them a test runs. It
//! understands only the shell syntax that we print.

const SEPARATORS: [&str; 8] = ["&&", "||", " | ", "; ", "$(", "<(", " -- ", "\n"];
/// Words that are followed by the command that they run.
const WRAPPER_WORDS: [&str; 15] = [
    "$", "!", "{", "-E", "-c", "-ec", "sh", "bash", "do", "env", "exec", "if", "sudo", "then",
    "until",
];
const BUILTINS: [&str; 11] = [
    "}", "cd", "done", "echo", "exit", "fi", "printf", "set", "test", "true", "umask",
];

/// Returns the words of each simple command, including those that ssh, sudo or bash runs.
pub(super) fn invocations(command: &str) -> Vec<Vec<String>> {
    // The plugins' own commands are not looked up, and their arguments can contain any text.
    let is_ours = |line: &&str| line.starts_with("kubectl etcd-");
    let command = Vec::from_iter(command.split(" &&\n").filter(|it| !is_ours(it))).join("\n");
    let text = command
        .replace("ssh -t ", "ssh ")
        .replace(['\'', '"', '\\'], "");
    let text = SEPARATORS
        .iter()
        .fold(text, |text, it| text.replace(it, "\n"));
    let mut commands = Vec::new();
    for line in text.lines() {
        // Drop the parentheses of subshells and substitutions from each word.
        let words = Vec::from_iter(
            line.split_whitespace()
                .map(|it| it.trim_start_matches('(').split(')').next().unwrap_or(it)),
        );
        let mut rest = &words[..];
        while let [program, arguments @ ..] = rest {
            rest = match *program {
                // Skip one argument: the host, the new root, or the variable of `env -u`.
                "ssh" | "chroot" | "-u" => arguments.get(1..).unwrap_or_default(),
                _ if WRAPPER_WORDS.contains(program) || program.contains('=') => arguments,
                _ if BUILTINS.contains(program) => &[],
                _ => {
                    let name = program.rsplit('/').next().unwrap_or(program);
                    // `docker exec` and similar commands only wrap etcdctl, which is parsed next.
                    let inner = arguments.iter().position(|it| it.ends_with("etcdctl"));
                    let (outer, inner) = arguments.split_at(inner.unwrap_or(arguments.len()));

                    let invocation = std::iter::once(&name).chain(outer);
                    commands.push(invocation.map(ToString::to_string).collect());
                    inner
                }
            };
        }
    }
    commands
}

/// Returns the commands in a text: those in backticks, and those on the lines below a numbered step.
pub fn commands_in_text(text: &str) -> impl Iterator<Item = &str> {
    let is_command = |span: &&str| {
        span.contains(".sh")
            || span.split_once(' ').is_some_and(|(program, _)| {
                program.starts_with(|c: char| c.is_ascii_lowercase())
                    && program
                        .chars()
                        .all(|c| c.is_ascii_alphanumeric() || c == '-')
            })
    };
    // Every second piece is inside backticks. `script::step` indents commands by five spaces.
    let quoted = text.split('`').skip(1).step_by(2).filter(is_command);
    quoted.chain(text.lines().filter_map(|line| line.strip_prefix("     ")))
}
