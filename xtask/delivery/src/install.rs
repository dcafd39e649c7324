// SPDX-License-Identifier: Apache-2.0

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use base::error::ShownError;
use clap::Args;
use cli::completion::{Shell, link_helper, script};
use cli::invocation::{INSPECT_RUN, PLUGINS};
use cli::output::Printer;

use crate::dist::{self, krew::Krew};

/// Prefixes below which docker looks for plugins by itself
/// (docker/cli, cli-plugins/manager/manager_unix.go), and zsh for completion.
const SYSTEM: [&str; 2] = ["/usr/local", "/usr"];

/// `cargo xtask install`
#[derive(Args, Debug)]
pub struct Install {
    /// Install under this directory (default: /usr/local for root, else ~/.local)
    #[arg(long, value_name = "DIR")]
    prefix: Option<PathBuf>,
    /// Take the binaries from this directory instead of building them
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Install through krew, replacing any installed version of these plugins
    #[arg(long, conflicts_with = "prefix")]
    krew: bool,
}

impl Install {
    /// Builds and installs the programs, with completion, manual pages and docker's link.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let prefix = match self.prefix {
            Some(prefix) => prefix,
            None => default_prefix()?,
        };
        let prefix = std::path::absolute(&prefix).map_err(|error| unusable(&prefix, error))?;
        let krew = self.krew.then(Krew::find).transpose()?;
        let programs = match self.from {
            Some(folder) => folder,
            None => build(printer)?,
        };
        if let Some(krew) = krew {
            krew.install(&programs, &crate::repository().join("target/krew"), printer)?;
            return Ok(ExitCode::SUCCESS);
        }
        let bin = prefix.join("bin");
        for names in PLUGINS {
            copy_program(&programs, &bin, names.file, printer)?;
            let helper = link_helper(&bin.join(names.file))?;
            printer.data(&format!("{} -> {}", helper.display(), names.file));
        }
        copy_program(&programs, &bin, INSPECT_RUN.file, printer)?;
        for program in PLUGINS
            .iter()
            .map(|names| names.file)
            .chain([INSPECT_RUN.file])
        {
            completions(&prefix, program)?;
        }
        let share = prefix.join("share");
        printer.data(&format!(
            "completion of bash, zsh and fish: {}",
            share.display()
        ));
        if !is_system(&prefix) {
            printer.note(&format!(
                "for zsh, add \"{}\" to fpath",
                share.join("zsh/site-functions").display()
            ));
        }
        manual_pages(&prefix, printer)?;
        docker_plugin(&prefix, &bin, printer);
        let path = std::env::var_os("PATH").unwrap_or_default();
        match not_found(&bin, &path) {
            Some(why) => printer.warning(&why),
            None => printer.note(&format!(
                "installed; try `{}`, `{}` or `{} --help`",
                PLUGINS[0].plugin, PLUGINS[1].plugin, INSPECT_RUN.file
            )),
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn unusable(path: &Path, error: io::Error) -> ShownError {
    let is_closed = matches!(
        error.kind(),
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem
    );
    let shown =
        ShownError::failed(format!("\"{}\" cannot be written", path.display())).caused_by(error);
    if is_closed {
        return shown
            .with_hint("run it as root, or choose a writable directory with `--prefix DIR`");
    }
    shown
}

fn default_prefix() -> Result<PathBuf, ShownError> {
    let is_root = Command::new("id")
        .arg("-u")
        .output()
        .is_ok_and(|output| output.stdout.trim_ascii() == b"0");
    if is_root {
        return Ok(PathBuf::from("/usr/local"));
    }
    std::env::home_dir()
        .map(|home| home.join(".local"))
        .ok_or_else(|| {
            ShownError::usage("cannot find the home directory").with_hint("give `--prefix DIR`")
        })
}

fn build(printer: Printer) -> Result<PathBuf, ShownError> {
    crate::helper_targets::add_missing(printer);
    printer.note("building the release binaries; this takes a few minutes");
    dist::build(
        &crate::repository(),
        &dist::host()?,
        "release",
        &crate::repository().join("target"),
    )
}

/// Writes beside and renames: a program that runs is never half a file.
fn place(path: &Path, content: &[u8], mode: u32) -> Result<(), ShownError> {
    let failed = |error| unusable(path, error);
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).map_err(failed)?;
    }
    let beside = path.with_file_name(format!(
        ".{}.{}",
        path.file_name().unwrap_or_default().to_string_lossy(),
        std::process::id()
    ));
    let placed = fs::write(&beside, content)
        .and_then(|()| fs::set_permissions(&beside, fs::Permissions::from_mode(mode)))
        .and_then(|()| fs::rename(&beside, path));
    if placed.is_err() {
        // Nobody needs half a file.
        let _ = fs::remove_file(&beside);
    }
    placed.map_err(failed)
}

