// SPDX-License-Identifier: Apache-2.0
//! A client of the API, as people have: it writes all the time through the balancer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use lab::{Lab, Run};

use crate::kubeadm::stand::Stand;

/// Writes numbered ConfigMaps until it is told to stop.
pub struct Client {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Figures>>,
}

impl Drop for Client {
    fn drop(&mut self) {
        // Of a test that failed: the next one's cluster is not for it to write to.
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// How it went.
#[derive(Debug)]
pub struct Figures {
    pub acknowledged: Vec<u32>,
    pub failed: u32,
    /// Failures one after the other, at most.
    pub failed_in_a_row: u32,
    pub longest_gap: Duration,
}

impl Client {
    pub fn start(stand: &Stand) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let told = Arc::clone(&stop);
        let spec = stand.lab.spec();
        let lab = Lab::open(&spec.root, &spec.name).unwrap();
        let request = move |number: u32| -> Run {
            lab.kubectl_with(["--request-timeout=5s", "-n", "kube-system"])
                .args(["create", "configmap"])
                .arg(format!("written-{number}"))
                .arg("--from-literal=a=b")
        };
        let thread = thread::spawn(move || {
            let mut figures = Figures {
                acknowledged: Vec::new(),
                failed: 0,
                failed_in_a_row: 0,
                longest_gap: Duration::ZERO,
            };
            let mut last = Instant::now();
            let mut in_a_row = 0;
            for number in 0.. {
                if told.load(Ordering::Relaxed) {
                    break;
                }
                if request(number).try_it() {
                    figures.acknowledged.push(number);
                    figures.longest_gap = figures.longest_gap.max(last.elapsed());
                    last = Instant::now();
                    in_a_row = 0;
                    // Leave CPU time to the cluster.
                    pause(0, &told);
                } else {
                    figures.failed += 1;
                    in_a_row += 1;
                    figures.failed_in_a_row = figures.failed_in_a_row.max(in_a_row);
                    pause(in_a_row, &told);
                }
            }
            figures
        });
        Self {
            stop,
            thread: Some(thread),
        }
    }

    /// Stops it and says how it went; every acknowledged write must still be there.
    pub fn finish(mut self, stand: &Stand) -> Figures {
        self.stop.store(true, Ordering::Relaxed);
        let figures = self.thread.take().unwrap().join().unwrap();
        let names = stand.kubectl(&["get", "configmaps", "-o", "name"]);
        for number in &figures.acknowledged {
            let name = format!("configmap/written-{number}");
            assert!(names.lines().any(|line| line == name), "{name} is lost");
        }
        eprintln!(
            "API writes through the balancer: {} acknowledged, {} failed, {} of them in a row, \
             longest gap {:.1} s",
            figures.acknowledged.len(),
            figures.failed,
            figures.failed_in_a_row,
            figures.longest_gap.as_secs_f64()
        );
        figures
    }
}

/// Clients of the API wait twice as long after each failure in a row (client-go's backoff): without that
/// the number of failures would tell how quick they are, not how long the API was away.
fn pause(failures: u32, told: &AtomicBool) {
    let end = Instant::now() + Duration::from_secs(1 << failures.min(5)) / 2;
    while Instant::now() < end && !told.load(Ordering::Relaxed) {
        thread::sleep(Duration::from_millis(50));
    }
}

/// An election, and a balancer that finds out late that an API server is gone: each costs some writes.
const FAILED_IN_A_ROW: u32 = 5;

impl Figures {
    /// The API served all the while: a client that tries again a few times always got through.
    pub fn assert_served(&self) {
        assert!(self.failed_in_a_row <= FAILED_IN_A_ROW, "{self:?}");
        assert!(self.acknowledged.len() > self.failed as usize, "{self:?}");
    }
}
