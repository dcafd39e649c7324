// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;

use super::checksums::sha256;
use super::command::unusable;
use super::package::{self, Package};
use super::platform;

/// The `repository` setting of Cargo.toml. It is empty until the project is published.
pub const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

/// The name of an archive.
pub fn archive_name(package: &Package, version: &str, platform: &platform::Platform) -> String {
    format!("{}_{version}_{}.tar.gz", package.krate, platform.label())
}

/// Writes krew's manifest of every program from its template, with the platforms whose archives
/// lie in `archives`. Returns the manifests written.
///
/// # Errors
/// A template cannot be read, or a manifest not be written.
pub fn write(
    templates: &Path,
    archives: &Path,
    to: &Path,
    version: &str,
    repository: &str,
) -> Result<Vec<PathBuf>, ShownError> {
    fs::create_dir_all(to).map_err(|error| unusable(to, error))?;
    let mut written = Vec::new();
    for package in &package::ALL {
        let template = templates.join(format!("{}.yaml", package.krew));
        let text = fs::read_to_string(&template).map_err(|error| unusable(&template, error))?;
        let platforms = platforms(package, archives, version, repository)?;
        if platforms.is_empty() {
            continue;
        }
        let text = render(&text, version, repository, &platforms);
        let path = to.join(format!("{}.yaml", package.krew));
        fs::write(&path, text).map_err(|error| unusable(&path, error))?;
        written.push(path);
    }
    Ok(written)
}

/// The template's comment lines say how it is used and are left out.
fn render(template: &str, version: &str, repository: &str, platforms: &str) -> String {
    let homepage = match repository {
        "" => String::new(),
        _ => format!("  homepage: {repository}\n"),
    };
    let lines = template.lines().filter(|line| !line.starts_with('#'));
    let text: String = lines.map(|line| format!("{line}\n")).collect();
    text.replace("{{version}}", version)
        .replace("{{homepage}}\n", &homepage)
        .replace("{{platforms}}\n", platforms)
}

fn platforms(
    package: &Package,
    archives: &Path,
    version: &str,
    repository: &str,
) -> Result<String, ShownError> {
    // krew requires a URI even when `--archive` names the file.
    let location = match repository {
        "" => "file://.".to_owned(),
        _ => format!("{repository}/releases/download/{version}"),
    };
    let mut text = String::new();
    for platform in &platform::ALL {
        let name = archive_name(package, version, platform);
        let archive = archives.join(&name);
        if !archive.is_file() {
            continue;
        }
        let sha256 = sha256(&archive).map_err(|error| unusable(&archive, error))?;
        text.push_str(&format!(
            "  - selector:\n      matchLabels:\n        os: {}\n        arch: {}\n    \
             uri: {location}/{name}\n    sha256: {sha256}\n    bin: {}{}\n",
            platform.os,
            platform.arch,
            package.program,
            platform.suffix()
        ));
    }
    Ok(text)
}
