// SPDX-License-Identifier: Apache-2.0

//! The releases that contain a log message, written as `etcd 3.4.13 .. etcd 3.5.33`.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The project whose source code contains a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "kebab-case")]
pub enum Project {
    Etcd,
    Bbolt,
    /// The raft library after it left etcd's repository.
    Raft,
}

/// A release, such as `etcd 3.4.13`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[display("{project} {}.{}.{}", version[0], version[1], version[2])]
pub struct ProjectVersion {
    pub project: Project,
    /// Major, minor, patch.
    pub version: [u16; 3],
}

/// The oldest and the newest of the checked releases that contain a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionRange {
    pub first: ProjectVersion,
    pub last: ProjectVersion,
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            return self.first.fmt(f);
        }
        write!(f, "{} .. {}", self.first, self.last)
    }
}

impl FromStr for ProjectVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("\"{text}\" is not a release such as \"etcd 3.4.13\"");
        let (project, version) = text.split_once(' ').ok_or_else(invalid)?;
        let project = match project {
            "etcd" => Project::Etcd,
            "bbolt" => Project::Bbolt,
            "raft" => Project::Raft,
            _ => return Err(invalid()),
        };
        let version = parse_version_numbers(version).ok_or_else(invalid)?;
        Ok(Self { project, version })
    }
}

impl FromStr for VersionRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (first, last) = text.split_once(" .. ").unwrap_or((text, text));
        Ok(Self {
            first: first.parse()?,
            last: last.parse()?,
        })
    }
}

/// Parses a version such as `3.4.23`, and ignores a suffix after `-` or `+`.
pub(crate) fn parse_version_numbers(text: &str) -> Option<[u16; 3]> {
    let text = text.split(['-', '+']).next()?;
    let mut parts = text.split('.').map(|part| part.parse().ok());
    let version = [parts.next()??, parts.next()??, parts.next()??];
    parts.next().is_none().then_some(version)
}

impl<'de> Deserialize<'de> for VersionRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(D::Error::custom)
    }
}

impl Serialize for VersionRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_one_release_is_printed_once() {
        let range = |text: &str| text.parse::<VersionRange>().unwrap();
        assert_eq!(
            range("etcd 3.5.33 .. etcd 3.5.33").to_string(),
            "etcd 3.5.33"
        );
    }
}
