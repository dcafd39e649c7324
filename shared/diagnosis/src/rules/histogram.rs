// SPDX-License-Identifier: Apache-2.0

//! Computes quantiles and rates from a member's `/metrics` for the rules about slowness. Prometheus series
//! are cumulative, so each figure is the difference between the samples `before` and `now`, if both exist.

use std::collections::BTreeMap;

use crate::model::{MetricSample, Metrics};

/// The period that a rate or a quantile covers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Window {
    /// Between two samples of one process, this many seconds apart.
    Seconds(f64),
    /// The time since the process started, which includes problems that have ended.
    Lifetime,
}

impl Window {
    /// Describes the period for a report.
    pub(super) fn label(self) -> String {
        match self {
            Self::Seconds(seconds) => format!("over the last {seconds:.0} s"),
            Self::Lifetime => "over the process's lifetime".to_owned(),
        }
    }
}

/// Returns the earlier sample and its age, if it comes from the same process.
fn earlier_sample(metrics: &Metrics) -> Option<(&MetricSample, f64)> {
    let before = metrics.before.as_ref()?;
    let (start, end) = (before.taken_at?, metrics.now.taken_at?);
    let seconds = end.duration_since(start).as_secs_f64();
    let same_process =
        (metrics.now.process_start_seconds - before.process_start_seconds).abs() < 1.0;
    (same_process && seconds > 0.0).then_some((before, seconds))
}

pub(super) fn window(metrics: &Metrics) -> Window {
    earlier_sample(metrics).map_or(Window::Lifetime, |(_, seconds)| Window::Seconds(seconds))
}

/// How much a counter grew in the [`Window`]. `None` if etcd does not expose it.
pub(super) fn counter_increase(metrics: &Metrics, name: &str) -> Option<f64> {
    let now = metrics.now.values.get(name)?;
    match earlier_sample(metrics) {
        Some((before, _)) => Some((now - before.values.get(name).unwrap_or(&0.0)).max(0.0)),
        None => Some(*now),
    }
}

/// The same metrics without the earlier sample.
pub(super) fn since_process_start(metrics: &Metrics) -> Metrics {
    Metrics {
        now: metrics.now.clone(),
        ..Metrics::default()
    }
}

/// The operations that a histogram counted in the window. There is at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub count: f64,
    pub seconds: f64,
    /// A lower bound for the time spent in operations that took over 128 ms.
    pub stalled_seconds: f64,
}

impl Timing {
    pub fn mean(self) -> f64 {
        self.seconds / self.count
    }
}

/// Sums a histogram over the window. `labels` is empty, or a list such as `To="a"`.
pub(super) fn timing(metrics: &Metrics, name: &str, labels: &str) -> Option<Timing> {
    let total = |suffix: &str| match labels {
        "" => counter_increase(metrics, &format!("{name}_{suffix}")),
        _ => counter_increase(metrics, &format!("{name}_{suffix}{{{labels}}}")),
    };
    let (count, seconds) = (total("count").filter(|it| *it > 0.0)?, total("sum")?);
    let counts = buckets(metrics, name).remove(labels).unwrap_or_default();
    // The counts are cumulative, so `next_count - count` operations took longer than `bound`.
    let stalled_seconds = counts
        .iter()
        .zip(counts.iter().skip(1))
        .filter(|((bound, _), _)| *bound >= 0.128)
        .map(|((bound, count), (_, next_count))| bound * (next_count - count))
        .sum();
    Some(Timing {
        count,
        seconds,
        stalled_seconds,
    })
}

/// Like `p99`, but needs no minimum number of observations, because etcd has already averaged each one.
pub(super) fn smoothed_p99(metrics: &Metrics, name: &str) -> Vec<(String, f64)> {
    let percentile = |(labels, buckets): (String, Vec<(f64, f64)>)| {
        let &(_, total) = buckets.last().filter(|(_, count)| *count > 0.0)?;
        Some((labels, value_at(&buckets, total * 0.99)?))
    };
    buckets(metrics, name)
        .into_iter()
        .filter_map(percentile)
        .collect()
}

/// The ascending `(upper bound, cumulative count)` pairs in the window, for each set of labels except `le`.
type Buckets = BTreeMap<String, Vec<(f64, f64)>>;

/// With this many observations or fewer, a quantile is meaningless.
const FEWEST_OBSERVATIONS: f64 = 10.0;

