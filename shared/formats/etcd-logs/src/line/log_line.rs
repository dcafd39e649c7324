// SPDX-License-Identifier: Apache-2.0

//! A parsed log line, and the levels, formats and wrappers that it can have.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A log level, from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// capnslog `D` and `T`, zap `debug`.
    Debug,
    /// capnslog `I`, zap `info`.
    Info,
    /// capnslog `N`.
    Notice,
    /// capnslog `W`, zap `warn`.
    Warning,
    /// capnslog `E`, zap `error`.
    Error,
    /// zap `panic` and `dpanic`, and a Go panic: the process ends with code 2.
    Panic,
    /// capnslog `C` and zap `fatal`, after which the process exits. capnslog also uses it for panics.
    Fatal,
}

/// The format of a line without its wrappers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// `2021-07-30 06:56:50.766417 E | rafthttp: …`: 3.3, and the default in 3.4.
    Capnslog,
    /// Go's own log package: raft in 3.4's capnslog mode, gRPC, net/http.
    GoLog,
    /// One JSON object a line: 3.4 with `--logger=zap`, 3.5 and later.
    ZapJson,
    /// Tab-separated: `--log-format=console`, 3.5 and later.
    ZapConsole,
    /// The first lines of a Go crash: `panic: …`, `fatal error: …`, `[signal …`.
    GoPanic,
    /// A line of the goroutine traces that follow a crash.
    GoTrace,
    /// Anything else.
    Plain,
}

impl Format {
    /// Whether a logger wrote the line, as opposed to a crash or plain text.
    pub(crate) fn is_structured(self) -> bool {
        matches!(
            self,
            Self::Capnslog | Self::GoLog | Self::ZapJson | Self::ZapConsole
        )
    }

    pub(crate) fn is_zap(self) -> bool {
        matches!(self, Self::ZapJson | Self::ZapConsole)
    }
}

/// What a container runtime or supervisor put around the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wrapper {
    /// Docker's json-file driver: `{"log":"…\n","stream":"stderr","time":"…"}`.
    DockerJson,
    /// The CRI log file of containerd and CRI-O: `<time> stderr F <line>`.
    Cri,
    /// `journalctl`: `Nov 22 07:32:27 host etcd[123]: <line>`.
    Journald,
    /// k0s: a logrus line with etcd's line in its `msg`.
    K0s,
    /// `docker logs --timestamps`, `kubectl logs --timestamps` or `--prefix`, docker compose.
    Prefix,
    /// A message of k3s or RKE2 itself.
    Logrus,
    /// An entry of a JSON, CSV or journal export.
    Export,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LogLine {
    /// The original line, with invalid UTF-8 replaced.
    pub raw: String,
    /// capnslog and Go's log package write no time zone, so UTC is assumed for them.
    pub time: Option<Timestamp>,
    /// `None` if the format has no levels.
    pub level: Option<Level>,
    /// The package (capnslog, Go log) or caller (zap).
    pub source: Option<String>,
    /// The message without level, time and source.
    pub message: String,
    /// zap's other fields. A value that is not a string is kept as compact JSON.
    pub fields: BTreeMap<String, String>,
    pub format: Format,
    /// The innermost wrapper that was removed.
    pub wrapper: Option<Wrapper>,
}
