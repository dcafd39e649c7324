// SPDX-License-Identifier: Apache-2.0
//! Generates the shell completion scripts from the templates in `scripts/`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shell {
    /// bash 3.2 or newer.
    Bash,
    Zsh,
    Fish,
    /// PowerShell 5.1 or newer.
    Powershell,
}

impl Shell {
    /// Every shell, with the file extension of its script.
    pub const ALL: [(Self, &'static str); 4] = [
        (Self::Bash, "bash"),
        (Self::Zsh, "zsh"),
        (Self::Fish, "fish"),
        (Self::Powershell, "ps1"),
    ];
}

/// Returns the script that completes `program` when it runs directly. kubectl's completion is
/// unaffected, because it runs `kubectl_complete-NAME` instead.
pub fn script(shell: Shell, program: &str) -> String {
    let template = match shell {
        Shell::Bash => include_str!("scripts/bash"),
        Shell::Zsh => include_str!("scripts/zsh"),
        Shell::Fish => include_str!("scripts/fish"),
        Shell::Powershell => include_str!("scripts/powershell"),
    };
    let function = program.replace('-', "_");
    template
        .replace("PROGRAM", program)
        .replace("FUNCTION", &format!("_{function}"))
}

/// Returns the `kubectl_complete-NAME` script for the plugin `kubectl-NAME`. It is for archives
/// that krew unpacks, which cannot contain a link.
pub fn kubectl_helper_script(plugin: &str) -> String {
    include_str!("scripts/helper").replace("PLUGIN", plugin)
}
