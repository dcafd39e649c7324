// SPDX-License-Identifier: Apache-2.0

//! Finds the commands that the plugins advise.

use lab::{User, eventually};

/// The `defrag` command that health prints for `finding`, with `--yes`.
pub fn advised_defrag(user: &User, finding: &str) -> String {
    eventually("the advice to defragment", || {
        let text = user.run(&user.health("-o wide")).stdout;
        let is_advised = text.contains(finding) && !text.contains("Do not defragment yet");
        printed(&text, "defrag").filter(|_| is_advised).ok_or(text)
    })
}

/// The first `kubectl etcd-replace VERB` command in `text`, with `--yes`.
pub fn printed(text: &str, verb: &str) -> Option<String> {
    let start = format!("kubectl etcd-replace {verb}");
    let command = lab::printed_commands(text).find(|it| it.starts_with(&start))?;
    let flag = if verb == "resume" { "" } else { " --yes" };
    Some(format!("{command}{flag}"))
}
