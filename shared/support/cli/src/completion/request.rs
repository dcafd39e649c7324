// SPDX-License-Identifier: Apache-2.0
//! Recognises a shell completion request, and reads flags from its incomplete command line.

use std::ffi::{OsStr, OsString};
use std::path::Path;

/// kubectl 1.26 and later complete a plugin by running a program with this prefix (kubectl,
/// pkg/cmd/plugin/plugin_completion.go).
const HELPER_PREFIX: &str = "kubectl_complete-";

/// The first argument that cobra's completion scripts pass.
const HIDDEN_COMMAND: &str = "__complete";

/// Returns the words up to and including the one at the cursor, or `None` if `argv` is not a
/// completion request.
pub fn requested_words(argv: &[OsString]) -> Option<Vec<OsString>> {
    let (program, rest) = argv.split_first()?;
    let name = Path::new(program).file_name().unwrap_or_default();
    if name.to_string_lossy().starts_with(HELPER_PREFIX) {
        return Some(rest.to_vec());
    }
    match rest.split_first() {
        Some((first, words)) if first == OsStr::new(HIDDEN_COMMAND) => Some(words.to_vec()),
        _ => None,
    }
}

/// Returns the last value given as `--flag value` or `--flag=value` before the cursor.
pub fn flag_value(words: &[OsString], flag: &str) -> Option<String> {
    let (_, before) = words.split_last()?;
    let mut last_value = None;
    let mut words = before.iter().map(|word| word.to_string_lossy());
    while let Some(word) = words.next() {
        if word == flag {
            last_value = words.next().map(|value| value.into_owned()).or(last_value);
        } else if let Some(value) = word
            .strip_prefix(flag)
            .and_then(|rest| rest.strip_prefix('='))
        {
            last_value = Some(value.to_owned());
        }
    }
    last_value
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn requests_are_recognised_by_program_name_or_first_argument() {
        let helper = requested_words(&words("/x/kubectl_complete-etcd_health explain db"));
        assert_eq!(helper, Some(words("explain db")));
        let hidden = requested_words(&words("kubectl-etcd_health __complete explain db"));
        assert_eq!(hidden, Some(words("explain db")));
        assert_eq!(
            requested_words(&words("kubectl-etcd_health explain __complete")),
            None
        );
        assert_eq!(requested_words(&[]), None);
    }

    #[test]
    fn a_flag_is_found_in_both_spellings_and_only_before_the_cursor() {
        let both = words("--kubeconfig a --kubeconfig=b --context ");
        assert_eq!(flag_value(&both, "--kubeconfig").as_deref(), Some("b"));
        assert_eq!(flag_value(&words("--kubeconfig=a"), "--kubeconfig"), None);
        assert_eq!(
            flag_value(&words("--kubeconfiga=a x"), "--kubeconfig"),
            None
        );
    }
}
