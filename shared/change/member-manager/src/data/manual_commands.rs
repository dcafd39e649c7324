// SPDX-License-Identifier: Apache-2.0

//! Builds the shell commands with which an operator could set a member's data aside without the tool.

use base::shell::quote;

use super::names;
use crate::view::DataView;

/// Returns commands that rename each directory to `PATH.before-STAMP` and, with `--aside-dir`, move
/// it there.
pub fn set_aside_commands(data: &DataView, stamp: &str) -> Vec<String> {
    let renamed = data.paths_on_node.iter().map(|path| {
        let to = names::set_aside_path(path, stamp);
        format!("mv -nT {} {}", quote(path), quote(&to))
    });
    let mut commands: Vec<String> = renamed.collect();
    if let Some(aside) = &data.aside {
        let copy = format!("{}/{}", aside.folder, names::copy_dir_name(stamp));
        commands.push(format!("mkdir -m 700 {}", quote(&copy)));
        for (path, name) in data.paths_on_node.iter().zip(names::COPY_SUBDIRECTORIES) {
            let from = quote(&names::set_aside_path(path, stamp));
            let to = quote(&format!("{copy}/{name}"));
            commands.push(format!(
                "cp -a {from} {to} && sync && diff -r {from} {to} && rm -r {from}"
            ));
        }
    }
    commands
}
