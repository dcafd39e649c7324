// SPDX-License-Identifier: Apache-2.0

//! Strips the header that journald or syslog adds to a line, and identifies the program that wrote it.

use super::{Producer, Unwrapped, member_label_in_prefix};
use crate::format::{parse_rfc3339, time_of_day};
use crate::line::{Wrapper, truncate};

/// Parses `<date> <time> [<zone>] <host> <program>[<pid>]: <line>`, as journalctl and syslog write it.
/// The date is skipped, so its language does not matter.
pub(super) fn strip_header(line: &str) -> Option<Unwrapped<'_>> {
    let mut rest = line;
    let mut next_word = || {
        let text = rest.trim_ascii_start();
        // A header has no `{`, `"` or `|`. The words stop there, so that part of a JSON or capnslog line is
        // not mistaken for a header.
        let ends_word = |byte: u8| matches!(byte, b' ' | b'{' | b'"' | b'|');
        let end = text.bytes().position(ends_word).unwrap_or(text.len());
        let (word, after) = text.split_at(end);
        rest = after;
        (!word.is_empty()).then_some((word, after))
    };
    let max_date_words = 5;
    let (timestamp, clock) = std::iter::from_fn(&mut next_word)
        .take(max_date_words + 1)
        .find_map(|(word, _)| Some((word, parse_clock(word)?)))?;
    let mut host = "";
    // At most a zone, a host and the program's tag follow the time.
    for _ in 0..3 {
        let (word, text) = next_word()?;
        // Classic syslog has a bare `HH:MM:SS` and a host, and its date does not start with `YYYY-`.
        let is_syslog =
            timestamp.len() == 8 && !host.is_empty() && line.as_bytes().get(4) != Some(&b'-');
        if let Some(program) = program_in_tag(word, is_syslog) {
            let text = text.trim_prefix(' ');
            let mut unwrapped = Unwrapped::new(Wrapper::Journald, text);
            unwrapped.label = host.into();
            unwrapped.meta.wrapper_time = parse_rfc3339(timestamp);
            unwrapped.meta.undated_seconds = Some(clock);
            if is_syslog {
                unwrapped.meta.day = line.get(4..6).and_then(|it| it.trim_ascii().parse().ok());
            }
            unwrapped.meta.etcd_pid = word
                .strip_prefix("etcd[")
                .and_then(|it| it.strip_suffix("]:")?.parse().ok());
            let producer = producer_of(program, text);
            unwrapped.meta.producer = producer;
            unwrapped.meta.note_program(program, producer, text);
            return Some(unwrapped);
        }
        // A word before the tag must be a zone or a host, and the last such word is the host.
        if word.contains([':', '[', '/']) {
            return None;
        }
        host = word;
    }
    None
}

/// Parses `<host> etcd[<pid>]: <line>` or systemd's equivalent, which remain when someone removes the time.
/// To count as a header, the tag must be in the first 100 bytes and follow at most two words.
pub(super) fn strip_header_without_time(line: &str) -> Option<Unwrapped<'_>> {
    let (header, _) = truncate(line, 100).split_once("]: ")?;
    let text = &line[header.len() + "]: ".len()..];
    let (up_to_pid, pid) = header.rsplit_once('[')?;
    let (prefix, program) = up_to_pid.rsplit_once(' ').unwrap_or(("", up_to_pid));
    let is_tag = matches!(program, "etcd" | "systemd") && pid.parse::<u32>().is_ok();
    if !is_tag || prefix.matches(' ').count() > 1 {
        return None;
    }
    let mut unwrapped = Unwrapped::new(Wrapper::Journald, text);
    unwrapped.label = member_label_in_prefix(prefix).into();
    unwrapped.meta.producer = producer_of(program, text);
    Some(unwrapped)
}

