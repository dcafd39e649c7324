// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;

use super::archive::{self, Entry};
use super::manifest::{REPOSITORY, archive_name};
use super::package::{self, Package};
use super::platform::Platform;
use super::{build, check, checksums, image, index, manifest, notices, sbom};

/// `cargo xtask dist`
#[derive(Args, Debug)]
pub struct Dist {
    /// Build for this target (default: this machine's static one where its standard library is installed)
    #[arg(long, value_name = "TRIPLE")]
    target: Option<String>,
    /// Take the binaries from this directory instead of building them
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Build nothing: make checksums, manifests and index of the archives that lie in --out
    #[arg(long, conflicts_with_all = ["target", "from", "twice"])]
    collect: bool,
    /// Build once more, from nothing and elsewhere, and fail unless both give the same archives
    #[arg(long, conflicts_with = "from")]
    twice: bool,
    /// Where everything goes
    #[arg(long, value_name = "DIR", default_value = "target/dist")]
    out: PathBuf,
    /// The repository whose releases hold the archives (default: `repository` in Cargo.toml)
    #[arg(long, value_name = "URL", default_value = REPOSITORY)]
    repository: String,
}

/// The version with krew's `v`.
pub(super) const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));

impl Dist {
    /// Builds, packs, and describes what was packed.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let root = root()?;
        let out = root.join(&self.out);
        fs::create_dir_all(&out).map_err(|error| unusable(&out, error))?;
        if !self.collect {
            let target = match &self.target {
                Some(target) => target.clone(),
                None => build::default_target(printer)?,
            };
            let platform = Platform::of(&target)?;
            let programs = match &self.from {
                Some(folder) => folder.clone(),
                None => build::build(&root, &target, "dist", &root.join("target/dist-build"))?,
            };
            check::binaries(&programs, &platform, printer)?;
            if platform.os == "linux" && !image::can_hold(&programs) {
                printer
                    .warning("no container image is written, because the plugins are not static");
            }
            let archives = pack_release(&root, &programs, &target, &out)?;
            if self.twice {
                same_again(&root, &target, &archives, printer)?;
            }
            sbom::write(&root, &target, &out, VERSION)?;
        }
        let mut files = files_of(&out)?;
        files.sort();
        let sums = checksums::write(&out, &files).map_err(|error| unusable(&out, error))?;
        let templates = root.join("krew/templates");
        let to = out.join("krew");
        let manifests = manifest::write(&templates, &out, &to, VERSION, &self.repository)?;
        index::write(&out.join("krew-index"), &manifests, VERSION)?;
        for file in files.iter().chain([&sums]).chain(&manifests) {
            printer.data(&file.display().to_string());
        }
        printer.data(&out.join("krew-index").display().to_string());
        Ok(ExitCode::SUCCESS)
    }
}

/// Packs the binaries in `programs` for this machine. Returns each one's krew manifest and archive.
pub fn pack_for_krew(programs: &Path, out: &Path) -> Result<Vec<(PathBuf, PathBuf)>, ShownError> {
    let root = root()?;
    fs::create_dir_all(out).map_err(|error| unusable(out, error))?;
    // These archives are not distributed, so they need no notices.
    let archives = pack(&root, programs, &Platform::of_this_machine()?, out, |_| {
        Ok(Vec::new())
    })?;
    let manifests = manifest::write(&root.join("krew/templates"), out, out, VERSION, REPOSITORY)?;
    Ok(manifests.into_iter().zip(archives).collect())
}

fn root() -> Result<PathBuf, ShownError> {
    let root = crate::repository();
    root.canonicalize().map_err(|error| unusable(&root, error))
}

pub(crate) fn unusable(path: &Path, error: std::io::Error) -> ShownError {
    ShownError::failed(format!("\"{}\" cannot be read or written", path.display())).caused_by(error)
}

/// The archives with their notices and, if the plugins are static, the image.
fn pack_release(
    root: &Path,
    programs: &Path,
    target: &str,
    out: &Path,
) -> Result<Vec<PathBuf>, ShownError> {
    let platform = Platform::of(target)?;
    let notices = |package: &Package| notices::collect(root, package, target);
    let mut archives = pack(root, programs, &platform, out, notices)?;
    if image::can_hold(programs) {
        archives.push(image::write(programs, &platform, out, notices)?);
    }
    Ok(archives)
}

