// SPDX-License-Identifier: Apache-2.0

//! Lists the programs for nodes that this build embeds.

use node_helper::Architecture;

use crate::inspectors::Embedded;

/// What a plugin's `--version` prints after its name.
pub fn long_version(version: &str, commit: &str, inspectors: Embedded) -> String {
    let helpers = architectures(|it| node_helper::binary(it).is_some());
    let inspectors = architectures(|it| inspectors.iter().any(|(name, _)| *name == it.name()));
    format!("{version}\nnode helpers: {helpers}\nnode inspectors: {inspectors}\ncommit: {commit}")
}

fn architectures(is_embedded: impl Fn(Architecture) -> bool) -> &'static str {
    match [Architecture::X86_64, Architecture::Aarch64].map(is_embedded) {
        [true, true] => "amd64, arm64",
        [true, false] => "amd64",
        [false, true] => "arm64",
        [false, false] => "none",
    }
}
