// SPDX-License-Identifier: Apache-2.0

//! Translates the flags with which the user reached the cluster into those of other programs.

/// Our flags and their equivalents in kubectl.
const KUBECTL_FLAGS: &[(&str, &str)] = &[
    ("--kubeconfig", "--kubeconfig"),
    ("--context", "--context"),
    ("--as", "--as"),
    ("--as-group", "--as-group"),
    ("--kube-user", "--user"),
    ("--kube-cluster", "--cluster"),
    (
        "--kube-insecure-skip-tls-verify",
        "--insecure-skip-tls-verify",
    ),
];

/// Builds a kubectl command with the access flags that kubectl supports.
pub fn kubectl_with(flags: &[String], words: &str) -> String {
    let flags = translate_flags(flags, KUBECTL_FLAGS);
    let flags = flags.iter().map(|(flag, value)| format!("{flag} {value}"));
    let flags: String = flags.map(|flag| flag.trim_end().to_owned() + " ").collect();
    format!("kubectl {flags}{words}")
}

/// Returns the flags that `mapping` maps to another program's names, with their values.
/// A value follows `=` or a space within the same element of `flags`, or is the next element.
pub fn translate_flags<'k>(
    flags: &[String],
    mapping: &[(&str, &'k str)],
) -> Vec<(&'k str, String)> {
    let mut translated = Vec::new();
    let mut words = flags.iter().peekable();
    while let Some(word) = words.next() {
        let (name, mut value) = word.split_once(['=', ' ']).unwrap_or((word, ""));
        if let Some((_, theirs)) = mapping.iter().find(|(ours, _)| *ours == name) {
            if value.is_empty()
                && let Some(next) = words.next_if(|next| !next.starts_with("--"))
            {
                value = next.as_str();
            }
            translated.push((*theirs, value.to_owned()));
        }
    }
    translated
}
