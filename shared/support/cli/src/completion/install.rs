// SPDX-License-Identifier: Apache-2.0
//! Installs the completion helper: the `kubectl_complete-NAME` executable that kubectl runs to
//! complete the arguments of the plugin `kubectl-NAME`.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;

use crate::system::link_program;

/// Installs kubectl's completion helper beside the plugin on PATH, and returns its path. `program`
/// is the plugin's name when it runs without kubectl.
pub fn install_helper(plugin: &str, program: &str) -> Result<PathBuf, ShownError> {
    let plugin_path = which::which(plugin).map_err(|error| {
        ShownError::usage(format!("{plugin:?} is not on your PATH"))
            .caused_by(error)
            .with_hint("add its directory to PATH, where kubectl looks for plugins")
            .with_hint(format!(
                "completion for `{program}` itself needs no helper: `{program} completion bash` (or \
                 zsh, fish, powershell) prints the completion script"
            ))
    })?;
    link_helper(&plugin_path)
}

/// Creates the helper as a relative link to `plugin`, so that it survives an upgrade by krew. Fails
/// if an unrelated file has the helper's name.
pub fn link_helper(plugin: &Path) -> Result<PathBuf, ShownError> {
    let name = plugin.file_name().unwrap_or_default();
    let text = name.to_string_lossy();
    let plugin_name = text.trim_prefix("kubectl-");
    let helper = plugin.with_file_name(format!("kubectl_complete-{plugin_name}"));
    if !is_replaceable(&helper, name) {
        return Err(ShownError::usage(format!(
            "{:?} already exists and is not this plugin's completion helper",
            helper.display()
        ))
        .with_hint("check that file, move it elsewhere, and try again"));
    }
    link_program(Path::new(name), &helper).map_err(|error| {
        ShownError::failed(format!("cannot write {:?}", helper.display()))
            .caused_by(error)
            .with_hint(format!(
                "run this command as the owner of that directory, or link {:?} under the name {:?} into another \
                 directory on your PATH",
                plugin.display(),
                helper.file_name().unwrap_or_default().display()
            ))
    })?;
    Ok(helper)
}

/// Returns whether `helper` is absent, a link to the plugin, a dangling link, the helper script
/// from a release archive or, on Windows, an earlier copy.
fn is_replaceable(helper: &Path, plugin: &OsStr) -> bool {
    let Ok(metadata) = fs::symlink_metadata(helper) else {
        return true;
    };
    if metadata.is_symlink() {
        let link_target = fs::read_link(helper).unwrap_or_default();
        return link_target.file_name() == Some(plugin) || !helper.exists();
    }
    let script = include_str!("scripts/helper");
    // The scripts of all releases are identical up to the word "pressed" in their opening comment.
    let script_start = script.split("pressed").next().unwrap_or(script);
    metadata.is_file()
        && (cfg!(windows)
            || fs::read_to_string(helper).is_ok_and(|text| text.starts_with(script_start)))
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    const HELPER: &str = "kubectl_complete-x_y";

    #[test]
    fn an_unrelated_file_with_the_helpers_name_is_not_replaced() {
        type Prepare = fn(&Path);
        let cases: [(&str, Prepare, bool); 6] = [
            ("nothing", |_| {}, true),
            (
                "a link to the plugin",
                |path| symlink("/old/kubectl-x_y", path).unwrap(),
                true,
            ),
            (
                "a link to nowhere",
                |path| symlink("/no/such/file", path).unwrap(),
                true,
            ),
            (
                "an archive's script",
                |path| fs::write(path, super::super::kubectl_helper_script("kubectl-x_y")).unwrap(),
                true,
            ),
            (
                "a link to another program",
                |path| symlink("/bin/sh", path).unwrap(),
                false,
            ),
            (
                "a script of the user's",
                |path| fs::write(path, "#!/bin/sh\n").unwrap(),
                false,
            ),
        ];
        for (case, prepare, is_replaced) in cases {
            let directory = tempfile::tempdir().unwrap();
            let plugin = directory.path().join("kubectl-x_y");
            let helper = directory.path().join(HELPER);
            prepare(&helper);
            let linked = link_helper(&plugin);
            assert_eq!(linked.is_ok(), is_replaced, "{case}: {linked:?}");
            let link_target = fs::read_link(&helper).unwrap_or_default();
            assert_eq!(
                link_target == Path::new("kubectl-x_y"),
                is_replaced,
                "{case}"
            );
        }
    }
}
