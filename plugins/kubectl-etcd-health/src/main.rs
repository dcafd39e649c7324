// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-health` reports what is wrong with an etcd cluster, why, and what to do.

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::run_main(kubectl_etcd_health::run)
}
