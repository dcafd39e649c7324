// SPDX-License-Identifier: Apache-2.0

//! Predicts a full database, and notices when old revisions are no longer compacted. Both rules read up to
//! three samples of a member's metrics: `before` and `now` give the current rate. If this check took both,
//! `earlier` is the previous check's sample, which gives the long-term trend.

use base::human::{human_bytes, pluralize};
use model::MetricSample;
use planner::Need;

use super::space::is_quota_guessed;
use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "growth",
    rules: &[GROWING, NOT_COMPACTED],
    check,
};

const FILE_BYTES: &str = "etcd_mvcc_db_total_size_in_bytes";
const USED_BYTES: &str = "etcd_mvcc_db_total_size_in_use_in_bytes";
const KEYS: &str = "etcd_debugging_mvcc_keys_total";
const PUTS: &str = "etcd_mvcc_put_total";
const PUT_BYTES: &str = "etcd_debugging_mvcc_total_put_size_in_bytes";
const REVISION: &str = "etcd_debugging_mvcc_current_revision";
const COMPACT_REVISION: &str = "etcd_debugging_mvcc_compact_revision";
const COMPACTED_AT: &str = "etcd_debugging_mvcc_db_compaction_last";

const HOUR: f64 = 3600.0;
const FORECAST_SECONDS: f64 = 4.0 * HOUR;
/// The time for which old revisions normally remain. An API server compacts a revision after five to ten
/// minutes, and this value adds a margin of five minutes.
const RETENTION_SECONDS: f64 = 900.0;
const MIB: f64 = 1024.0 * 1024.0;
const MIN_GROWTH_BYTES: f64 = MIB / 16.0;
/// The approximate overhead that etcd stores with each value.
const OVERHEAD_BYTES: f64 = 150.0;

const GROWING: Rule = Rule {
    id: "db-growing",
    title: "the database is growing towards its quota",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "growth that no compaction removes would reach the quota within four hours, or any growth would \
                reach it within 15 minutes",
    authority: "etcd mixin (four hours), kube-apiserver (up to ten minutes of history)",
    meaning: "At the quota, etcd raises NOSPACE and rejects writes.",
    need: Need::Attention,
    remedy: "Find out what is being written, and stop or correct the writer.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/#space-quota",
};
const NOT_COMPACTED: Rule = Rule {
    id: "compaction-stopped",
    title: "the history is not being compacted",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "10,000 revisions are stored, and nothing was compacted for 30 minutes with Kubernetes, or \
                otherwise for two hours without --auto-compaction-retention and with a tenth of the quota in use",
    authority: "kube-apiserver compacts every five minutes, and etcd's periodic mode every hour",
    meaning: "etcd keeps every revision of every key until a compaction removes it.",
    need: Need::Attention,
    remedy: "Check --etcd-compaction-interval and the logs of the API servers. Without Kubernetes, set etcd's \
             --auto-compaction-retention.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/#auto-compaction",
};

impl MemberView<'_> {
    /// The quota, unless it is disabled or could only be guessed.
    pub fn known_quota_bytes(&self) -> Option<u64> {
        if is_quota_guessed(self) {
            return None;
        }
        self.quota_bytes()
    }
}

/// Reports each rule at most once. The forecast is that of the member that fills up first.
fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    // An alarm stops both the growth and the API server's compactions.
    if !view.alarms().is_empty() {
        return;
    }
    // Only healthy voters count, because a member that is catching up grows faster than the cluster.
    let voters = view.voters().filter(|it| it.health.is_healthy());
    let forecasts = voters.clone().filter_map(|it| forecast(view, it));
    let soonest = forecasts.min_by(|a, b| a.seconds_left.total_cmp(&b.seconds_left));
    let growing = soonest.map(|forecast| forecast.finding);
    let uncompacted = voters.clone().find_map(|it| not_compacted(view, it));
    for finding in growing.into_iter().chain(uncompacted) {
        findings.push(finding.with_command(view.commands().top_command()));
    }
}

fn value(sample: &MetricSample, name: &str) -> Option<f64> {
    sample.values.get(name).copied()
}

fn increase(before: &MetricSample, now: &MetricSample, name: &str) -> Option<f64> {
    Some(value(now, name)? - value(before, name)?)
}

