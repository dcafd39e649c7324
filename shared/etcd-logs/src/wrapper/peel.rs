// SPDX-License-Identifier: Apache-2.0

use std::borrow::Cow;

use jiff::Timestamp;

use super::{journald, prefix, runtime};
use crate::format::Head;
use crate::line::{Wrapper, prefix as first_bytes};
use crate::matching::SEARCHED_BYTES;

/// The most wrappers that are removed from one line.
const DEPTH: usize = 6;

/// Tried in this order, and again on what is inside.
const WRAPPERS: &[fn(&str) -> Option<Peeled<'_>>] = &[
    runtime::docker_json,
    runtime::cri,
    runtime::logrus,
    runtime::klog,
    prefix::named,
    journald::peel,
    prefix::timestamp,
    journald::without_time,
    prefix::any,
    prefix::decoration,
];

/// Which program wrote a line, according to its wrapper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Unknown,
    Etcd,
    /// k3s or RKE2, about etcd.
    Rancher,
    /// k3s or RKE2, exiting for a reason that does not mention etcd.
    RancherExit,
    /// A Kubernetes component, about etcd or about its own exit.
    Client,
    /// systemd, reporting that etcd's process exited.
    Supervisor,
    /// A program whose name says nothing. Only complete log records count.
    Unrelated,
    /// Certainly not etcd.
    Foreign,
}

impl Origin {
    /// Whether another program wrote the line about etcd.
    pub(crate) fn is_second_hand(self) -> bool {
        matches!(
            self,
            Self::Rancher | Self::RancherExit | Self::Client | Self::Supervisor
        )
    }
}

/// What is known about a line apart from its text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Meta {
    pub(crate) head: Head,
    /// The innermost wrapper.
    pub(crate) wrapper: Option<Wrapper>,
    /// The time of the outermost wrapper that has one.
    pub(crate) wrapper_time: Option<Timestamp>,
    /// Seconds since midnight or boot, for wrappers without a full date. It only shows the order.
    pub(crate) clock: Option<u32>,
    pub(crate) origin: Origin,
    /// Whether the line ends at the width where a pager truncated the file.
    pub(crate) truncated: bool,
}

impl Meta {
    /// When the line was written. A wrapper may record when it was collected instead, so its time
    /// is used only to supply the zone that etcd's text formats lack.
    #[inline]
    pub(crate) fn time(&self) -> Option<Timestamp> {
        const ZONE_STEP: u64 = 15 * 60;
        match (self.head.time, self.wrapper_time) {
            (Some(own), Some(outer)) => {
                let apart = own.as_second().abs_diff(outer.as_second());
                let is_zone = apart < 15 * 3600 && (apart + 5) % ZONE_STEP <= 10;
                Some(if is_zone { outer } else { own })
            }
            (own, outer) => own.or(outer),
        }
    }

    pub(crate) fn is_foreign(&self) -> bool {
        match self.origin {
            Origin::Foreign => true,
            Origin::Unrelated => !self.head.format.is_structured(),
            _ => false,
        }
    }
}

/// A line without its wrappers.
#[derive(Debug)]
pub(crate) struct Peeled<'l> {
    pub(crate) text: Cow<'l, str>,
    /// The pod, host or container that the wrapper names, or nothing.
    pub(crate) label: Cow<'l, str>,
    pub(crate) meta: Meta,
    /// The runtime split a long line here, and the next line continues it.
    pub(crate) partial: bool,
    /// The number of words in a prefix of unknown layout.
    pub(crate) prefix_words: usize,
}

impl<'l> Peeled<'l> {
    pub(super) fn new(wrapper: Wrapper, text: impl Into<Cow<'l, str>>) -> Self {
        let mut peeled = Self::bare(text.into(), Head::PLAIN);
        peeled.meta.wrapper = Some(wrapper);
        peeled
    }

    #[inline]
    fn bare(text: Cow<'l, str>, head: Head) -> Self {
        let meta = Meta {
            head,
            wrapper: None,
            wrapper_time: None,
            clock: None,
            origin: Origin::Unknown,
            truncated: false,
        };
        Self {
            text,
            label: Cow::Borrowed(""),
            meta,
            partial: false,
            prefix_words: 0,
        }
    }

    pub(crate) fn into_owned(self) -> Peeled<'static> {
        Peeled {
            text: self.text.into_owned().into(),
            label: self.label.into_owned().into(),
            ..self
        }
    }

    /// Adds the label, time and origin of the enclosing wrapper.
    pub(crate) fn inside(mut self, outer: Self) -> Self {
        if !outer.label.is_empty() {
            self.label = outer.label;
        }
        self.prefix_words = self.prefix_words.max(outer.prefix_words);
        let (meta, outer) = (&mut self.meta, outer.meta);
        meta.wrapper = meta.wrapper.or(outer.wrapper);
        meta.wrapper_time = outer.wrapper_time.or(meta.wrapper_time);
        meta.clock = outer.clock.or(meta.clock);
        if meta.origin == Origin::Unknown {
            meta.origin = outer.origin;
        }
        self
    }
}

/// Removes every wrapper from `line`.
#[inline]
pub(crate) fn unwrap_line(line: &str) -> Peeled<'_> {
    unwrap(line, DEPTH)
}

#[inline(always)]
fn unwrap(line: &str, depth: usize) -> Peeled<'_> {
    match Head::of_record(line) {
        Some(head) => Peeled::bare(line.trim_ascii_end().into(), head),
        None => peel(line, depth),
    }
}

fn peel(line: &str, depth: usize) -> Peeled<'_> {
    let Some(outer) = WRAPPERS
        .iter()
        .filter(|_| depth > 0)
        .find_map(|peel| peel(line))
    else {
        let text = line.trim_ascii();
        return Peeled::bare(text.into(), Head::of_text(text));
    };
    // Another program may quote a record or a panic, which must not be taken for etcd's.
    if outer.partial || outer.meta.origin == Origin::Foreign || outer.meta.origin.is_second_hand() {
        return outer;
    }
    let inner = match &outer.text {
        Cow::Borrowed(text) => unwrap(text, depth - 1),
        Cow::Owned(text) => unwrap(text, depth - 1).into_owned(),
    };
    inner.inside(outer)
}

/// Rejoins the lines that Docker and CRI runtimes split at 16 KiB.
#[derive(Debug, Default)]
pub(crate) struct Joiner {
    begun: String,
}

impl Joiner {
    pub(crate) fn concerns(&self, line: &Peeled<'_>) -> bool {
        line.partial || !self.begun.is_empty()
    }

    /// Returns the complete line if `part` is its last part. `raw` is the part with its wrapper.
    pub(crate) fn join<'l>(&mut self, raw: &str, part: Peeled<'l>) -> Option<Peeled<'l>> {
        // The last part starts mid-record, where text can resemble a further wrapper.
        let exact = runtime::docker_json(raw).or_else(|| runtime::cri(raw));
        let part = exact.map_or(part, |exact| exact.into_owned());
        self.begun.push_str(first_bytes(
            &part.text,
            SEARCHED_BYTES.saturating_sub(self.begun.len()),
        ));
        if part.partial {
            return None;
        }
        Some(self.flush()?.inside(part))
    }

    /// Returns the buffered parts as one line, even if the last part is missing.
    pub(crate) fn flush(&mut self) -> Option<Peeled<'static>> {
        let whole = std::mem::take(&mut self.begun);
        (!whole.is_empty()).then(|| unwrap_line(&whole).into_owned())
    }
}
