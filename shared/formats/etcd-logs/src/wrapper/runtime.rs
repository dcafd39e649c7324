// SPDX-License-Identifier: Apache-2.0

//! Strips what container runtimes and the loggers logrus and klog put around a line. Each `strip_` function
//! returns `None` for another format. For the loggers, it also sets the line's [`Producer`], which says what
//! program wrote the line and whether it concerns etcd. Callers drop `Irrelevant` lines.

use super::{Producer, Unwrapped};
use crate::format::json::{split_string, unescape};
use crate::format::{parse_rfc3339, time_of_day};
use crate::line::{Level, Wrapper};

/// What k3s logs if it keeps its data in SQLite instead of etcd.
pub(crate) const OPENS_SQLITE: &str = "Configuring sqlite3 database";
/// Many programs use logrus and are clients of etcd. k3s and RKE2 introduce etcd's errors with these words.
const RANCHER_WORDS: &[&str] = &[
    "k3s",
    "rke2",
    "kubernetes",
    "Shutdown request",
    "bootstrap",
    "data store",
    "datastore",
    "etcd c",
    "etcd m",
    "etcd s",
    "alarm",
    "defragment",
    "learner",
    "snapshot",
];

/// Docker splits lines at this length.
const DOCKER_PART_BYTES: usize = 16 * 1024;

/// Parses `{"log":"…\n","stream":"stderr","time":"2026-11-22T07:32:27.1Z"}`. Only the last part of a split
/// line ends with a line feed. Returns `None` if a log shipper has added Kubernetes metadata, which leaves
/// the line to the reader of JSON exports.
pub(super) fn strip_docker_json(line: &str) -> Option<Unwrapped<'_>> {
    let (log, rest) = split_string(line.strip_prefix(r#"{"log":""#)?)?;
    let up_to_time = rest.trim_ascii_end().strip_suffix("\"}")?;
    let (_, time) = up_to_time.rsplit_once('"')?;
    let time = parse_rfc3339(time).filter(|_| !rest.contains("kubernetes"))?;
    let complete = log.strip_suffix("\\n");
    let mut unwrapped = Unwrapped::new(Wrapper::DockerJson, unescape(complete.unwrap_or(log)));
    // A missing line feed marks a part of a split line only if the text is long, because log shippers write
    // whole lines in the same layout without a line feed.
    unwrapped.partial = complete.is_none() && log.len() >= DOCKER_PART_BYTES / 2;
    unwrapped.meta.wrapper_time = Some(time);
    Some(unwrapped)
}

/// Parses `2026-11-22T07:32:27.123456789Z stderr F <line>`. The tag `F` ends a line, and `P` marks a part.
pub(super) fn strip_cri(line: &str) -> Option<Unwrapped<'_>> {
    if line.as_bytes().get("YYYY-MM-DD".len()) != Some(&b'T') {
        return None;
    }
    let (time, rest) = line.split_once(' ')?;
    let rest = rest
        .strip_prefix("stderr ")
        .or_else(|| rest.strip_prefix("stdout "))?;
    let (tags, text) = rest.split_once(' ').unwrap_or((rest, ""));
    let mut unwrapped = Unwrapped::new(Wrapper::Cri, text);
    unwrapped.partial = match tags.split(':').next()? {
        "F" => false,
        "P" => true,
        _ => return None,
    };
    unwrapped.meta.wrapper_time = Some(parse_rfc3339(time)?);
    Some(unwrapped)
}

/// Parses `time="…" level=info msg="…"`, or `INFO[0003] …` on a terminal, and sets the producer. k0s wraps
/// each component's lines this way, and only those with `component=etcd` are kept. Without a component, JSON
/// may be etcd's own record (`MaybeEtcd`), and any other text is a message of k3s or RKE2.
pub(super) fn strip_logrus(line: &str) -> Option<Unwrapped<'_>> {
    if is_logrus_on_terminal(line) {
        let (header, message) = line.split_once("] ")?;
        let mut unwrapped = Unwrapped::new(Wrapper::Logrus, message.trim_ascii());
        unwrapped.meta.undated_seconds = header.get("INFO[".len()..)?.parse().ok();
        let is_fatal = header.starts_with("FATA");
        return Some(classify_rancher_message(unwrapped, is_fatal));
    }
    let (time, rest) = split_string(line.strip_prefix("time=\"")?)?;
    let (level, rest) = rest.strip_prefix(" level=")?.split_once(" msg=")?;
    let (message, rest) = match rest.strip_prefix('"') {
        Some(quoted) => split_string(quoted).unwrap_or((quoted, "")),
        None => rest.split_once(' ').unwrap_or((rest, "")),
    };
    let mut unwrapped = Unwrapped::new(Wrapper::K0s, unescape(message));
    unwrapped.meta.wrapper_time = parse_rfc3339(time);
    let component = rest.split(' ').find_map(|it| it.strip_prefix("component="));
    unwrapped.meta.producer = match component {
        Some("etcd" | "\"etcd\"") => Producer::Etcd,
        Some(_) => Producer::Irrelevant,
        None if unwrapped.text.starts_with('{') => Producer::MaybeEtcd,
        None => {
            // Recent k3s and RKE2 releases log the reason for their exit as an error, in a shutdown request.
            // A request that only reports a canceled context does not count as a failure.
            let is_exit = matches!(level, "fatal" | "panic")
                || unwrapped.text.starts_with("Shutdown request received: ")
                    && !unwrapped.text.contains("context canceled");
            let mut fields = ["error=\"", "err=\""]
                .iter()
                .filter_map(|it| rest.split_once(it));
            if let Some((error, _)) = fields.find_map(|(_, value)| split_string(value))
                && error.contains("etcdserver: ")
            {
                unwrapped.text = format!("{}: {}", unwrapped.text, unescape(error)).into();
            }
            return Some(classify_rancher_message(unwrapped, is_exit));
        }
    };
    Some(unwrapped)
}

