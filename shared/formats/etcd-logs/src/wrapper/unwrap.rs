// SPDX-License-Identifier: Apache-2.0

//! Removes the wrappers of a line: the prefixes and envelopes that runtimes, journals and log viewers add.

use std::borrow::Cow;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU32;

use jiff::Timestamp;

use super::{is_etcd_source, names_etcd};
use super::{journald, prefix, runtime};
use crate::format::{Header, Record};
use crate::line::{Format, Wrapper, truncate};
use crate::matching::MAX_SEARCHED_BYTES;

const MAX_WRAPPERS: usize = 6;

/// The parsers of wrappers. They are tried in this order, and again on the unwrapped text.
const WRAPPERS: &[fn(&str) -> Option<Unwrapped<'_>>] = &[
    runtime::strip_docker_json,
    runtime::strip_cri,
    runtime::strip_logrus,
    runtime::strip_klog,
    prefix::strip_source_name,
    journald::strip_header,
    prefix::strip_timestamp,
    journald::strip_header_without_time,
    prefix::strip_unknown_prefix,
    prefix::strip_decoration,
];

/// Which program wrote a line, according to its wrapper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Producer {
    /// No wrapper rules out etcd, so the line is judged by its text alone.
    MaybeEtcd,
    Etcd,
    /// k3s or RKE2, about etcd.
    Rancher,
    /// k3s or RKE2, exiting for a reason that does not mention etcd.
    RancherExit,
    /// A Kubernetes component or another client, about etcd or about its own exit.
    Kubernetes,
    /// The kubelet or systemd, possibly about a failure to start etcd. Only such a failure counts.
    Starter,
    /// systemd or Docker Compose, reporting that etcd's process exited.
    SystemdExit,
    /// A program with an unfamiliar name. Its lines count only if they have one of etcd's log formats.
    Unfamiliar,
    /// Certainly not etcd, and the line shows nothing about etcd.
    Irrelevant,
}

impl Producer {
    pub(crate) fn is_other_program_about_etcd(self) -> bool {
        matches!(
            self,
            Self::Rancher
                | Self::RancherExit
                | Self::Kubernetes
                | Self::Starter
                | Self::SystemdExit
        )
    }
}

/// What is known about a line apart from its text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineMetadata {
    pub(crate) header: Header,
    /// The innermost wrapper.
    pub(crate) wrapper: Option<Wrapper>,
    /// The time of the outermost wrapper that has one.
    pub(crate) wrapper_time: Option<Timestamp>,
    /// Seconds since midnight or boot, for wrappers without a full date. It only shows the order.
    pub(crate) undated_seconds: Option<u32>,
    /// The day of the month, from a header of syslog.
    pub(crate) day: Option<u8>,
    /// The process id in such a header, if the program is etcd.
    pub(crate) etcd_pid: Option<u32>,
    /// Identifies a program with an unfamiliar name, which may embed etcd.
    pub(crate) unfamiliar_program: Option<NonZeroU32>,
    /// Whether such a header names the etcd snap.
    pub(crate) is_snap: bool,
    pub(crate) producer: Producer,
    /// Whether the line ends at the width where a pager truncated the file.
    pub(crate) truncated: bool,
}

impl LineMetadata {
    /// Returns when the line was written. etcd's text formats lack a zone, so the wrapper's time is preferred
    /// if the two differ only by a zone offset. Otherwise etcd's time is preferred, because the wrapper may
    /// have recorded when the line was collected.
    #[inline]
    pub(crate) fn time(&self) -> Option<Timestamp> {
        const ZONE_STEP_SECONDS: u64 = 15 * 60;
        match (self.header.time, self.wrapper_time) {
            (Some(line_time), Some(outer)) => {
                let seconds_apart = line_time.as_second().abs_diff(outer.as_second());
                // Zones differ by a multiple of 15 minutes, below 15 hours. Allow 5 s either way.
                let is_zone_offset =
                    seconds_apart < 15 * 3600 && (seconds_apart + 5) % ZONE_STEP_SECONDS <= 10;
                Some(if is_zone_offset { outer } else { line_time })
            }
            (line_time, outer) => line_time.or(outer),
        }
    }

