// SPDX-License-Identifier: Apache-2.0

//! Loads the embedded YAML files of signatures (known problems) and events (such as a start or a new leader).
//! Their prefilter is a fast search for literal strings that selects the patterns worth trying on a line.

use std::sync::OnceLock;

use base::error::{Explain, Kind};
use thiserror::Error;

use super::{EVENTS, Event, GROUPS, Group, NO_QUORUM, Signature};
use crate::matching::{Occurrence, Prefilter};

#[derive(Debug)]
pub struct Catalogue {
    groups: Vec<Group>,
    signatures: Vec<Signature>,
    events: Vec<Event>,
    /// The candidate for each prefilter key, in the same order. A key is the longest literal of a pattern.
    key_candidates: Vec<Candidate>,
    /// The index of the signature that counts the lines of a member without a leader.
    pub(crate) no_quorum_index: usize,
    pub(crate) prefilter: Prefilter,
}

/// A pattern (an entry of `texts`) that may match a line, because the prefilter found its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidate {
    /// `index` is the position in the catalogue, and `text_index` the position in `texts`.
    Signature { index: usize, text_index: usize },
    /// The fields are as in `Signature`.
    Event { index: usize, text_index: usize },
    /// One of the phrases of the signature at `index`.
    Anywhere { index: usize },
    /// One of `PARSE_TRIGGERS`, which only cause the line to be parsed.
    ParseTrigger,
}

/// A mistake in a data file. A test loads all the files, so users do not see this error.
#[derive(Debug, Error)]
#[error("the signature file \"{file}\" is not valid: {reason}")]
pub struct CatalogueError {
    file: String,
    reason: String,
}

impl Explain for CatalogueError {
    fn kind(&self) -> Kind {
        Kind::Failed
    }
}

/// Extra prefilter keys that make the scanner parse a routine line, which it otherwise skips. etcd logs
/// "published local member" with the member's ID just before it becomes ready. The other keys reveal a crash
/// in the middle of a line. ` C | ` is the critical level of capnslog, etcd's logger up to 3.4.
const PARSE_TRIGGERS: &[&str] = &["published local member", "fatal", "panic", " C | "];

/// Returns the catalogue. It is loaded on first use, so that other commands start faster.
pub fn catalogue() -> Result<&'static Catalogue, &'static CatalogueError> {
    static CATALOGUE: OnceLock<Result<Catalogue, CatalogueError>> = OnceLock::new();
    CATALOGUE.get_or_init(Catalogue::read).as_ref()
}

fn from_yaml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    let value: serde_json::Value = base::yaml::parse(text).map_err(|e| e.to_string())?;
    serde_json::from_value(value).map_err(|e| e.to_string())
}

fn invalid_file(file: &str, reason: String) -> CatalogueError {
    CatalogueError {
        file: file.to_owned(),
        reason,
    }
}

impl Catalogue {
    fn read() -> Result<Self, CatalogueError> {
        let mut groups = Vec::new();
        for (file, text) in GROUPS {
            let mut group: Group = from_yaml(text).map_err(|reason| invalid_file(file, reason))?;
            for signature in &mut group.signatures {
                signature.group = group.letter;
                signature.command = signature.action.as_ref().map(|it| it.line(None, None));
            }
            groups.push(group);
        }
        let events: Vec<Event> =
            from_yaml(EVENTS).map_err(|reason| invalid_file("events", reason))?;
        Self::new(groups, events)
    }

    /// The same catalogue, except that the signature `id` matches nothing.
    #[cfg(test)]
    pub(crate) fn without(&self, id: &str) -> Result<Self, CatalogueError> {
        let mut groups = self.groups.clone();
        let signatures = groups.iter_mut().flat_map(|it| &mut it.signatures);
        for signature in signatures {
            if signature.id == id {
                signature.texts.clear();
            }
        }
        Self::new(groups, self.events.clone())
    }

    /// Checks that the ids in `explained_by` exist, and builds the prefilter from all patterns.
    fn new(groups: Vec<Group>, events: Vec<Event>) -> Result<Self, CatalogueError> {
        let signature_lists = groups.iter().map(|group| &group.signatures);
        let signatures: Vec<Signature> = signature_lists.flatten().cloned().collect();
        for signature in &signatures {
            let is_unknown = |id: &&String| !signatures.iter().any(|other| other.id == **id);
            if let Some(unknown) = signature.explained_by.iter().find(is_unknown) {
                let reason = format!("no signature is called \"{unknown}\"");
                return Err(invalid_file(&signature.id, reason));
            }
        }

        let mut key_candidates = Vec::new();
        let mut keys = Vec::new();
        for (index, signature) in signatures.iter().enumerate() {
            for (text_index, text) in signature.texts.iter().enumerate() {
                key_candidates.push(Candidate::Signature { index, text_index });
                keys.push(text.pattern.prefilter_key());
            }
            for phrase in &signature.anywhere {
                key_candidates.push(Candidate::Anywhere { index });
                keys.push(&phrase.text);
            }
        }
        for (index, event) in events.iter().enumerate() {
            for (text_index, text) in event.texts.iter().enumerate() {
                key_candidates.push(Candidate::Event { index, text_index });
                keys.push(text.pattern.prefilter_key());
            }
        }
        for word in PARSE_TRIGGERS {
            key_candidates.push(Candidate::ParseTrigger);
            keys.push(word);
        }
        let prefilter = Prefilter::new(&keys);
        let no_quorum_index = signatures
            .iter()
            .position(|signature| signature.id == NO_QUORUM)
            .ok_or_else(|| invalid_file("l-states", format!("\"{NO_QUORUM}\" is missing")))?;
        Ok(Self {
            no_quorum_index,
            groups,
            signatures,
            events,
            key_candidates,
            prefilter,
        })
    }

    /// The groups, in the order of their letters.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter()
    }

    /// All signatures, in the order of the groups.
    pub fn signatures(&self) -> &[Signature] {
        &self.signatures
    }

    pub fn get(&self, id: &str) -> Option<&Signature> {
        self.signatures.iter().find(|signature| signature.id == id)
    }

    /// The general cause that a line shows, whoever wrote it.
    pub fn general_cause(&self, line: &str) -> Option<&Signature> {
        let mut signatures = self.signatures.iter();
        signatures.rfind(|signature| signature.anywhere.iter().any(|it| it.is_in(line)))
    }

    /// The signatures, events and parse triggers whose keys are in `line`.
    pub(crate) fn candidates(&self, line: &str) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for occurrence in self.prefilter.search(line.as_bytes()) {
            self.add_candidate(occurrence, &mut candidates);
        }
        candidates
    }

    #[inline]
    pub(crate) fn add_candidate(&self, occurrence: Occurrence, candidates: &mut Vec<Candidate>) {
        if let Some(candidate) = self.key_candidates.get(occurrence.key)
            && !candidates.contains(candidate)
        {
            candidates.push(*candidate);
        }
    }

    pub(crate) fn event(&self, index: usize) -> Option<&Event> {
        self.events.get(index)
    }
}
