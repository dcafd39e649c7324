// SPDX-License-Identifier: Apache-2.0

//! The options for the standard streams and the terminal: `-a`, `-d`, `-i` and `-t`.

use super::view::{Family, View};
use crate::inspect::json::flag;
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: Family = Family {
    fields: &[
        "Config.AttachStdin",
        "Config.AttachStdout",
        "Config.AttachStderr",
        "Config.OpenStdin",
        "Config.StdinOnce",
        "Config.Tty",
    ],
    emit,
};

/// The four flags of `Config` that options set together.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Streams {
    stdin: bool,
    stdout: bool,
    stderr: bool,
    stdin_once: bool,
}

/// Every non-empty set of `--attach` values.
const ATTACH_COMBINATIONS: [&[&str]; 7] = [
    &["stdin"],
    &["stdout"],
    &["stderr"],
    &["stdin", "stdout"],
    &["stdin", "stderr"],
    &["stdout", "stderr"],
    &["stdin", "stdout", "stderr"],
];

/// Returns the flags that the docker CLI sets for these options (docker/cli
/// `cli/command/container/opts.go`).
fn streams_for(interactive: bool, detach: bool, attach: &[&str]) -> Streams {
    if detach {
        return Streams {
            stdin: false,
            stdout: false,
            stderr: false,
            stdin_once: false,
        };
    }
    let stdin = interactive || attach.contains(&"stdin");
    let attaches_outputs = attach.is_empty();
    Streams {
        stdin,
        stdout: attaches_outputs || attach.contains(&"stdout"),
        stderr: attaches_outputs || attach.contains(&"stderr"),
        stdin_once: interactive && stdin,
    }
}

fn emit(view: &View<'_>, spec: &mut RunSpec) {
    let interactive = flag(view.config("OpenStdin"));
    let wanted = Streams {
        stdin: flag(view.config("AttachStdin")),
        stdout: flag(view.config("AttachStdout")),
        stderr: flag(view.config("AttachStderr")),
        stdin_once: flag(view.config("StdinOnce")),
    };
    if interactive {
        spec.switch("--interactive", "Config.OpenStdin");
    }
    if flag(view.config("Tty")) {
        spec.switch("--tty", "Config.Tty");
    }
    if streams_for(interactive, false, &[]) == wanted {
        return;
    }
    if streams_for(interactive, true, &[]) == wanted {
        spec.detach = true;
        spec.streams_unknown = view.facts.podman;
        return;
    }
    if let Some(attach) = ATTACH_COMBINATIONS
        .iter()
        .find(|attach| streams_for(interactive, false, attach) == wanted)
    {
        for stream in *attach {
            spec.option("--attach", *stream, "Config.AttachStdin");
        }
        return;
    }
    // Another API client set this combination. Only StdinOnce affects how the process runs.
    spec.detach = !(wanted.stdout || wanted.stderr || wanted.stdin);
    let actual = streams_for(interactive, spec.detach, &[]);
    for (field, wanted, actual) in [
        ("Config.AttachStdin", wanted.stdin, actual.stdin),
        ("Config.AttachStdout", wanted.stdout, actual.stdout),
        ("Config.AttachStderr", wanted.stderr, actual.stderr),
    ] {
        if wanted != actual {
            spec.note(
                field,
                format!("no combination of options sets it to {wanted}; this only affects how a client attaches"),
            );
        }
    }
    if wanted.stdin_once != actual.stdin_once {
        spec.loss(
            "Config.StdinOnce",
            format!("no combination of options sets it to {}", wanted.stdin_once),
        );
    }
}