fn copy_program(from: &Path, bin: &Path, name: &str, printer: Printer) -> Result<(), ShownError> {
    let source = from.join(name);
    let content = fs::read(&source).map_err(|error| crate::dist::unusable(&source, error))?;
    let path = bin.join(name);
    place(&path, &content, 0o755)?;
    printer.data(&path.display().to_string());
    Ok(())
}

fn completions(prefix: &Path, program: &str) -> Result<(), ShownError> {
    let share = prefix.join("share");
    let places = [
        (
            Shell::Bash,
            share.join("bash-completion/completions").join(program),
        ),
        (
            Shell::Zsh,
            share.join("zsh/site-functions").join(format!("_{program}")),
        ),
        (
            Shell::Fish,
            share
                .join("fish/vendor_completions.d")
                .join(format!("{program}.fish")),
        ),
    ];
    for (shell, path) in places {
        place(&path, script(shell, program).as_bytes(), 0o644)?;
    }
    Ok(())
}

fn manual_pages(prefix: &Path, printer: Printer) -> Result<(), ShownError> {
    let from = crate::repository().join("docs/man");
    let to = prefix.join("share/man/man1");
    let entries = fs::read_dir(&from).map_err(|error| unusable(&from, error))?;
    for entry in entries.flatten() {
        let content = fs::read(entry.path()).map_err(|error| unusable(&entry.path(), error))?;
        place(&to.join(entry.file_name()), &content, 0o644)?;
    }
    printer.data(&format!("manual pages: {}", to.display()));
    Ok(())
}

/// Whether the system's own programs look beneath this folder.
fn is_system(prefix: &Path) -> bool {
    SYSTEM.iter().any(|folder| prefix == Path::new(folder))
}

/// docker wants its plugins in folders of its own, under names without dashes. Without this link all
/// else works.
fn docker_plugin(prefix: &Path, bin: &Path, printer: Printer) {
    let mut command = Command::new(bin.join(INSPECT_RUN.file));
    command.arg("install-plugin");
    if is_system(prefix) {
        command
            .arg("--dir")
            .arg(prefix.join("lib/docker/cli-plugins"));
    }
    let why = match command.output() {
        Ok(output) if output.status.success() => {
            printer.data(String::from_utf8_lossy(&output.stdout).trim());
            return;
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    printer.warning(&format!(
        "`docker inspectrun` is not installed, but everything else is: {why}"
    ));
}

/// Why kubectl does not run what was installed in `bin`.
fn not_found(bin: &Path, path: &OsStr) -> Option<String> {
    let name = PLUGINS[0].file;
    let first = std::env::split_paths(path)
        .map(|folder| folder.join(name))
        .find(|file| file.is_file());
    let Some(first) = first else {
        let bin = bin.display();
        return Some(format!(
            "\"{bin}\" is not on your PATH, where kubectl looks for plugins: add it, for example \
             with `export PATH=\"{bin}:$PATH\"`"
        ));
    };
    let real = |file: &Path| file.canonicalize().ok();
    (real(&first) != real(&bin.join(name))).then(|| {
        format!(
            "kubectl will still run \"{}\", which comes first on your PATH",
            first.display()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_kubectl_would_not_run_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let [bin, other] = ["bin", "other"].map(|name| folder.path().join(name));
        for folder in [&bin, &other] {
            fs::create_dir(folder).unwrap();
            fs::write(folder.join(PLUGINS[0].file), "").unwrap();
        }
        let path = |folders: &[&PathBuf]| std::env::join_paths(folders).unwrap();
        assert_eq!(not_found(&bin, &path(&[&bin, &other])), None);
        let absent = not_found(&bin, OsStr::new("/no/such/folder"));
        assert!(absent.is_some_and(|why| why.contains("is not on your PATH")));
        let behind = not_found(&bin, &path(&[&other, &bin]));
        assert!(behind.is_some_and(|why| why.contains("comes first")));
    }
}
