// SPDX-License-Identifier: Apache-2.0

//! Recognizes the errors with which the kubelet, a container runtime or systemd fails to start etcd.

use super::matches::matches_record;
use crate::catalogue::{START_GROUP, catalogue};
use crate::format::{Header, Record};
use crate::line::sanitize;

/// A known reason why a supervisor did not start a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartError {
    /// The id of the signature.
    pub id: String,
    /// The path, flag, resource, image or program that the message names.
    pub value: Option<String>,
}

/// Returns the most specific start error in a log line or status message. The caller decides whether the
/// line is about etcd.
pub fn match_start_error(line: &str) -> Option<StartError> {
    let record = Record::parse(line, Header::PLAIN);
    let signatures = catalogue().ok()?.signatures().iter();
    signatures
        .filter(|signature| signature.group == START_GROUP)
        .find_map(|signature| {
            let mut value = None;
            let mut keep = |_, text: &str| value = Some(sanitize(unquote(text)));
            let mut texts = signature.texts.iter();
            texts.find(|text| matches_record(text, &record, &mut keep))?;
            let id = signature.id.clone();
            Some(StartError { id, value })
        })
}

/// Removes the quotes and punctuation around a value. Each error that wraps another escapes its quotes again.
pub(super) fn unquote(value: &str) -> &str {
    let mut parts = value.split(['"', '\'', '\\']);
    let bare = parts.find(|part| !part.is_empty()).unwrap_or_default();
    bare.trim_end_matches([':', ',', ']'])
}
