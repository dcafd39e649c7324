// SPDX-License-Identifier: Apache-2.0

//! `docker-inspect-run` prints the exact command that creates a container.

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::report_panics();
    docker_inspect_run::run(std::env::args_os().collect())
}
