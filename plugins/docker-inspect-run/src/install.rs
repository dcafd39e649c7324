// SPDX-License-Identifier: Apache-2.0
//! Implements `install-plugin`, which makes this binary available as `docker inspectrun`.

use std::env::consts::EXE_SUFFIX;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use base::error::ShownError;
use cli::output::Printer;
use cli::system::link_program;

use crate::plugin_call::{METADATA_COMMAND, PLUGIN_NAME, is_this_plugins_metadata};
use cli::invocation::{INSPECT_RUN, INSPECT_RUN_FOR_KUBECTL};

/// Links this binary into docker's plugin directory under the name that docker requires.
pub fn install(
    dir: Option<&Path>,
    docker_config_dir: Option<&Path>,
    printer: Printer,
) -> Result<(), ShownError> {
    let dir = match (dir, docker_config_dir) {
        (Some(dir), _) => dir.to_owned(),
        (None, Some(config)) => config.join("cli-plugins"),
        (None, None) => default_dir()?,
    };
    let create_error = |path: &Path, error: std::io::Error| {
        ShownError::failed(format!("cannot create \"{}\"", path.display()))
            .caused_by(error)
            .with_hint(
                "choose another Docker plugin directory with `--dir`, such as \
                 /usr/local/lib/docker/cli-plugins",
            )
    };
    let program = std::env::current_exe()
        .and_then(|path| path.canonicalize())
        .map_err(|error| {
            ShownError::failed("cannot find the path of this binary").caused_by(error)
        })?;
    std::fs::create_dir_all(&dir).map_err(|error| create_error(&dir, error))?;
    let link = dir.join(format!("docker-{PLUGIN_NAME}{EXE_SUFFIX}"));
    if let Ok(existing) = std::fs::symlink_metadata(&link) {
        let is_this_binary = link.canonicalize().is_ok_and(|real| real == program);
        if is_this_binary && !existing.is_symlink() {
            printer.note(&format!("\"{}\" is already this binary", link.display()));
            return Ok(());
        }
        // `exists` is false for a dangling link, which can be replaced.
        if !is_this_binary && link.exists() && !is_this_plugin(&link) {
            return Err(ShownError::refused(format!(
                "\"{}\" already exists and is a different binary",
                link.display()
            ))
            .with_hint("check that file, move it elsewhere, and try again"));
        }
    }
    let target = stable_link_target(&program, &link, std::env::var_os("PATH").as_deref());
    link_program(&target, &link).map_err(|error| create_error(&link, error))?;
    printer.data(&format!("docker {PLUGIN_NAME}: {}", link.display()));
    Ok(())
}

/// Checks a plugin's metadata to find out whether it is an earlier version of this one.
fn is_this_plugin(plugin: &Path) -> bool {
    let answer = Command::new(plugin).arg(METADATA_COMMAND).output();
    answer.is_ok_and(|output| is_this_plugins_metadata(&output.stdout))
}

/// Chooses a link target that survives upgrades. krew and other package managers delete each version's
/// directory, but keep a link on PATH to the newest version.
fn stable_link_target(program: &Path, link: &Path, search_path: Option<&OsStr>) -> PathBuf {
    let links_to_program = |candidate: &PathBuf| {
        candidate.is_absolute()
            && candidate != link
            && candidate.is_symlink()
            && candidate.canonicalize().is_ok_and(|real| real == program)
    };
    let folders = search_path.into_iter().flat_map(std::env::split_paths);
    folders
        .flat_map(|folder| {
            [INSPECT_RUN.file, INSPECT_RUN_FOR_KUBECTL]
                .map(|name| folder.join(format!("{name}{EXE_SUFFIX}")))
        })
        .find(links_to_program)
        .unwrap_or_else(|| program.to_owned())
}

fn default_dir() -> Result<PathBuf, ShownError> {
    if let Some(config) = std::env::var_os("DOCKER_CONFIG").filter(|value| !value.is_empty()) {
        return Ok(PathBuf::from(config).join("cli-plugins"));
    }
    let home = etcetera::home_dir()
        .map_err(|error| ShownError::failed("cannot find the home directory").caused_by(error))?;
    Ok(home.join(".docker/cli-plugins"))
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn an_unrelated_plugin_with_the_same_name_is_not_replaced() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        let printer = Printer::new(true, true);
        let link = dir.path().join("docker-inspectrun");
        for theirs in ["a file", "a link"] {
            let file = dir.path().join("theirs");
            std::fs::write(&file, "theirs")?;
            if theirs == "a link" {
                symlink(&file, &link)?;
            } else {
                std::fs::rename(&file, &link)?;
            }
            assert!(install(Some(dir.path()), None, printer).is_err());
            assert_eq!(std::fs::read_to_string(&link)?, "theirs", "{theirs}");
            std::fs::remove_file(&link)?;
        }
        symlink("/no/such/version/docker-inspect-run", &link)?;
        for _ in 0..2 {
            assert!(install(Some(dir.path()), None, printer).is_ok());
            assert!(link.exists());
        }
        Ok(())
    }

    #[test]
    fn a_symlink_on_path_is_preferred_to_the_versioned_binary() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        let dir = dir.path().canonicalize()?;
        let [bin, store, plugins] = ["bin", "store/v1", "plugins"].map(|name| dir.join(name));
        for folder in [&bin, &store, &plugins] {
            std::fs::create_dir_all(folder)?;
        }
        let program = store.join("docker-inspect-run");
        std::fs::write(&program, "")?;
        let link = plugins.join("docker-inspectrun");
        let path = std::env::join_paths([&store, &plugins, &bin]).unwrap_or_default();
        let link_target = || stable_link_target(&program, &link, Some(&path));
        // The binary's directory is on PATH, but only a symlink counts.
        assert_eq!(link_target(), program);
        let krew_link = bin.join(INSPECT_RUN_FOR_KUBECTL);
        symlink("/no/such/file", &krew_link)?;
        assert_eq!(link_target(), program);
        std::fs::remove_file(&krew_link)?;
        symlink(&program, &krew_link)?;
        assert_eq!(link_target(), krew_link);
        assert_eq!(stable_link_target(&program, &link, None), program);
        Ok(())
    }
}