    /// Records what the journal's name for the line's program shows, apart from its [`Producer`].
    pub(crate) fn note_program(&mut self, program: &str, producer: Producer, text: &str) {
        if producer == Producer::Unfamiliar {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(program);
            self.unfamiliar_program = NonZeroU32::new(hash as u32);
        }
        self.is_snap |= program.trim_prefix("snap.").starts_with("etcd.etcd")
            || producer == Producer::SystemdExit && text.starts_with("snap.etcd.");
    }

    pub(crate) fn is_irrelevant(&self) -> bool {
        match self.producer {
            Producer::Irrelevant => true,
            Producer::Unfamiliar => !self.header.format.is_structured(),
            _ => false,
        }
    }
}

/// A line without its wrappers.
#[derive(Clone, Debug)]
pub(crate) struct Unwrapped<'l> {
    pub(crate) text: Cow<'l, str>,
    /// The pod, host or container that the wrapper names, or nothing.
    pub(crate) label: Cow<'l, str>,
    pub(crate) meta: LineMetadata,
    /// The runtime split a long line here, and the next line continues it.
    pub(crate) partial: bool,
    /// The number of words in a prefix of unknown layout.
    pub(crate) prefix_words: usize,
}

impl<'l> Unwrapped<'l> {
    pub(super) fn new(wrapper: Wrapper, text: impl Into<Cow<'l, str>>) -> Self {
        let mut unwrapped = Self::bare(text.into(), Header::PLAIN);
        unwrapped.meta.wrapper = Some(wrapper);
        unwrapped
    }

    #[inline]
    fn bare(text: Cow<'l, str>, header: Header) -> Self {
        let meta = LineMetadata {
            header,
            wrapper: None,
            wrapper_time: None,
            undated_seconds: None,
            day: None,
            etcd_pid: None,
            unfamiliar_program: None,
            is_snap: false,
            producer: Producer::MaybeEtcd,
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

    pub(crate) fn into_owned(self) -> Unwrapped<'static> {
        Unwrapped {
            text: self.text.into_owned().into(),
            label: self.label.into_owned().into(),
            ..self
        }
    }

    /// Adds the label, time and producer of the enclosing wrapper.
    pub(crate) fn with_outer_wrapper(mut self, outer: Self) -> Self {
        if !outer.label.is_empty() {
            self.label = outer.label;
        }
        self.prefix_words = self.prefix_words.max(outer.prefix_words);
        let (meta, outer) = (&mut self.meta, outer.meta);
        meta.wrapper = meta.wrapper.or(outer.wrapper);
        meta.wrapper_time = outer.wrapper_time.or(meta.wrapper_time);
        meta.day = outer.day.or(meta.day);
        meta.etcd_pid = outer.etcd_pid.or(meta.etcd_pid);
        meta.unfamiliar_program = outer.unfamiliar_program.or(meta.unfamiliar_program);
        meta.is_snap |= outer.is_snap;
        meta.undated_seconds = outer.undated_seconds.or(meta.undated_seconds);
        if meta.producer == Producer::MaybeEtcd {
            meta.producer = outer.producer;
        }
        if outer.producer == Producer::Unfamiliar {
            self.judge_unfamiliar();
        }
        self
    }

    /// Drops the line of a program with an unfamiliar name, unless that may be etcd or the line concerns etcd.
    #[cold]
    pub(crate) fn judge_unfamiliar(&mut self) {
        let header = self.meta.header;
        if self.meta.producer == Producer::Rancher && self.text.contains("etcdserver: ") {
            self.meta.producer = Producer::Kubernetes;
        }
        let is_relevant = match self.meta.producer {
            Producer::Etcd => true,
            _ if header.format.is_structured() => self.is_etcd_record(),
            _ => self.is_report_about_etcd(),
        };
        if !is_relevant {
            self.meta.producer = Producer::Irrelevant;
        }
    }

    pub(crate) fn is_etcd_record(&self) -> bool {
        Record::parse(&self.text, self.meta.header)
            .source
            .is_some_and(is_etcd_source)
    }

    /// Whether a line that neither etcd, k3s nor RKE2 wrote is evidence about etcd.
    pub(crate) fn is_report_about_etcd(&self) -> bool {
        match (self.meta.producer, self.meta.header.format) {
            (Producer::Rancher | Producer::RancherExit, _) => false,
            (_, Format::Plain) => names_etcd(&self.text),
            // etcd's client library writes this in the format of the server.
            _ => self.text.contains("retrying of "),
        }
    }
}

#[inline]
pub(crate) fn unwrap_line(line: &str) -> Unwrapped<'_> {
    unwrap_to_depth(line, MAX_WRAPPERS)
}

