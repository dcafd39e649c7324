// SPDX-License-Identifier: Apache-2.0

//! Predicts the panic that etcd prints when it starts on a damaged database.
//!
//! "Old" bbolt means versions before 1.3.7, and "new" bbolt means 1.3.7 and later.

use serde::Serialize;

use super::kind::FaultKind;
use crate::layout::{PageHeader, PageKind, page_type_name};
use crate::snapshot::hex;

/// A range of bbolt versions. They perform different checks when they open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum BboltVersions {
    /// etcd 3.4.0 to 3.4.23 and 3.5.0 to 3.5.7.
    #[serde(rename = "bbolt 1.3.3 to 1.3.6")]
    Before137,
    /// etcd 3.4.24 and later, 3.5.8 and later, 3.6 and 3.7.
    #[serde(rename = "bbolt 1.3.7 and later")]
    From137,
}

impl BboltVersions {
    /// Returns the etcd releases that use these versions, according to their go.mod.
    pub fn etcd_versions(self) -> &'static str {
        match self {
            Self::Before137 => "etcd 3.4.0-3.4.23, 3.5.0-3.5.7",
            Self::From137 => "etcd 3.4.24+, 3.5.8+, 3.6, 3.7",
        }
    }
}

/// A message that etcd is predicted to print for a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EtcdMessage {
    /// The bbolt versions that print this message.
    pub age: BboltVersions,
    /// Text to look for in etcd's log or standard error. It may be only a part of the message.
    pub text: String,
    /// Whether etcd may instead print something else, or start, depending on the surrounding data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_uncertain: bool,
}

/// The Go runtime's message for a failed read of bbolt's memory map.
const FAULT_ADDRESS: &str = "unexpected fault address";
/// The panics of a walk that mistakes a page for a branch, and reads lengths as page ids.
const READ_AS_BRANCH: [&str; 2] = ["index out of range", FAULT_ADDRESS];
const MAX_KEY_SHOWN: usize = 64;
/// bbolt's `maxMapSize` on 64-bit machines.
const MAX_MAP_BYTES: u64 = 0xFFFF_FFFF_FFFF;

impl EtcdMessage {
    pub(crate) fn for_old_bbolt(text: impl Into<String>) -> Self {
        Self {
            age: BboltVersions::Before137,
            text: text.into(),
            is_uncertain: false,
        }
    }

    fn for_new_bbolt(text: impl Into<String>) -> Self {
        Self {
            age: BboltVersions::From137,
            text: text.into(),
            is_uncertain: false,
        }
    }

    pub(crate) fn for_all_versions(text: &str) -> Vec<Self> {
        vec![Self::for_old_bbolt(text), Self::for_new_bbolt(text)]
    }

    /// Predicts any of several messages for all bbolt versions, because reading garbage can fail in
    /// several ways.
    pub(crate) fn any_of(texts: &[&str]) -> Vec<Self> {
        texts
            .iter()
            .flat_map(|text| Self::for_all_versions(text))
            .collect()
    }

    /// Predicts the crash on reading the memory map beyond the end of the file.
    pub(crate) fn beyond_file() -> Vec<Self> {
        Self::for_all_versions(FAULT_ADDRESS)
    }

    /// Predicts the crash for a page beyond the end of the file. It is usually a memory fault. But bbolt
    /// treats its memory map as an array of `MAX_MAP_BYTES`, so an offset beyond that fails Go's bounds
    /// check.
    pub(crate) fn page_beyond_file(id: u64, page_bytes: u64) -> Vec<Self> {
        let offset = id.wrapping_mul(page_bytes);
        if offset >= MAX_MAP_BYTES {
            Self::for_all_versions(&format!(
                "index out of range [{offset}] with length {MAX_MAP_BYTES}"
            ))
        } else {
            Self::beyond_file()
        }
    }
}

