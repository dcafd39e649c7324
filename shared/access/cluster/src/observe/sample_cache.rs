// SPDX-License-Identifier: Apache-2.0

//! Stores each member's metrics between runs.

use std::fs;
use std::path::{Path, PathBuf};

use etcetera::BaseStrategy as _;
use jiff::SignedDuration;
use model::{MemberId, MetricSample};

/// A rate over a shorter interval is noisy, and one over a longer interval is out of date.
const MIN_AGE: SignedDuration = SignedDuration::from_secs(5);
const MAX_AGE: SignedDuration = SignedDuration::from_hours(1);

/// The previous run's metrics, from which rates are calculated. They contain no secrets.
#[derive(Clone, Debug)]
pub struct SampleCache {
    directory: PathBuf,
}

impl SampleCache {
    /// Uses `$XDG_CACHE_HOME/kubectl-etcd/metrics`.
    pub fn in_home() -> Option<Self> {
        let base = etcetera::choose_base_strategy().ok()?;
        let directory = base.cache_dir().join("kubectl-etcd/metrics");
        Some(Self::in_directory(&directory))
    }

    pub fn in_directory(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
        }
    }

    /// Stores `now`, and returns the previous sample if it is comparable. I/O errors are ignored.
    pub(crate) fn replace_sample(
        &self,
        member: MemberId,
        now: &MetricSample,
    ) -> Option<MetricSample> {
        let file = self.directory.join(format!("{member}.json"));
        let before: Option<MetricSample> = fs::read_to_string(&file)
            .ok()
            .and_then(|text| serde_json::from_str(&text).ok());
        let previous = before.filter(|before| comparable(before, now));
        if fs::create_dir_all(&self.directory).is_ok()
            && let Ok(text) = serde_json::to_string(now)
        {
            let pid = std::process::id();
            let temporary = self.directory.join(format!(".{member}.{pid}"));
            let _ = fs::write(&temporary, text).and_then(|()| fs::rename(&temporary, &file));
        }
        previous
    }
}

/// Whether two samples come from the same run of a process, and are a useful time apart.
fn comparable(before: &MetricSample, now: &MetricSample) -> bool {
    let (Some(earlier), Some(later)) = (before.taken_at, now.taken_at) else {
        return false;
    };
    let age = later.duration_since(earlier);
    // A start time is a float, so a difference of less than half a second counts as equal.
    let is_same_run = (before.process_start_seconds - now.process_start_seconds).abs() < 0.5;
    is_same_run && (MIN_AGE..=MAX_AGE).contains(&age)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sample_of_the_same_process_and_a_useful_age_is_used() {
        let directory = tempfile::tempdir().unwrap();
        let cache = SampleCache::in_directory(directory.path());
        let sample_at = |second: i64, start: f64| MetricSample {
            taken_at: jiff::Timestamp::from_second(second).ok(),
            process_start_seconds: start,
            ..MetricSample::default()
        };
        let id = MemberId(1);
        assert_eq!(
            cache.replace_sample(id, &sample_at(1000, 5.0)),
            None,
            "nothing before"
        );
        assert_eq!(
            cache.replace_sample(id, &sample_at(1060, 5.0)),
            Some(sample_at(1000, 5.0))
        );
        assert_eq!(
            cache.replace_sample(id, &sample_at(1061, 5.0)),
            None,
            "too young"
        );
        assert_eq!(
            cache.replace_sample(id, &sample_at(1090, 6.0)),
            None,
            "restarted"
        );
        assert_eq!(
            cache.replace_sample(id, &sample_at(9999, 6.0)),
            None,
            "too old"
        );
    }
}