/// Returns the 99th percentile for each set of labels with enough observations in the window, in the metric's
/// unit. It is interpolated linearly within a bucket, as PromQL's histogram_quantile does.
pub(super) fn p99(metrics: &Metrics, name: &str) -> Vec<(String, f64)> {
    buckets(metrics, name)
        .into_iter()
        .filter_map(|(labels, buckets)| Some((labels, estimate_quantile(buckets, 0.99)?)))
        .collect()
}

fn buckets(metrics: &Metrics, name: &str) -> Buckets {
    let prefix = format!("{name}_bucket{{");
    let before = earlier_sample(metrics).map(|(before, _)| before);
    let mut by_labels: Buckets = BTreeMap::new();
    for (series, now) in &metrics.now.values {
        let rest = series.strip_prefix(&prefix);
        let Some((labels, bound)) = rest.and_then(|it| split_bound(it.strip_suffix('}')?)) else {
            continue;
        };
        let earlier = before.and_then(|b| b.values.get(series)).unwrap_or(&0.0);
        let count = (now - earlier).max(0.0);
        by_labels.entry(labels).or_default().push((bound, count));
    }
    for pairs in by_labels.values_mut() {
        pairs.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    by_labels
}

/// `To="a",le="0.5"` → (`To="a"`, 0.5).
fn split_bound(labels: &str) -> Option<(String, f64)> {
    let mut bound = None;
    let mut rest = Vec::new();
    for label in labels.split(',') {
        match label_value(label, "le") {
            Some("+Inf") => bound = Some(f64::INFINITY),
            Some(value) => bound = Some(value.parse().ok()?),
            None if label.is_empty() => {}
            None => rest.push(label),
        }
    }
    bound.map(|bound| (rest.join(","), bound))
}

/// With fewer observations, the 99th percentile would simply be the longest one.
const MIN_P99_OBSERVATIONS: f64 = 100.0;
/// An observation this long is a stall, which counts even if it is the only slow one.
const STALL_SECONDS: f64 = 1.0;

/// Estimates a quantile from cumulative `(upper bound, count)` buckets. In a small sample, the
/// longest observation is ignored unless it is a stall.
fn estimate_quantile(buckets: Vec<(f64, f64)>, quantile: f64) -> Option<f64> {
    let &(_, total) = buckets.last()?;
    if total <= FEWEST_OBSERVATIONS {
        return None;
    }
    let value = value_at(&buckets, total * quantile)?;
    if total < MIN_P99_OBSERVATIONS && value < STALL_SECONDS {
        return value_at(&buckets, total - 1.0);
    }
    Some(value)
}

/// Returns the value that `rank` observations do not exceed, interpolated within its bucket. The
/// `+Inf` bucket has no width to interpolate in, so it yields its lower bound.
fn value_at(buckets: &[(f64, f64)], rank: f64) -> Option<f64> {
    let (mut lower_bound, mut count_below) = (0.0, 0.0);
    for (bound, count) in buckets {
        if *count >= rank {
            let inside = count - count_below;
            return Some(if bound.is_infinite() {
                lower_bound
            } else if inside <= 0.0 {
                *bound
            } else {
                lower_bound + (bound - lower_bound) * (rank - count_below) / inside
            });
        }
        (lower_bound, count_below) = (*bound, *count);
    }
    None
}

/// The value of one label in a label list.
pub(super) fn label_value<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split(',').find_map(|label| {
        label
            .strip_prefix(name)?
            .strip_prefix("=\"")?
            .strip_suffix('"')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_observation_of_a_few_is_no_percentile_unless_it_is_a_stall() {
        for (fast, slow, slow_bound, is_slow) in [
            (29.0, 1.0, 0.2, false),
            (28.0, 2.0, 0.2, true),
            (29.0, 1.0, 8.0, true),
            (298.0, 2.0, 0.2, false),
            (296.0, 4.0, 0.2, true),
        ] {
            let all = fast + slow;
            let buckets = vec![(0.01, fast), (slow_bound, all), (f64::INFINITY, all)];
            let value = estimate_quantile(buckets, 0.99).unwrap();
            assert_eq!(value > 0.01, is_slow, "{fast} {slow} {slow_bound}: {value}");
        }
        assert_eq!(estimate_quantile(vec![(0.01, 10.0)], 0.99), None);
    }
}