/// Predicts the messages of etcd's start-up walk (`db.freepages`) for `header` at page `id`.
/// `high_water` is the first unallocated page, and `is_id_in_use` is whether another page uses the
/// id in the header. `stack` lists the pages from the bucket's root to this one.
pub(crate) fn for_page_header(
    id: u64,
    header: PageHeader,
    high_water: u64,
    is_id_in_use: bool,
    stack: &[u64],
) -> Vec<EtcdMessage> {
    let mut messages = Vec::new();
    // Old bbolt versions trust the id in the header, and print it as a signed integer.
    let old_message = |problem: &str| {
        let text = format!("page {}: {problem}", header.id.cast_signed());
        EtcdMessage::for_old_bbolt(freepages_message(&text, /* stack */ None))
    };
    if header.id > high_water {
        messages.push(old_message(&format!("out of bounds: {high_water}")));
    } else if is_id_in_use {
        messages.push(old_message("multiple references"));
    } else if !header.has_tree_bit() {
        let kind = page_type_name(header.flags);
        messages.push(old_message(&format!("invalid type: {kind}")));
        messages.extend(crash_before_report());
    } else if header.kind() == PageKind::Unknown {
        messages.extend(READ_AS_BRANCH.map(EtcdMessage::for_old_bbolt));
    }
    // Newer versions first compare that id with the page's position.
    let text = if header.id != id {
        let found = header.id;
        format!("Page expected to be: {id}, but self identifies as {found}")
    } else if header.kind() == PageKind::Unknown {
        format!("page {id}: has unexpected type/flags: {:x}", header.flags)
    } else if header.id > high_water {
        let text = format!("page {id}: out of bounds: {high_water}");
        freepages_message(&text, Some(stack))
    } else if !header.has_tree_bit() {
        let text = format!("page {id}: invalid type: {}", page_type_name(header.flags));
        freepages_message(&text, Some(stack))
    } else {
        return messages;
    };
    messages.push(EtcdMessage::for_new_bbolt(text));
    messages
}

/// Predicts the messages for a page that is referenced twice. bbolt prints its id as a signed integer.
pub(crate) fn multiple_references(id: u64, stack: &[u64]) -> Vec<EtcdMessage> {
    let text = format!("page {}: multiple references", id.cast_signed());
    vec![
        EtcdMessage::for_old_bbolt(freepages_message(&text, /* stack */ None)),
        EtcdMessage::for_new_bbolt(freepages_message(&text, Some(stack))),
    ]
}

/// Predicts the messages for a reference to page 0, which is a meta page.
pub(crate) fn child_on_meta_page() -> Vec<EtcdMessage> {
    let text = "freepages: failed to get all reachable pages (page 0: invalid type: meta";
    let mut texts = EtcdMessage::for_all_versions(text);
    texts.extend(crash_before_report());
    texts
}

/// Predicts the crashes that can precede old bbolt's report of an invalid page type. A second goroutine
/// prints that report while the walk continues into the page.
fn crash_before_report() -> [EtcdMessage; 2] {
    READ_AS_BRANCH.map(|text| EtcdMessage {
        is_uncertain: true,
        ..EtcdMessage::for_old_bbolt(text)
    })
}

fn freepages_message(text: &str, stack: Option<&[u64]>) -> String {
    let stack = stack.map_or_else(String::new, |stack| {
        let pages: Vec<String> = stack.iter().map(u64::to_string).collect();
        format!(" (stack: [{}])", pages.join(" "))
    });
    format!("freepages: failed to get all reachable pages ({text}{stack})")
}

/// Predicts the message of `verifyKeyOrder`, which old bbolt versions lack. `page` is the leaf or,
/// for a branch, the element's child. Returns `None` if `fault` is not about key order.
pub(crate) fn key_order(
    fault: &FaultKind,
    kind: PageKind,
    page: u64,
    key: &[u8],
) -> Option<EtcdMessage> {
    let kind = if kind == PageKind::Branch {
        "branch"
    } else {
        "leaf"
    };
    // Only a damaged key is long enough to be truncated.
    let mut hex = hex(key.get(..MAX_KEY_SHOWN).unwrap_or(key));
    if key.len() > MAX_KEY_SHOWN {
        hex.push('…');
    }
    let message_start =
        |index: u16| format!("key[{index}]=(hex){hex} on {kind} page({page}) needs to be");
    let text = match *fault {
        FaultKind::KeyOrder { index } => {
            format!("{} > (found <) than previous element", message_start(index))
        }
        FaultKind::DuplicateKey { index } => {
            format!("{} > (found =) than previous element", message_start(index))
        }
        FaultKind::KeyOutOfRange { index, is_below } => {
            let start = message_start(index);
            match is_below {
                true => format!("the first {start} >= the key in the ancestor"),
                false => format!("{start} < than key of the next element in ancestor"),
            }
        }
        _ => return None,
    };
    Some(EtcdMessage::for_new_bbolt(format!(
        "freepages: failed to get all reachable pages ({text}"
    )))
}
