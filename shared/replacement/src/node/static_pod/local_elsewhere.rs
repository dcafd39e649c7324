// SPDX-License-Identifier: Apache-2.0

//! A kubelet's node is a Linux machine; what runs this is none.

use base::error::ShownError;
use cluster::access::needs_linux;

use super::node::StaticPodNode;
use crate::node::Opening;

/// Never.
pub fn is_meant(_: &Opening<'_>) -> bool {
    false
}

/// Refuses.
///
/// # Errors
/// Always.
pub fn open(_: &Opening<'_>) -> Result<StaticPodNode, ShownError> {
    Err(needs_linux())
}