pub(super) fn is_logrus_on_terminal(line: &str) -> bool {
    matches!(line.get(..5), Some("INFO[" | "WARN[" | "ERRO[" | "FATA["))
}

/// Records whether a k3s or RKE2 message is fatal, and sets its producer: `Rancher` if it concerns etcd or
/// the server's start, `RancherExit` for any other fatal message, and otherwise `Irrelevant`.
fn classify_rancher_message(mut unwrapped: Unwrapped<'_>, is_fatal: bool) -> Unwrapped<'_> {
    unwrapped.meta.wrapper = Some(Wrapper::Logrus);
    // `[etcd] ` marks a line of RKE1's installer, which runs on a workstation. Leave it as `MaybeEtcd`
    // without a level, so that it is scanned for problems but not taken for k3s or for an exit of etcd.
    if unwrapped.text.starts_with("[etcd] ") {
        return unwrapped;
    }
    let topics = [
        "etcd",
        "ETCD",
        "data store",
        "removed from the cluster",
        "alarm",
        "Kubelet exited: ",
        "Starting k3s v",
        "Starting rke2 v",
        OPENS_SQLITE,
    ];
    // A `Running …` line lists another component's flags, which include its etcd endpoints.
    let is_about_etcd = !unwrapped.text.starts_with("Running ")
        && topics.iter().any(|topic| unwrapped.text.contains(topic));
    unwrapped.meta.header.level = is_fatal.then_some(Level::Fatal);
    let is_of_any_client = unwrapped
        .text
        .split_once("etcdserver: ")
        .is_some_and(|(before, _)| !RANCHER_WORDS.iter().any(|it| before.contains(it)));
    unwrapped.meta.producer = match (is_about_etcd, is_fatal) {
        (true, _) if is_of_any_client => Producer::Kubernetes,
        (true, _) => Producer::Rancher,
        (false, true) => Producer::RancherExit,
        (false, false) => Producer::Irrelevant,
    };
    unwrapped
}

/// Parses and filters `E1122 07:32:27.101112 1 file.go:7] …`, which Kubernetes components write. A line that
/// is fatal or contains one of `topics` is marked `Kubernetes`, and any other line `Irrelevant`.
pub(super) fn strip_klog(line: &str) -> Option<Unwrapped<'_>> {
    // The word "etcd" is not enough, because errors about the API server name etcd's pod.
    let topics = [
        ":2379",
        "etcdserver: ",
        "etcd cluster",
        "etcd member",
        "[-]etcd",
        "container=etcd ",
        "storage factory",
        "storage backend",
        "\"command failed\" err=\"context deadline exceeded",
        "unable to transform key",
        "leaderelection lost",
        // The API server opens its port only after it has connected to etcd.
        "Serving securely on ",
    ];
    let clock = klog_clock(line)?;
    let message = line.split_once("] ").map_or(line, |(_, message)| message);
    let is_fatal = line.starts_with('F');
    let mut unwrapped = Unwrapped::new(Wrapper::Prefix, message.trim_ascii());
    unwrapped.meta.undated_seconds = Some(clock);
    unwrapped.meta.header.level = is_fatal.then_some(Level::Fatal);
    unwrapped.meta.producer = if is_fatal || topics.iter().any(|topic| message.contains(topic)) {
        Producer::Kubernetes
    } else if super::concerns_start(message) {
        Producer::Starter
    } else {
        Producer::Irrelevant
    };
    Some(unwrapped)
}

/// The seconds since midnight in a klog header, which is a level letter, `MMDD`, a space and the time.
pub(super) fn klog_clock(line: &str) -> Option<u32> {
    let (level, rest) = line.as_bytes().split_first()?;
    match (level, rest) {
        (b'I' | b'W' | b'E' | b'F', [b'0' | b'1', _, _, _, b' ', clock @ ..]) => time_of_day(clock),
        _ => None,
    }
}
