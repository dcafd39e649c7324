// SPDX-License-Identifier: Apache-2.0
//! The default output format: a command that can be pasted into a shell.

use base::shell::quote;

use crate::inspect::spec::{RunSpec, Value};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShellStyle {
    /// Prints the command on one line, apart from newlines within values.
    pub one_line: bool,
    pub verb: Verb,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verb {
    /// `docker run`, or `docker create` and `docker start` if one command is not enough.
    #[default]
    Run,
    /// `docker create`, without a start.
    Create,
}

/// Renders the command for a shell. If `docker run` is not enough, renders a script of `docker
/// create`, `docker network connect` and `docker start`.
pub fn shell(spec: &RunSpec, style: ShellStyle) -> String {
    let program = spec.program();
    let is_single_run = style.verb == Verb::Run && !spec.needs_script();
    let (option_break, and_then) = match style.one_line {
        true => (" ", " && "),
        false => (" \\\n  ", " &&\n"),
    };
    let mut text = String::new();
    if spec.redacted {
        text.push_str(if style.one_line {
            // A `#` would comment out the whole line, so the note is an argument of the no-op `:`.
            ": 'REDACTED: values are masked, so this does not create the same container' && "
        } else {
            "# REDACTED: values are masked, so this does not create the same container\n"
        });
    }
    if !spec.unset_variables.is_empty() {
        // `--env NAME` would otherwise copy the value from the caller's environment.
        text.push_str("env");
        for name in &spec.unset_variables {
            text.push_str(&format!(" -u {}", quote(name)));
        }
        text.push(' ');
    }
    text.extend([program, if is_single_run { " run" } else { " create" }]);
    if is_single_run && spec.detach {
        text.push_str(" --detach");
    }
    for option in &spec.options {
        text.push_str(option_break);
        text.push_str(option.flag);
        match &option.value {
            None => {}
            Some(Value::Word(word)) => {
                // Joining with "=" prevents the value from being read as an option.
                let needs_equals = word.starts_with('-') || word.is_empty();
                text.push(if needs_equals { '=' } else { ' ' });
                text.push_str(&quote(word));
            }
            Some(Value::File { prefix, content }) => {
                text.push_str(&format!(" {prefix}<(printf %s {})", quote(content)));
            }
        }
    }
    text.push_str(option_break);
    text.push_str(&quote(&spec.image));
    for word in &spec.command {
        text.push(' ');
        text.push_str(&quote(word));
    }
    for connect in &spec.connects {
        if connect.reconnect {
            let network = quote(&connect.network);
            text.push_str(&format!(
                "{and_then}{program} network disconnect {network} {}",
                quote(&spec.name)
            ));
        }
        text.push_str(and_then);
        text += &format!("{program} network connect");
        for (option, value) in &connect.options {
            text += &format!(" {option} {}", quote(value));
        }
        text += &format!(" {} {}", quote(&connect.network), quote(&spec.name));
    }
    if style.verb == Verb::Run && !is_single_run {
        text.push_str(&format!("{and_then}{program} start {}", quote(&spec.name)));
    }
    text
}
