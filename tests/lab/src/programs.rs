// SPDX-License-Identifier: Apache-2.0

//! Finds the workspace's programs, which `cargo xtask test` builds first. Cargo names only those of the package
//! under test.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The path of a program, as a constant of an integration test.
#[macro_export]
macro_rules! program {
    ($name:literal) => {
        concat!(env!("CARGO_TARGET_TMPDIR"), "/../debug/", $name)
    };
}

/// The path of etcd-health, in the profile of the running program.
pub fn health_binary() -> &'static Path {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let own = std::env::current_exe().unwrap();
        let mut paths = own.ancestors().map(|it| it.join("kubectl-etcd_health"));
        let found = paths.find(|it| it.exists());
        found.expect("the plugins are not built; run `cargo xtask test`")
    });
    &PATH
}