#[inline(always)]
fn unwrap_to_depth(line: &str, depth: usize) -> Unwrapped<'_> {
    match Header::parse(line) {
        Some(header) => Unwrapped::bare(line.trim_ascii_end().into(), header),
        None => remove_wrapper(line, depth),
    }
}

/// Removes up to `depth` wrappers from a line that does not start with a log header.
fn remove_wrapper(line: &str, depth: usize) -> Unwrapped<'_> {
    let mut parsers = WRAPPERS.iter().filter(|_| depth > 0);
    let Some(outer) = parsers.find_map(|parse| parse(line)) else {
        let text = line.trim_ascii();
        return Unwrapped::bare(text.into(), Header::for_unstructured(text));
    };
    // Stop at part of a split line, which is unwrapped once it is joined. Also stop at another
    // program's line, because a record or panic that it quotes must not be taken for etcd's.
    if outer.partial
        || outer.meta.producer == Producer::Irrelevant
        || outer.meta.producer.is_other_program_about_etcd()
    {
        return outer;
    }
    let inner = match &outer.text {
        Cow::Borrowed(text) => unwrap_to_depth(text, depth - 1),
        Cow::Owned(text) => unwrap_to_depth(text, depth - 1).into_owned(),
    };
    inner.with_outer_wrapper(outer)
}

/// Rejoins the lines that Docker and CRI runtimes split at 16 KiB.
#[derive(Debug, Default)]
pub(crate) struct SplitLineJoiner {
    buffered: String,
}

impl SplitLineJoiner {
    pub(crate) fn needs_joining(&self, line: &Unwrapped<'_>) -> bool {
        line.partial || !self.buffered.is_empty()
    }

    /// Returns the complete line if `part` is its last or only part. `raw` is the part with its wrapper.
    #[inline]
    pub(crate) fn join<'l>(&mut self, raw: &str, part: Unwrapped<'l>) -> Option<Unwrapped<'l>> {
        if !self.needs_joining(&part) {
            return Some(part);
        }
        // Unwrap `raw` again, and remove only the runtime's wrapper. The last part starts in the middle of a
        // record, so `unwrap_line` may have mistaken some of its text for another wrapper.
        let reparsed = runtime::strip_docker_json(raw).or_else(|| runtime::strip_cri(raw));
        let part = reparsed.map_or(part, |reparsed| reparsed.into_owned());
        let room = MAX_SEARCHED_BYTES.saturating_sub(self.buffered.len());
        self.buffered.push_str(truncate(&part.text, room));
        if part.partial {
            return None;
        }
        Some(self.flush()?.with_outer_wrapper(part))
    }

    /// Returns the buffered parts as one line, even if the last part is missing.
    pub(crate) fn flush(&mut self) -> Option<Unwrapped<'static>> {
        let whole = std::mem::take(&mut self.buffered);
        (!whole.is_empty()).then(|| unwrap_line(&whole).into_owned())
    }
}
