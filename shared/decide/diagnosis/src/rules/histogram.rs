// SPDX-License-Identifier: Apache-2.0

//! Computes quantiles and rates from a member's `/metrics` for the rules about slowness. Prometheus series
//! are cumulative, so each figure is the difference between the samples `before` and `now`, if both exist.

use std::collections::BTreeMap;

use model::{MetricSample, Metrics};

/// The period that a rate or a quantile covers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Window {
    /// Between two samples of one process, this many seconds apart.
    Seconds(f64),
    /// The time since the process started, which includes problems that have ended.
    Lifetime,
}

impl Window {
    pub(super) fn label(self) -> String {
        match self {
            Self::Seconds(seconds) => format!("over the last {seconds:.0} s"),
            Self::Lifetime => "over the process's lifetime".to_owned(),
        }
    }
}

/// Returns the sample `before` and its age in seconds, if it comes from the same process.
fn comparable_sample(metrics: &Metrics) -> Option<(&MetricSample, f64)> {
    let before = metrics.before.as_ref()?;
    let (start, end) = (before.taken_at?, metrics.now.taken_at?);
    let seconds = end.duration_since(start).as_secs_f64();
    let same_process =
        (metrics.now.process_start_seconds - before.process_start_seconds).abs() < 1.0;
    (same_process && seconds > 0.0).then_some((before, seconds))
}

pub(super) fn window(metrics: &Metrics) -> Window {
    comparable_sample(metrics).map_or(Window::Lifetime, |(_, seconds)| Window::Seconds(seconds))
}

/// How much a counter grew in the [`Window`]. `None` if etcd does not expose it.
pub(super) fn counter_increase(metrics: &Metrics, name: &str) -> Option<f64> {
    let now = metrics.now.values.get(name)?;
    match comparable_sample(metrics) {
        Some((before, _)) => Some((now - before.values.get(name).unwrap_or(&0.0)).max(0.0)),
        None => Some(*now),
    }
}

/// Keeps only the sample `now`, so that the figures cover the process's whole lifetime.
pub(super) fn since_process_start(metrics: &Metrics) -> Metrics {
    Metrics {
        now: metrics.now.clone(),
        ..Metrics::default()
    }
}

/// A histogram bucket. `count` is cumulative: it includes every observation up to `upper_bound`.
struct Bucket {
    upper_bound: f64,
    count: f64,
}

/// The operations that a histogram counted in the window. There is at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub count: f64,
    /// The sum of their durations.
    pub seconds: f64,
    /// A lower bound for the time spent in operations over 128 ms, etcd's first bucket bound above 100 ms.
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
    let buckets = buckets(metrics, name).remove(labels).unwrap_or_default();
    // Counts are cumulative, so `next.count - bucket.count` operations fell between the two bounds. Each of
    // them took longer than `bucket.upper_bound`.
    let stalled_seconds = std::iter::zip(&buckets, buckets.iter().skip(1))
        .filter(|(bucket, _)| bucket.upper_bound >= 0.128)
        .map(|(bucket, next)| bucket.upper_bound * (next.count - bucket.count))
        .sum();
    Some(Timing {
        count,
        seconds,
        stalled_seconds,
    })
}

/// Returns the 99th percentile for each set of labels with enough observations in the window, in the metric's
/// unit. It is interpolated linearly within a bucket, as PromQL's histogram_quantile does.
pub(super) fn p99(metrics: &Metrics, name: &str) -> Vec<(String, f64)> {
    buckets(metrics, name)
        .into_iter()
        .filter_map(|(labels, buckets)| Some((labels, estimate_p99(&buckets)?)))
        .collect()
}

/// Like `p99`, but needs no minimum number of observations, because etcd has already averaged each one.
pub(super) fn smoothed_p99(metrics: &Metrics, name: &str) -> Vec<(String, f64)> {
    let percentile = |(labels, buckets): (String, Vec<Bucket>)| {
        let total = buckets.last().filter(|last| last.count > 0.0)?.count;
        Some((labels, value_at(&buckets, total * 0.99)?))
    };
    let by_labels = buckets(metrics, name);
    by_labels.into_iter().filter_map(percentile).collect()
}

