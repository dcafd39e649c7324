// SPDX-License-Identifier: Apache-2.0

//! The options for the standard streams and the terminal: `-a`, `-d`, `-i` and `-t`.

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::is_true;
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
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

/// The values of `AttachStdin`, `AttachStdout`, `AttachStderr` and `StdinOnce` in `Config`.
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

const DETACHED: Streams = Streams {
    stdin: false,
    stdout: false,
    stderr: false,
    stdin_once: false,
};

/// Returns the flags that the docker CLI sets without `--detach`, given `--interactive` and the values of
/// `--attach` (docker/cli `cli/command/container/opts.go`).
fn foreground_streams(interactive: bool, attach: &[&str]) -> Streams {
    let stdin = interactive || attach.contains(&"stdin");
    let attaches_outputs = attach.is_empty();
    Streams {
        stdin,
        stdout: attaches_outputs || attach.contains(&"stdout"),
        stderr: attaches_outputs || attach.contains(&"stderr"),
        stdin_once: interactive && stdin,
    }
}

/// Adds the simplest options that reproduce the stream flags, or else records which will differ.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    let interactive = is_true(view.config("OpenStdin"));
    let wanted = Streams {
        stdin: is_true(view.config("AttachStdin")),
        stdout: is_true(view.config("AttachStdout")),
        stderr: is_true(view.config("AttachStderr")),
        stdin_once: is_true(view.config("StdinOnce")),
    };
    if interactive {
        spec.add_switch("--interactive", "Config.OpenStdin");
    }
    if is_true(view.config("Tty")) {
        spec.add_switch("--tty", "Config.Tty");
    }
    let without_attach = foreground_streams(interactive, &[]);
    if wanted == without_attach {
        return;
    }
    if wanted == DETACHED {
        spec.detach = true;
        // Podman does not record attached streams, so the container may have run in the foreground.
        spec.streams_unknown = view.facts.podman;
        return;
    }
    if let Some(attach) = ATTACH_COMBINATIONS
        .iter()
        .find(|attach| foreground_streams(interactive, attach) == wanted)
    {
        for stream in *attach {
            spec.add_option("--attach", *stream, "Config.AttachStdin");
        }
        return;
    }
    // No options give this combination, so another API client set it. Use the closest one, and record each
    // difference as a loss. Only `StdinOnce` affects how the process runs.
    spec.detach = !(wanted.stdout || wanted.stderr || wanted.stdin);
    let actual = match spec.detach {
        true => DETACHED,
        false => without_attach,
    };
    for (field, wanted, actual) in [
        ("Config.AttachStdin", wanted.stdin, actual.stdin),
        ("Config.AttachStdout", wanted.stdout, actual.stdout),
        ("Config.AttachStderr", wanted.stderr, actual.stderr),
    ] {
        if wanted != actual {
            spec.add_harmless_loss(
                field,
                format!("no combination of options sets it to {wanted}; this only affects how a client attaches"),
            );
        }
    }
    if wanted.stdin_once != actual.stdin_once {
        let why = format!("no combination of options sets it to {}", wanted.stdin_once);
        spec.add_loss("Config.StdinOnce", why);
    }
}
