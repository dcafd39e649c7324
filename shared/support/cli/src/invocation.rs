// SPDX-License-Identifier: Apache-2.0

//! Chooses the name that a plugin uses in its output: `kubectl etcd-health` if kubectl ran it, or
//! `kubectl-etcd_health` if the user did.
//!
//! kubectl passes the full path that it found on PATH as `argv[0]` (kubernetes/kubectl,
//! pkg/cmd/plugin.go). A shell and `sudo` pass the word that was typed. If `argv[0]` equals the
//! result of a PATH search, kubectl therefore ran the plugin or could have.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use base::plugin::Plugin;

#[derive(Clone, Copy, Debug)]
pub struct ProgramNames {
    /// The kubectl command, such as `kubectl etcd-health`.
    pub plugin: &'static str,
    /// The binary's name, such as `kubectl-etcd_health`.
    pub file: &'static str,
}

/// Both plugins, because each mentions the other in its output.
pub const PLUGINS: [ProgramNames; 2] = [
    ProgramNames {
        plugin: Plugin::Health.name(),
        file: "kubectl-etcd_health",
    },
    ProgramNames {
        plugin: Plugin::Replace.name(),
        file: "kubectl-etcd_replace",
    },
];

pub const INSPECT_RUN: ProgramNames = ProgramNames {
    plugin: "kubectl docker-inspect-run",
    file: "docker-inspect-run",
};

/// The file that kubectl runs `kubectl docker-inspect-run` from.
pub const INSPECT_RUN_FOR_KUBECTL: &str = "kubectl-docker_inspect_run";

/// Whether this process was run without kubectl. Unset counts as false.
static RUNS_WITHOUT_KUBECTL: OnceLock<bool> = OnceLock::new();

impl ProgramNames {
    /// Returns the name that this process was invoked by, and records it for all later output.
    pub fn record_invoked_name(&self, argv0: Option<&OsStr>) -> &'static str {
        let on_path = which::which(self.file).ok();
        let is_direct_call = !is_plugin_call(argv0.unwrap_or_default(), on_path);
        // Only tests call this twice. The first result is kept.
        if *RUNS_WITHOUT_KUBECTL.get_or_init(|| is_direct_call) {
            self.file
        } else {
            self.plugin
        }
    }
}

/// Returns whether `argv0` is the absolute path found on PATH, which is what kubectl passes.
fn is_plugin_call(argv0: &OsStr, on_path: Option<PathBuf>) -> bool {
    let invoked_path = Path::new(argv0);
    invoked_path.is_absolute()
        && on_path.is_some_and(|on_path| is_same_path(&on_path, invoked_path))
}

/// Compares paths. Ignores case on Windows, where `which` appends `.EXE` and kubectl `.exe`.
fn is_same_path(on_path: &Path, invoked_path: &Path) -> bool {
    if cfg!(windows) {
        on_path.as_os_str().eq_ignore_ascii_case(invoked_path)
    } else {
        on_path == invoked_path
    }
}

/// Replaces the plugins' commands with their binary names if this process was run directly, because
/// the machine may have no kubectl.
pub fn with_invoked_names(text: &str) -> Cow<'_, str> {
    if RUNS_WITHOUT_KUBECTL.get() == Some(&true) {
        with_binary_names(text)
    } else {
        Cow::Borrowed(text)
    }
}

/// Replaces each plugin's kubectl command with its binary name.
pub fn with_binary_names(text: &str) -> Cow<'_, str> {
    PLUGINS.iter().fold(Cow::Borrowed(text), |text, names| {
        if text.contains(names.plugin) {
            Cow::Owned(text.replace(names.plugin, names.file))
        } else {
            text
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_absolute_path_from_a_path_search_counts_as_a_kubectl_call() {
        let on_path = Some(PathBuf::from("/home/me/.krew/bin/kubectl-etcd_health"));
        let cases = [
            ("/home/me/.krew/bin/kubectl-etcd_health", true),
            ("kubectl-etcd_health", false),
            ("./kubectl-etcd_health", false),
            ("/tmp/kubectl-etcd_health", false),
            ("", false),
        ];
        for (argv0, want) in cases {
            let got = is_plugin_call(OsStr::new(argv0), on_path.clone());
            assert_eq!(got, want, "{argv0:?}");
        }
        assert!(!is_plugin_call(
            OsStr::new("/tmp/kubectl-etcd_health"),
            None
        ));
    }

    #[test]
    fn kubectl_commands_are_replaced_with_binary_names() {
        assert_eq!(
            with_binary_names("`kubectl etcd-replace node n2`, then `kubectl etcd-health`"),
            "`kubectl-etcd_replace node n2`, then `kubectl-etcd_health`"
        );
        assert!(matches!(
            with_binary_names("nothing"),
            Cow::Borrowed("nothing")
        ));
    }
}