/// Returns the window's buckets in ascending order, for each set of labels except `le`, which is the bound.
fn buckets(metrics: &Metrics, name: &str) -> BTreeMap<String, Vec<Bucket>> {
    let prefix = format!("{name}_bucket{{");
    let before = comparable_sample(metrics).map(|(before, _)| before);
    let mut by_labels: BTreeMap<String, Vec<Bucket>> = BTreeMap::new();
    for (series, now) in &metrics.now.values {
        let labels = series
            .strip_prefix(&prefix)
            .and_then(|it| it.strip_suffix('}'));
        let Some((labels, upper_bound)) = labels.and_then(split_bound) else {
            continue;
        };
        let earlier = before.and_then(|b| b.values.get(series)).unwrap_or(&0.0);
        let count = (now - earlier).max(0.0);
        let bucket = Bucket { upper_bound, count };
        by_labels.entry(labels).or_default().push(bucket);
    }
    for buckets in by_labels.values_mut() {
        buckets.sort_by(|a, b| a.upper_bound.total_cmp(&b.upper_bound));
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

/// With this many observations or fewer, a percentile is meaningless.
const TOO_FEW_OBSERVATIONS: f64 = 10.0;
/// With fewer observations, the 99th percentile would simply be the longest one.
const SMALL_SAMPLE_OBSERVATIONS: f64 = 100.0;
/// An observation this long counts even if it is the only slow one.
const VERY_SLOW_SECONDS: f64 = 1.0;

/// Estimates the 99th percentile. A small sample's longest observation is ignored unless it is very slow.
fn estimate_p99(buckets: &[Bucket]) -> Option<f64> {
    let total = buckets.last()?.count;
    if total <= TOO_FEW_OBSERVATIONS {
        return None;
    }
    let value = value_at(buckets, total * 0.99)?;
    if total < SMALL_SAMPLE_OBSERVATIONS && value < VERY_SLOW_SECONDS {
        return value_at(buckets, total - 1.0);
    }
    Some(value)
}

/// Returns the value that `rank` observations do not exceed, interpolated within its bucket. The
/// `+Inf` bucket has no width to interpolate in, so it yields its lower bound.
fn value_at(buckets: &[Bucket], rank: f64) -> Option<f64> {
    let (mut lower_bound, mut count_below) = (0.0, 0.0);
    for &Bucket { upper_bound, count } in buckets {
        if count >= rank {
            let inside = count - count_below;
            return Some(if upper_bound.is_infinite() {
                lower_bound
            } else if inside <= 0.0 {
                upper_bound
            } else {
                lower_bound + (upper_bound - lower_bound) * (rank - count_below) / inside
            });
        }
        (lower_bound, count_below) = (upper_bound, count);
    }
    None
}

pub(super) fn label_value<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels
        .split(',')
        .find_map(|label| label.strip_prefix(name)?.strip_circumfix("=\"", '"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_observation_of_a_few_is_no_percentile_unless_it_is_a_stall() {
        let bucket = |(upper_bound, count)| Bucket { upper_bound, count };
        for (fast, slow, slow_bound, is_slow) in [
            (29.0, 1.0, 0.2, false),
            (28.0, 2.0, 0.2, true),
            (29.0, 1.0, 8.0, true),
            (298.0, 2.0, 0.2, false),
            (296.0, 4.0, 0.2, true),
        ] {
            let all = fast + slow;
            let buckets = [(0.01, fast), (slow_bound, all), (f64::INFINITY, all)];
            let value = estimate_p99(&buckets.map(bucket)).unwrap();
            assert_eq!(value > 0.01, is_slow, "{fast} {slow} {slow_bound}: {value}");
        }
        assert_eq!(estimate_p99(&[bucket((0.01, 10.0))]), None);
    }
}
