// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::time::Duration;

use super::again::again;
use super::{cache, pypi, say};
use crate::error::Result;
use crate::run::Run;

/// A conda client that is available from PyPI, so that the user needs no conda installation.
const CLIENT: &str = "py-rattler==0.28.0";

const INSTALL: &str = r#"
import asyncio, os, pathlib, sys
from rattler import Gateway, VirtualPackage, install, solve

async def main(staging, prefix, cache, *specs):
    cache = pathlib.Path(cache)
    records = await solve(["conda-forge"], specs, gateway=Gateway(cache_dir=cache / "index"),
                          virtual_packages=VirtualPackage.detect())
    await install(records, staging, alternative_target_prefix=prefix,
                  cache_dir=cache / "packages", execute_link_scripts=False, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
# Do not finalize the interpreter while the client's native threads are still running.
os._exit(0)
"#;

/// Installs conda-forge packages (`name` or `name==version`) and their dependencies into the cache.
/// Returns the prefix, which has the binaries in `bin`. Does not need root.
///
/// # Errors
/// Python 3.10 or pip is missing, or the download fails.
pub fn conda_packages(specs: &[&str]) -> Result<PathBuf> {
    // `env` treats a path that contains "=" as an assignment.
    let name = specs.join("+").replace("==", "-").replace([' ', '='], "");
    let entry = format!("conda/{name}");
    cache::once(&entry, |staging| {
        let client = pypi::unpacked(CLIENT)?;
        say(&format!(
            "downloading {} from conda-forge into the cache",
            specs.join(", ")
        ));
        again("the download", || {
            Run::new("python3")
                .env("PYTHONPATH", &client)
                .args(["-c", INSTALL])
                .arg(staging)
                .arg(cache::root().join(&entry))
                .arg(cache::root().join("conda/downloads"))
                .args(specs)
                .within(Duration::from_secs(900))
                .ok()
                .map(|_| ())
        })
    })
}

/// Returns the path of talosctl.
///
/// # Errors
/// As for [`conda_packages`].
pub fn talosctl() -> Result<PathBuf> {
    Ok(conda_packages(&["talosctl==1.12.6"])?.join("bin/talosctl"))
}
