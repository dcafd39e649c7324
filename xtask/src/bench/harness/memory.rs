// SPDX-License-Identifier: Apache-2.0

//! Samples the memory of processes, in megabytes.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// What counts as the memory of a process.
#[derive(Clone, Copy)]
pub enum Memory {
    Resident,
    /// Leaves out mapped files, whose pages belong to the page cache.
    Anonymous,
}

impl Memory {
    /// Runs `work`, and also returns the highest memory of the process `id` meanwhile.
    pub fn peak<T>(self, id: u32, work: impl FnOnce() -> T) -> (T, f64) {
        let process = Path::new("/proc").join(id.to_string());
        highest(Duration::from_millis(2), || self.of(&process), work)
    }

    /// Returns 0 for a process that has ended.
    fn of(self, process: &Path) -> f64 {
        let field = match self {
            Self::Resident => "VmHWM:",
            Self::Anonymous => "RssAnon:",
        };
        let status = fs::read_to_string(process.join("status")).unwrap_or_default();
        let mut words = status.split_whitespace().skip_while(|word| *word != field);
        let kibibytes = words.nth(1).and_then(|word| word.parse().ok());
        kibibytes.unwrap_or(0.0) * 1024.0 / 1e6
    }
}

/// Runs `work`, and also returns the highest resident memory of any process whose command line has
/// one of `marks`. What a plugin runs on a node is no child of it, so this searches after each `pause`.
pub fn peak_on_nodes<T>(marks: &[&str], pause: Duration, work: impl FnOnce() -> T) -> (T, f64) {
    let sample = || {
        let mut megabytes = 0.0;
        for process in lab::paths_in("/proc") {
            let words = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
            if marks.iter().any(|mark| words.contains(mark)) {
                megabytes = Memory::Resident.of(&process).max(megabytes);
            }
        }
        megabytes
    };
    highest(pause, sample, work)
}

fn highest<T>(
    pause: Duration,
    sample: impl Fn() -> f64 + Sync,
    work: impl FnOnce() -> T,
) -> (T, f64) {
    let mut peak = 0.0;
    let result = std::thread::scope(|scope| {
        // The sampling ends when the sender is dropped.
        let (_working, end) = mpsc::channel::<()>();
        let (sample, peak) = (&sample, &mut peak);
        scope.spawn(move || {
            while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                *peak = sample().max(*peak);
            }
        });
        work()
    });
    (result, peak)
}
