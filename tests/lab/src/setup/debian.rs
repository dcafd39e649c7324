// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::again::again;
use super::apt_sources::{self, Archive};
use super::{cache, say};
use crate::error::{LabError, Result};
use crate::files;
use crate::lock::FileLock;
use crate::run::Run;

/// Names a Debian mirror to use instead of the one that is found.
const MIRROR: &str = "LAB_DEBIAN_MIRROR";

/// Unpacks packages of a Debian suite into the cache. They are not installed, so this needs no root,
/// starts no service and works for any suite.
///
/// # Errors
/// When there is no apt, or the download fails.
pub fn unpacked(suite: &str, packages: &[&str]) -> Result<PathBuf> {
    cache::once(
        &format!("debian/{suite}-{}", packages.join("+")),
        |target| {
            if which::which("apt-get").is_err() || which::which("dpkg-deb").is_err() {
                return Err(LabError::Missing {
                    what: format!("apt-get and dpkg-deb to unpack packages of Debian {suite}"),
                    install: "run the lab on Debian or Ubuntu".to_owned(),
                });
            }
            say(&format!(
                "downloading {} from Debian {suite} into the cache",
                packages.join(", ")
            ));
            again("the download", || unpack(Some(suite), packages, target))
        },
    )
}

/// Prometheus's promtool. Installing the package would start the server.
///
/// # Errors
/// As [`unpacked`].
pub fn promtool() -> Result<PathBuf> {
    Ok(unpacked("bookworm", &["prometheus"])?.join("usr/bin/promtool"))
}

/// Downloads from a Debian suite, or from this machine's own sources, with private package lists.
fn unpack(suite: Option<&str>, packages: &[&str], target: &Path) -> Result<()> {
    // The lists are kept, because they take longer to fetch and read than most packages.
    let name = format!("apt-{}", suite.unwrap_or("own"));
    let _lock = FileLock::take(&cache::root().join("locks").join(&name))?;
    let root = cache::root().join(name);
    for part in ["lists/partial", "cache/archives/partial"] {
        files::create_dir(root.join(part))?;
    }
    let at = root.display();
    let mut options = vec![
        format!("Dir::State::lists={at}/lists"),
        format!("Dir::Cache={at}/cache"),
        "Dir::Cache::pkgcache=pkgcache.bin".to_owned(),
        "Dir::State::status=/dev/null".to_owned(),
        "APT::Sandbox::User=root".to_owned(),
        "Acquire::Languages=none".to_owned(),
    ];
    if let Some(suite) = suite {
        let source = archive()?.source_line("deb", suite);
        files::write(root.join("sources.list"), source)?;
        options.push(format!("Dir::Etc::sourcelist={at}/sources.list"));
        options.push("Dir::Etc::sourceparts=/nonexistent".to_owned());
    }
    let downloads =
        tempfile::tempdir().map_err(LabError::file("create", "a temporary directory"))?;
    let apt_get = || {
        Run::new("apt-get")
            .args(options.iter().flat_map(|option| ["-o", option]))
            .dir(&downloads)
            .within(Duration::from_secs(600))
    };
    apt_get().args(["update", "-qq"]).ok()?;
    apt_get().arg("download").args(packages).ok()?;
    for deb in fs::read_dir(&downloads)
        .map_err(LabError::file("read", downloads.path()))?
        .flatten()
    {
        Run::new("dpkg-deb")
            .arg("-x")
            .arg(deb.path())
            .arg(target)
            .ok()?;
    }
    Ok(())
}

fn archive() -> Result<Archive> {
    let mirror = std::env::var(MIRROR).ok().filter(|uri| !uri.is_empty());
    if let (None, Some(own)) = (&mirror, apt_sources::load()) {
        return Ok(own);
    }
    // Ubuntu's sources name no Debian archive, but Ubuntu packages its signing keys and its address.
    let files = cache::once("debian/archive", |target| {
        again("the download", || {
            unpack(
                None,
                &["debian-archive-keyring", "python-apt-common"],
                target,
            )
        })
    })?;
    let packaged = || {
        let text =
            fs::read_to_string(files.join("usr/share/python-apt/templates/Debian.info")).ok()?;
        let (_, sid) = text.split_once("Suite: sid\n")?;
        sid.lines()
            .find_map(|line| line.strip_prefix("BaseURI: "))
            .map(str::to_owned)
    };
    let keyring = files.join("usr/share/keyrings/debian-archive-keyring.gpg");
    Ok(Archive {
        uri: mirror.or_else(packaged).ok_or_else(|| LabError::Missing {
            what: "the address of a Debian mirror".to_owned(),
            install: format!("set {MIRROR} to its URL"),
        })?,
        signed_by: Some(keyring.display().to_string()),
    })
}