/// Returns the seconds for which etcd had run at the time of `sample`, by the member's own clock.
fn uptime(member: &MemberView<'_>, sample: &MetricSample) -> Option<f64> {
    let now =
        sample.taken_at?.as_second() as f64 + member.observed.clock_offset_seconds.unwrap_or(0.0);
    (sample.process_start_seconds > 0.0).then_some(now - sample.process_start_seconds)
}

struct Forecast {
    seconds_left: f64,
    finding: Finding,
}

/// Predicts when the member reaches its quota. `None` unless that is within `FORECAST_SECONDS`.
fn forecast(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Forecast> {
    let metrics = member.observed.metrics.value()?;
    let (before, now) = (metrics.before.as_ref()?, &metrics.now);
    let seconds = now.taken_at?.duration_since(before.taken_at?).as_secs_f64();
    let quota = member.known_quota_bytes()? as f64;
    let used = value(now, USED_BYTES)?;
    let puts = increase(before, now, PUTS)?;
    let growth_bytes = growth_bytes(before, now, seconds)?;
    // Fewer than three writes are too few to estimate a rate.
    if seconds <= 0.0 || puts < 3.0 || growth_bytes < MIN_GROWTH_BYTES {
        return None;
    }
    let (free_bytes, rate) = ((quota - used).max(0.0), growth_bytes / seconds);
    let was_never_compacted = value(now, COMPACT_REVISION).is_some_and(|it| it <= 0.0)
        && uptime(member, now) > Some(RETENTION_SECONDS);
    let fills_before_compaction = free_bytes <= rate * RETENTION_SECONDS
        || was_never_compacted
        || not_compacted(view, member).is_some();
    let forecast_rate = if fills_before_compaction {
        rate
    } else {
        // Only what survives a compaction counts: the long-term trend or the new keys, whichever is larger.
        let trend = long_term_rate(metrics.earlier.as_ref().unwrap_or(before), now).unwrap_or(0.0);
        let new_keys = increase(before, now, KEYS)?;
        let key_rate = rate * (new_keys / puts).min(1.0);
        // A few new keys may come from a single deployment, and not from steady growth. They count only if their
        // rate would fill the quota within an hour.
        let is_steady = new_keys >= 10.0 || (new_keys >= 3.0 && key_rate * HOUR > free_bytes);
        let key_rate = if is_steady { key_rate } else { 0.0 };
        trend.min(rate).max(key_rate)
    };
    let seconds_left = Some(free_bytes / forecast_rate).filter(|it| *it < FORECAST_SECONDS)?;
    let bytes = |bytes: f64| human_bytes(bytes as i64);
    let cause = format!(
        "at {} a second, it reaches its quota in about {}",
        bytes(forecast_rate),
        format_duration(seconds_left)
    );
    let evidence = format!(
        "{} added in {seconds:.0} s, {} of {} in use",
        bytes(growth_bytes),
        bytes(used),
        bytes(quota)
    );
    let finding = GROWING
        .finding(Subject::Cluster, cause)
        .with_member_evidence("metrics", member, evidence);
    Some(Forecast {
        seconds_left,
        finding,
    })
}

/// Returns the growth between two samples that are `seconds` apart. Over a short time, compactions and long
/// reads distort the size in use. The result is then clamped to at least the bytes that clients wrote, and at
/// most those bytes plus an estimate of etcd's overhead: 50 %, and `OVERHEAD_BYTES` for each put.
fn growth_bytes(before: &MetricSample, now: &MetricSample, seconds: f64) -> Option<f64> {
    let growth = increase(before, now, USED_BYTES)?;
    match increase(before, now, PUT_BYTES) {
        Some(written) if seconds < RETENTION_SECONDS => {
            let written_with_overhead =
                written * 1.5 + increase(before, now, PUTS)? * OVERHEAD_BYTES;
            Some(growth.max(written).min(written_with_overhead))
        }
        _ => Some(growth),
    }
}

/// Returns the long-term growth in bytes per second. It excludes `RETENTION_SECONDS` worth of writes, which a
/// compaction may still remove. `None` if the samples are no further apart than that, or no growth remains.
fn long_term_rate(before: &MetricSample, now: &MetricSample) -> Option<f64> {
    let seconds = now.taken_at?.duration_since(before.taken_at?).as_secs_f64();
    let rate = |name| Some(increase(before, now, name)? / seconds);
    let removable_rate = rate(PUT_BYTES)? * RETENTION_SECONDS / seconds;
    let lasting_rate = rate(USED_BYTES)? - removable_rate;
    (seconds > RETENTION_SECONDS && lasting_rate > 0.0).then_some(lasting_rate)
}

fn not_compacted(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let now = &member.observed.metrics.value()?.now;
    let compact_revision = value(now, COMPACT_REVISION)?.max(0.0);
    let stored_revisions = value(now, REVISION)? - compact_revision;
    let uptime_at_compaction = match value(now, COMPACTED_AT) {
        Some(compacted_at) => (compacted_at - now.process_start_seconds).max(0.0),
        // etcd 3.4 does not report the time. Assume that this process has not compacted if nothing was
        // ever compacted, or if it stores at least two revisions for each put since its start.
        None if compact_revision == 0.0 || stored_revisions >= value(now, PUTS)? * 2.0 => 0.0,
        None => return None,
    };
    // If this process has never compacted, the time counts from its start.
    let uncompacted_seconds = uptime(member, now)? - uptime_at_compaction;
    let process = member.observed.process.as_ref();
    let retention = process.and_then(|it| it.config.get("auto-compaction-retention"));
    let has_retention = retention.is_some_and(|it| it != "0");
    let serves_kubernetes = view.observation.distribution().is_some();
    let is_overdue = if serves_kubernetes {
        uncompacted_seconds > HOUR / 2.0
    } else {
        let is_tenth_full = value(now, USED_BYTES)? * 10.0 >= member.known_quota_bytes()? as f64;
        uncompacted_seconds > 2.0 * HOUR && is_tenth_full
    };
    let has_long_history = stored_revisions >= 10_000.0;
    if has_retention || !is_overdue || !has_long_history {
        return None;
    }
    let duration = format_duration(uncompacted_seconds);
    let cause = format!("nothing was compacted for at least {duration}");
    let evidence =
        format!("{stored_revisions} revisions are stored after revision {compact_revision}");
    let finding = NOT_COMPACTED.finding(Subject::Cluster, cause);
    Some(finding.with_member_evidence("metrics", member, evidence))
}

/// Whether the metrics suggest growth, so that the check should sample them again after a few seconds.
pub(crate) fn may_be_growing(view: &ClusterView<'_>) -> bool {
    let may_grow = |it| suggests_growth(it) == Some(true) || forecast(view, it).is_some();
    view.alarms().is_empty() && view.voters().any(may_grow)
}

/// Whether the database is written to, is large enough to matter, and has little room left in its file or
/// under its quota. `None` if the quota or a metric other than `PUT_BYTES` is unknown.
fn suggests_growth(member: &MemberView<'_>) -> Option<bool> {
    let metrics = member.observed.metrics.value()?;
    let now = &metrics.now;
    let written_before = metrics.before.as_ref().and_then(|it| value(it, PUT_BYTES));
    let written_bytes = value(now, PUT_BYTES).map(|sum| sum - written_before.unwrap_or(0.0));
    if written_bytes.is_some_and(|bytes| bytes < MIN_GROWTH_BYTES) {
        return Some(false);
    }
    let quota = member.known_quota_bytes()? as f64;
    let used = value(now, USED_BYTES)?;
    // A file grows only when it has no free pages, and regular compactions leave some, so few free pages
    // suggest growth. "Few" is the larger of 4 MiB and 2 % of `used`, but at most 25 % of `used`.
    let few_bytes = (used / 50.0).max(4.0 * MIB).min(used / 4.0);
    let has_few_free_pages = value(now, FILE_BYTES)? - used < few_bytes;
    let mean_rate = value(now, PUT_BYTES).unwrap_or(0.0) / uptime(member, now)?.max(1.0);
    let may_fill_soon = mean_rate * RETENTION_SECONDS > quota - used;
    let is_large_enough = used >= (quota / 8.0).min(16.0 * MIB);
    Some(is_large_enough && (has_few_free_pages || may_fill_soon || used > quota / 2.0))
}

fn format_duration(seconds: f64) -> String {
    match seconds.ceil() as u64 {
        seconds @ ..120 => pluralize(seconds, "second"),
        seconds @ ..7200 => pluralize(seconds / 60, "minute"),
        seconds => pluralize(seconds / 3600, "hour"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{answered, cluster, findings, now};
    use model::{Metrics, Observation};

    /// A cluster with these rates, whose last compaction was `age` seconds ago.
    fn growing_cluster(bytes: f64, new_keys: f64, age: f64) -> Observation {
        let end = now().as_second() as f64;
        let sample = |second: f64| {
            let values = [
                ("etcd_server_quota_backend_bytes", 2048.0 * MIB),
                (FILE_BYTES, 400.0 * MIB),
                (USED_BYTES, 300.0 * MIB + bytes * second),
                (KEYS, 1000.0 + new_keys * second),
                (PUTS, 90_000.0 + 50.0 * second),
                (REVISION, 90_000.0),
                (COMPACT_REVISION, 50_000.0),
                (COMPACTED_AT, end - age),
            ];
            MetricSample {
                taken_at: jiff::Timestamp::from_second((end + second) as i64).ok(),
                process_start_seconds: end - 100.0 * HOUR,
                values: values.map(|(name, value)| (name.to_owned(), value)).into(),
            }
        };
        let mut observation = cluster(3);
        for member in &mut observation.members {
            member.metrics = answered(Metrics {
                before: Some(sample(-4.0)),
                now: sample(0.0),
                ..Metrics::default()
            });
        }
        observation
    }

    #[test]
    fn only_growth_that_outlasts_the_compactions_is_a_warning() {
        for (bytes, new_keys, age, expected) in [
            (0.0, 0.0, 200.0, &[][..]),
            (MIB / 2.0, 0.0, 200.0, &[]),
            (MIB / 2.0, 3.0, 200.0, &[]),
            (MIB / 2.0, 50.0, 200.0, &["about 58 minutes"]),
            (3.0 * MIB, 0.0, 200.0, &["about 9 minutes"]),
            (0.0, 0.0, 3.5 * HOUR, &["at least 3 hours"]),
            (
                MIB / 2.0,
                0.0,
                3.5 * HOUR,
                &["about 58 minutes", "at least 3 hours"],
            ),
        ] {
            let mut found = findings(growing_cluster(bytes, new_keys, age));
            found.retain(|it| {
                it.remedy
                    .commands
                    .iter()
                    .any(|command| command.starts_with("kubectl etcd-health top"))
            });
            assert_eq!(found.len(), expected.len(), "{found:?}");
            assert!(
                expected
                    .iter()
                    .all(|text| found.iter().any(|it| it.cause.ends_with(text))),
                "{found:?}"
            );
        }
    }

    #[test]
    fn an_old_sample_shows_growth_without_new_keys() {
        for (grown, is_warned) in [(30.0, false), (290.0, true)] {
            let mut observation = growing_cluster(MIB / 4.0, 0.0, 200.0);
            let mut metrics = observation.members[0].metrics.value().unwrap().clone();
            metrics
                .now
                .values
                .insert("etcd_server_quota_backend_bytes".to_owned(), 1024.0 * MIB);
            metrics.now.values.insert(PUT_BYTES.to_owned(), 300.0 * MIB);
            metrics.earlier = Some(MetricSample {
                taken_at: Some(now() - jiff::SignedDuration::from_mins(30)),
                values: [
                    (USED_BYTES.to_owned(), (300.0 - grown) * MIB),
                    (PUT_BYTES.to_owned(), 0.0),
                ]
                .into(),
                ..metrics.now.clone()
            });
            observation.members[0].metrics = answered(metrics);
            assert_eq!(
                findings(observation).iter().any(|it| it.id.0 == GROWING.id),
                is_warned
            );
        }
    }

    #[test]
    fn a_steady_database_is_not_sampled() {
        let is_sampled =
            |bytes| may_be_growing(&ClusterView::new(&growing_cluster(bytes, 0.0, 200.0)));
        assert!(!is_sampled(0.0));
        assert!(is_sampled(3.0 * MIB));
    }
}
