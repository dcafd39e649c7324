// SPDX-License-Identifier: Apache-2.0

//! Measures how a command delays the writes of other clients.

use std::path::PathBuf;
use std::time::Duration;

use lab::Writers;

use super::Outcome;

/// Clients that each write every 10 ms.
pub struct Load {
    pub urls: Vec<String>,
    pub tls: [PathBuf; 3],
    pub clients: usize,
}

impl Load {
    /// Runs `work`, and also returns the latencies of the writes meanwhile.
    pub fn during<T>(&self, work: impl FnOnce() -> Outcome<T>) -> Outcome<(T, Latencies)> {
        let pause = Duration::from_millis(10);
        let writers = Writers::start(&self.urls, &self.tls, self.clients, pause)?;
        // The first write also opens the connection.
        let earlier = writers.acknowledged();
        let result = work()?;
        let mut written = writers.stop();
        if let Some((when, why)) = written.failed.first() {
            return Err(format!("a write failed after {when:.1?}: {why}").into());
        }
        Ok((result, Latencies(written.latencies.split_off(earlier))))
    }

    /// The latencies when nothing else runs.
    pub fn alone(&self, seconds: u64) -> Outcome<Latencies> {
        let idle = || {
            std::thread::sleep(Duration::from_secs(seconds));
            Ok(())
        };
        Ok(self.during(idle)?.1)
    }
}

#[derive(Default)]
pub struct Latencies(pub Vec<Duration>);

impl Latencies {
    /// A percentile below 100, in milliseconds.
    pub fn percentile(&self, percent: usize) -> f64 {
        let mut sorted = self.0.clone();
        sorted.sort();
        let latency = sorted.get(sorted.len() * percent / 100);
        latency.map_or(f64::NAN, |it| it.as_secs_f64() * 1e3)
    }
}
