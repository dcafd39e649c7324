// SPDX-License-Identifier: Apache-2.0

//! Parses etcd's cluster version.

use derive_more::Display;

/// The major and minor version of etcd, which decide the format of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
#[display("{_0}.{_1}")]
pub struct MinorVersion(pub u32, pub u32);

impl MinorVersion {
    /// Parses text that begins like `3.5.0`.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut parts = text.split(|byte| *byte == b'.');
        let mut number = || str::from_utf8(parts.next()?).ok()?.parse().ok();
        Some(Self(number()?, number()?))
    }

    /// Finds the cluster version in a raft snapshot, which holds the v2 store as JSON.
    pub(crate) fn in_raft_snapshot(bytes: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(bytes);
        let (_, node) = text.split_once(r#""Path":"/0/version""#)?;
        Self::parse(node.split_once(r#""Value":""#)?.1.as_bytes())
    }
}