/// Returns the seconds since midnight (`07:32:27` or an ISO time), since the epoch (`1795332763.650000`) or
/// since boot (`[ 12.650000]`). journalctl writes the last two with six decimals.
fn parse_clock(word: &str) -> Option<u32> {
    let bytes = word.as_bytes();
    time_of_day(bytes)
        .or_else(|| time_of_day(bytes.get("YYYY-MM-DD".len()..)?.strip_prefix(b"T")?))
        .or_else(|| {
            let (seconds, fraction) = word.trim_matches(['[', ']']).split_once('.')?;
            seconds.parse().ok().filter(|_| fraction.len() == 6)
        })
}

/// Returns the program's name in a tag such as `etcd[123]:`. A word without the pid or the colon could be the
/// first word of a message, so it counts as a tag only if it names a known program. The exception is classic
/// syslog (`is_syslog`), which may omit the pid for any program.
fn program_in_tag(word: &str, is_syslog: bool) -> Option<&str> {
    let tag = word.trim_suffix(':');
    let has_colon = tag.len() < word.len();
    let (name, has_pid) = match tag.strip_suffix(']').and_then(|tag| tag.split_once('[')) {
        Some((name, pid)) if pid.parse::<u32>().is_ok() => (name, true),
        _ if has_colon => (tag, false),
        _ => return None,
    };
    let is_known = matches!(name, "etcd" | "kernel" | "systemd" | "k3s" | "rke2");
    let is_message = matches!(name, "" | "error" | "Error" | "panic" | "raft.node");
    let has_tag_form = has_colon && (has_pid || is_syslog);
    (is_known || (has_tag_form && !is_message)).then_some(name)
}

/// Classifies a journal entry by the program that wrote it, and by whether it concerns etcd. An OOM kill is
/// `MaybeEtcd`, so that it is scanned as if it had no header.
pub(crate) fn producer_of(program: &str, text: &str) -> Producer {
    let contains_any = |words: &[&str]| words.iter().any(|word| text.contains(word));
    match program.trim_end_matches(".service") {
        "etcd" => Producer::Etcd,
        "kernel" if contains_any(&["(etcd)", "task=etcd,", "(k3s-server)", "task=k3s-server,"]) => {
            Producer::MaybeEtcd
        }
        "systemd" | "init.scope"
            if contains_any(&[
                "etcd.service",
                "etcd-member.service",
                "k3s.service",
                "rke2-server.service",
                // Before version 251, systemd names only the unit's description.
                "Stopping Lightweight Kubernetes",
            ]) =>
        {
            if contains_any(&["oom", "OOM"]) {
                Producer::MaybeEtcd
            } else if contains_any(&[
                "ain process exited", // "Main" or "main"
                "Failed with result",
                "Deactivated",
                "Succeeded",
                "Stopping k3s.service",
                "Stopping Lightweight Kubernetes",
            ]) {
                Producer::SystemdExit
            } else if text.contains("Failed to load environment files") {
                Producer::Starter
            } else {
                Producer::Irrelevant
            }
        }
        "kubelet"
            if contains_any(&["container=etcd "])
                && contains_any(&["kube-system", "openshift-etcd"]) =>
        {
            Producer::Kubernetes
        }
        // Before 1.21, an error about a flag does not name the kubelet.
        "kubelet"
            if super::concerns_start(text)
                || contains_any(&["] unknown flag", "] unrecognized feature"]) =>
        {
            Producer::Starter
        }
        "kernel" | "systemd" | "sshd" | "dockerd" | "kubelet" | "containerd" => {
            Producer::Irrelevant
        }
        // These embed etcd or pass its output on.
        "k3s" | "rke2" | "k0s" | "docker" | "podman" | "conmon" | "sh" | "bash" | "env" => {
            Producer::MaybeEtcd
        }
        _ if ["k3s", "rke2", "k0s", "kube-apiserver"]
            .iter()
            .any(|it| program.starts_with(it)) =>
        {
            Producer::MaybeEtcd
        }
        _ if super::is_etcd_tool(program) => Producer::Irrelevant,
        _ if program.contains("etcd") => Producer::Etcd,
        // Docker's journald driver uses the container ID.
        _ if program.bytes().all(|b| b.is_ascii_hexdigit()) => Producer::MaybeEtcd,
        _ => Producer::Unfamiliar,
    }
}
