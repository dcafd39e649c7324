// SPDX-License-Identifier: Apache-2.0

//! Generates the logs for `bench logs`.

use std::io::Write;

use serde_json::Value;

use super::harness::Outcome;

/// A generated log. Its lines take turns; `$T` is a time, `$N` a number and `$D` a duration.
pub struct Workload {
    pub name: &'static str,
    lines: &'static [&'static str],
    pub is_incident: bool,
}

pub const WORKLOADS: [Workload; 4] = [
    Workload {
        name: "quiet, JSON",
        is_incident: false,
        lines: &[
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/index.go:214","msg":"compact tree index","revision":$N}"#,
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/kvstore_compaction.go:66","msg":"finished scheduled compaction","compact-revision":$N,"took":"$D","hash":$N}"#,
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/hash.go:137","msg":"storing new hash","hash":$N,"revision":$N,"compact-revision":$N}"#,
        ],
    },
    Workload {
        name: "quiet, text",
        is_incident: false,
        lines: &[
            "2026-01-01 $T I | mvcc: store.index: compact $N",
            "2026-01-01 $T I | mvcc: finished scheduled compaction at $N (took $D)",
            "2026-01-01 $T I | etcdserver/api/etcdhttp: /health OK (status code 200)",
        ],
    },
    Workload {
        name: "incident, JSON",
        is_incident: true,
        lines: &[
            r#"{"level":"warn","ts":"2026-01-01T$TZ","caller":"etcdserver/util.go:170","msg":"apply request took too long","took":"$D","expected-duration":"100ms","prefix":"read-only range ","request":"key:\"/registry/pods/default/web-$N\" ","response":"range_response_count:1 size:$N"}"#,
        ],
    },
    Workload {
        name: "incident, text",
        is_incident: true,
        lines: &[
            r#"2026-01-01 $T W | etcdserver: read-only range request "key:\"/registry/pods/default/web-$N\" " with result "range_response_count:1 size:$N" took too long ($D) to execute"#,
        ],
    },
];

impl Workload {
    /// Writes about `megabytes` and returns the number of lines. One megabyte is generated and then
    /// repeated with a later minute, because this program is not optimized.
    pub fn write(&self, out: &mut impl Write, megabytes: u64) -> Outcome<usize> {
        let (mut block, mut minutes) = (Vec::new(), Vec::new());
        for (n, line) in (0_u64..).zip(self.lines.iter().cycle()) {
            if block.len() >= 1_000_000 {
                break;
            }
            minutes.extend(line.find("$T").map(|at| block.len() + at));
            let varied = n * 2_654_435_761;
            let line = line
                .replace("$T", &format!("00:00:{:02}.{:06}", n / 250, n % 250 * 3989))
                .replace("$N", &(varied % 9_999_991).to_string())
                .replace(
                    "$D",
                    &format!("{}.{}ms", 100 + varied % 899, varied % 999_983),
                );
            writeln!(block, "{line}")?;
        }
        for minute in 0..megabytes {
            let clock = format!("{:02}:{:02}", minute / 60, minute % 60);
            for at in &minutes {
                block[*at..at + clock.len()].copy_from_slice(clock.as_bytes());
            }
            out.write_all(&block)?;
        }
        Ok(minutes.len() * megabytes as usize)
    }

    /// A fast wrong answer must not count.
    pub fn verify(&self, report: &Value, lines: usize) -> Result<(), String> {
        let is_right = if self.is_incident {
            report["cause"]["id"] == "slow-apply" && report["cause"]["count"] == lines
        } else {
            report["verdict"] == "sound" && report["window"]["recognized_lines"] == lines
        };
        lab::require(
            is_right,
            format!("wrong diagnosis of {}: {report}", self.name),
        )
    }
}
