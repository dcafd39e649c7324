// SPDX-License-Identifier: Apache-2.0
//! The names of this program as a standalone binary, a docker plugin and a kubectl plugin.

use std::ffi::OsStr;
use std::path::Path;

use cli::invocation::{INSPECT_RUN, INSPECT_RUN_FOR_KUBECTL};

use crate::plugin_call::PLUGIN_NAME;

/// Returns the name that the program was invoked by. docker and kubectl each require a different file
/// name.
pub fn invoked_name(argv0: Option<&OsStr>) -> String {
    let file = argv0.and_then(|argv0| Path::new(argv0).file_stem());
    let file = file.unwrap_or_default().to_string_lossy();
    if file == INSPECT_RUN_FOR_KUBECTL {
        INSPECT_RUN.plugin.to_owned()
    } else if file.strip_prefix("docker-") == Some(PLUGIN_NAME) {
        format!("docker {PLUGIN_NAME}")
    } else {
        INSPECT_RUN.file.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_invoked_name_depends_on_the_file_name() {
        let cases = [
            (
                "/root/.docker/cli-plugins/docker-inspectrun",
                "docker inspectrun",
            ),
            (
                "/root/.krew/bin/kubectl-docker_inspect_run",
                "kubectl docker-inspect-run",
            ),
            ("docker-inspect-run", "docker-inspect-run"),
            ("", "docker-inspect-run"),
        ];
        for (argv0, want) in cases {
            assert_eq!(invoked_name(Some(OsStr::new(argv0))), want);
        }
    }
}
