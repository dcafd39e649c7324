// SPDX-License-Identifier: Apache-2.0

//! Describes a change of one member's `--quota-backend-bytes`. A member manager plans it, and later applies
//! or undoes it. It holds both the old and the new state, so it can be stored and repeated.

use diagnosis::quota::FLAG;
use planner::{Refusal, RefusalId};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{MemberDefinition, NodeError};

pub(crate) const QUOTA_VARIABLE: &str = "ETCD_QUOTA_BACKEND_BYTES";

/// The edit that sets one member's quota. It can contain secrets, so it has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum QuotaChange {
    File(FileEdit),
    /// The container `old` is kept under the name `kept`, and a copy with the new quota takes its place.
    Container {
        old: Box<MemberDefinition>,
        kept: String,
        bytes: u64,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub struct FileEdit {
    /// The path on the node.
    pub path: String,
    /// `None` if the file is new.
    pub before: Option<String>,
    pub after: String,
}

pub struct QuotaPlan {
    pub change: QuotaChange,
    /// The limit of the member's container or unit, if it has one.
    pub memory_limit_bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Apply,
    Undo,
}

impl QuotaChange {
    /// Where the new quota is set, for messages.
    pub fn location(&self) -> String {
        match self {
            Self::File(edit) => format!("\"{}\"", edit.path),
            Self::Container { old, .. } => format!("a new container \"{}\"", old.name),
        }
    }

    pub(crate) fn as_file_edit(&self, member_label: &str) -> Result<&FileEdit, NodeError> {
        match self {
            Self::File(edit) => Ok(edit),
            Self::Container { .. } => Err(quota_refusal(
                member_label,
                "it no longer runs in a container",
            )),
        }
    }
}

impl FileEdit {
    /// Returns what the file must contain, or `None` if it must not exist. Fails if `current` shows that
    /// someone else has changed the file.
    pub(crate) fn target_content(
        &self,
        direction: Direction,
        current: Option<&str>,
        member_label: &str,
    ) -> Result<Option<&str>, NodeError> {
        let (before, after) = (self.before.as_deref(), Some(self.after.as_str()));
        if current != before && current != after {
            let why = format!("someone else has changed \"{}\" during this run", self.path);
            return Err(quota_refusal(member_label, why));
        }
        Ok(match direction {
            Direction::Apply => after,
            Direction::Undo => before,
        })
    }
}

pub(crate) fn quota_refusal(member_label: &str, why: impl std::fmt::Display) -> NodeError {
    let sentence = format!("{member_label}: {why}");
    let remedy = "Set its quota by hand and restart it. Then repeat this command.";
    Refusal::new(RefusalId::CannotRaiseQuota, sentence, remedy).into()
}

/// Changes `old` to `bytes` in each line that sets the quota. `None` if nothing changes.
pub(crate) fn replace_quota_value(text: &str, old: &str, bytes: u64) -> Option<String> {
    let edit = |line: &str| {
        let (_, rest) = line
            .split_once(FLAG)
            .or_else(|| line.split_once(QUOTA_VARIABLE))?;
        let value = rest.trim_start_matches(['=', ':', ' ', '\t', '"', '\'']);
        let (head, tail) = (line.strip_suffix(value)?, value.strip_prefix(old)?);
        let is_comment = line.trim_start().starts_with(['#', ';']);
        // An old value of 20 must not match the start of 200.
        let is_whole_value = !tail.starts_with(char::is_alphanumeric);
        (!is_comment && is_whole_value).then(|| format!("{head}{bytes}{tail}"))
    };
    let lines = text.split_inclusive('\n');
    let edited: String = lines
        .map(|line| edit(line).unwrap_or_else(|| line.to_owned()))
        .collect();
    (edited != text).then_some(edited)
}

/// Sets the quota in etcd's `--config-file`. `None` unless the edited text parses to the same settings
/// with only the quota changed.
pub(crate) fn set_quota_in_config(text: &str, bytes: u64) -> Option<String> {
    let mut wanted: serde_json::Value = base::yaml::parse(text).ok()?;
    let settings = wanted.as_object_mut()?;
    let is_json = text.trim_start().starts_with('{');
    let edited = match settings.insert(FLAG.to_owned(), json!(bytes)) {
        Some(old) => replace_quota_value(text, &old.to_string(), bytes)?,
        None if is_json => format!("{wanted:#}\n"),
        None => format!("{}\n{FLAG}: {bytes}\n", text.trim_end_matches('\n')),
    };
    (base::yaml::parse(&edited).ok() == Some(wanted)).then_some(edited)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_in_effect_is_replaced() {
        for text in [
            "ExecStart=/etcd --name=a \\\n  --quota-backend-bytes=@ --snapshot-count=20\n",
            "ExecStart=/etcd --quota-backend-bytes @",
            "#ETCD_QUOTA_BACKEND_BYTES=20\r\nETCD_QUOTA_BACKEND_BYTES=\"@\"\r\n",
            "Environment=A=20 'ETCD_QUOTA_BACKEND_BYTES=@'\n",
        ] {
            assert_eq!(
                replace_quota_value(&text.replace('@', "20"), "20", 64),
                Some(text.replace('@', "64"))
            );
        }
        for text in ["--quota-backend-bytes=${SIZE}", "--quota-backend-bytes=200"] {
            assert_eq!(replace_quota_value(text, "20", 64), None);
        }
    }

    #[test]
    fn a_config_file_keeps_its_other_content() {
        let edit = |text| set_quota_in_config(text, 64);
        assert_eq!(
            edit("name: a # ours").unwrap(),
            "name: a # ours\nquota-backend-bytes: 64\n"
        );
        assert_eq!(
            edit("quota-backend-bytes: 0 # default\n").unwrap(),
            "quota-backend-bytes: 64 # default\n"
        );
        assert!(
            edit("{\"name\": \"a\"}")
                .unwrap()
                .contains("\"quota-backend-bytes\": 64")
        );
        assert_eq!(edit("name: a\n...\n"), None);
    }

    #[test]
    fn another_edit_is_never_overwritten() {
        let edit = FileEdit {
            path: "/f".to_owned(),
            before: None,
            after: "new".to_owned(),
        };
        for (direction, wanted) in [(Direction::Apply, Some("new")), (Direction::Undo, None)] {
            for current in [None, Some("new")] {
                assert_eq!(edit.target_content(direction, current, "").unwrap(), wanted);
            }
            assert!(edit.target_content(direction, Some("other"), "").is_err());
        }
    }
}
