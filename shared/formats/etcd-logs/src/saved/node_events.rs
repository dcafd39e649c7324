// SPDX-License-Identifier: Apache-2.0

//! Finds a node's reports that etcd was killed or does not start. A killed etcd cannot log that itself.

use std::sync::LazyLock;

use jiff::Timestamp;
use memchr::memmem::{self, Finder};

use crate::line::sanitize;
use crate::wrapper::unwrap_line;

/// Pairs of texts in one line of the kernel, the kubelet or Talos.
const MARKERS: &[(&str, &str)] = &[
    ("(etcd)", "Killed process"),
    ("failed container=etcd ", "kube-system"),
    ("failed container=etcd ", "openshift-etcd"),
    ("service[etcd](Waiting)", "Error running"),
    ("\nHEALTH ", " Fail"),
];
const DAY_SECONDS: i64 = 86_400;

pub(super) struct NodeEvent {
    pub(super) text: String,
    time: Option<Timestamp>,
    clock_seconds: Option<u32>,
}

impl NodeEvent {
    pub(super) fn of(line: &crate::wrapper::Unwrapped<'_>) -> Self {
        Self {
            text: sanitize(&line.text),
            time: line.meta.time(),
            clock_seconds: line.meta.undated_seconds,
        }
    }

    /// The process id in the kernel's report that it killed an etcd.
    pub(super) fn killed_etcd(line: &str) -> Option<u32> {
        // Every matching line is searched, so the searcher is built once.
        static NAME: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(" (etcd)"));
        line[..NAME.find(line.as_bytes())?]
            .rsplit_once("process ")?
            .1
            .parse()
            .ok()
    }

    pub(super) fn last_in(lines: &str) -> Option<Self> {
        let last_of = |(marker, also): &(&str, &str)| {
            let mut end = 0;
            memmem::find_iter(lines.as_bytes(), marker)
                .filter_map(|offset| {
                    let start = lines
                        .get(..=offset)
                        .filter(|_| offset >= end)?
                        .rfind('\n')
                        .map_or(0, |it| it + 1);
                    let line = lines.get(start..)?.lines().next()?;
                    end = start + line.len();
                    line.contains(also).then_some((start, line))
                })
                .last()
        };
        let (_, line) = MARKERS.iter().filter_map(last_of).max()?;
        let meta = unwrap_line(line).meta;
        // Talos puts the time in brackets. The kernel counts seconds since the boot.
        let in_brackets = || line.split(['[', ']']).nth(1)?.parse().ok();
        Some(Self {
            text: sanitize(line),
            time: meta.time().or_else(in_brackets),
            clock_seconds: meta.undated_seconds.filter(|_| !line.starts_with('[')),
        })
    }

    /// Whether etcd is known to have logged after it. A time without a date is taken for the nearest one, in UTC.
    pub(super) fn is_before(&self, end: Timestamp) -> bool {
        match (self.time, self.clock_seconds) {
            (Some(time), _) => time < end,
            (None, Some(clock)) => (1..DAY_SECONDS / 2)
                .contains(&(end.as_second() - i64::from(clock)).rem_euclid(DAY_SECONDS)),
            (None, None) => false,
        }
    }
}