/// One archive per program: the program, the completion helper, the licence, its notices, its manual page and
/// the files of its `deploy` directory.
fn pack(
    root: &Path,
    programs: &Path,
    platform: &Platform,
    out: &Path,
    notices: impl Fn(&Package) -> Result<Vec<Entry>, ShownError>,
) -> Result<Vec<PathBuf>, ShownError> {
    let mut archives = Vec::new();
    for package in &package::ALL {
        let path = out.join(archive_name(package, VERSION, platform));
        let mut entries = entries(root, programs, package, platform)?;
        entries.extend(notices(package)?);
        archive::write(&path, entries).map_err(|error| unusable(&path, error))?;
        archives.push(path);
    }
    Ok(archives)
}

fn entries(
    root: &Path,
    programs: &Path,
    package: &Package,
    platform: &Platform,
) -> Result<Vec<Entry>, ShownError> {
    let read = |path: PathBuf| fs::read(&path).map_err(|error| unusable(&path, error));
    let program = format!("{}{}", package.program, platform.suffix());
    let page = format!("{}.1", package.krate);
    let mut entries = vec![
        Entry {
            content: read(programs.join(&program))?,
            name: program,
            executable: true,
        },
        Entry {
            content: read(root.join("LICENSE"))?,
            name: "LICENSE".to_owned(),
            executable: false,
        },
        Entry {
            content: read(root.join("docs/man").join(&page))?,
            name: page,
            executable: false,
        },
    ];
    let deploy = fs::read_dir(root.join("plugins").join(package.krate).join("deploy"));
    for file in deploy.into_iter().flatten().flatten() {
        entries.push(Entry {
            content: read(file.path())?,
            name: file.file_name().to_string_lossy().into_owned(),
            executable: false,
        });
    }
    // Windows has no shell for it; `completion install` copies the program there.
    if platform.os != "windows" {
        let (name, text) = package.helper();
        entries.push(Entry {
            name,
            content: text.into_bytes(),
            executable: true,
        });
    }
    Ok(entries)
}

/// Builds once more, from nothing and elsewhere, and compares.
fn same_again(
    root: &Path,
    target: &str,
    archives: &[PathBuf],
    printer: Printer,
) -> Result<(), ShownError> {
    let elsewhere = root.join("target/dist-again");
    if elsewhere.exists() {
        fs::remove_dir_all(&elsewhere).map_err(|error| unusable(&elsewhere, error))?;
    }
    let programs = build::build(root, target, "dist", &elsewhere.join("build"))?;
    for again in pack_release(root, &programs, target, &elsewhere)? {
        let name = again.file_name().unwrap_or_default();
        let first = archives
            .iter()
            .find(|path| path.file_name() == Some(name))
            .ok_or_else(|| ShownError::failed("an archive is missing"))?;
        let sum = |path: &Path| checksums::sha256(path).map_err(|error| unusable(path, error));
        let (one, two) = (sum(first)?, sum(&again)?);
        let name = name.to_string_lossy();
        if one != two {
            return Err(ShownError::failed(format!(
                "two builds of {name} differ: sha256 {one} and {two}"
            ))
            .with_hint(format!(
                "compare \"{}\" with \"{}\"",
                first.display(),
                again.display()
            )));
        }
        printer.data(&format!("built twice, the same: {one}  {name}"));
    }
    fs::remove_dir_all(&elsewhere).map_err(|error| unusable(&elsewhere, error))
}

/// What a release offers for download, whichever run made it.
fn files_of(out: &Path) -> Result<Vec<PathBuf>, ShownError> {
    let entries = fs::read_dir(out).map_err(|error| unusable(out, error))?;
    Ok(entries
        .flatten()
        .filter(|entry| is_of(&entry.file_name().to_string_lossy(), VERSION))
        .map(|entry| entry.path())
        .filter(|path| path.is_file())
        .collect())
}

/// Whether a file is of this version: 0.1.1 is not 0.1.10.
fn is_of(name: &str, version: &str) -> bool {
    name.contains(&format!("_{version}_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_another_version_left_is_not_released() {
        let name = archive_name(&package::ALL[0], "v0.1.1", &super::super::platform::ALL[0]);
        assert!(is_of(&name, "v0.1.1"), "{name}");
        assert!(!is_of(&name, "v0.1.10"), "{name}");
        assert!(!is_of(&name.replace("v0.1.1", "v0.1.10"), "v0.1.1"));
    }
}
