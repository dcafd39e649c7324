// SPDX-License-Identifier: Apache-2.0

//! Three systemd members, of which the last gets the faults.

use std::time::{Duration, Instant};

use lab::{PATIENCE, ServiceLab, Style, Writers, eventually};
use serde_json::Value;

pub const FAULTY: usize = 2;
/// How long a fault has lasted when the operator looks.
const ONSET: Duration = Duration::from_secs(8);

pub struct Site {
    pub lab: ServiceLab,
}

impl Site {
    pub fn new() -> Self {
        let site = Self {
            lab: ServiceLab::up("slow", &[Style::Etcdadm; 3]).unwrap(),
        };
        site.lab.mount_disk(FAULTY).unwrap();
        site.script("prepare");
        site.lab.wait_healthy().unwrap();
        site
    }

    fn script(&self, action: &str) {
        let directory = self.lab.directory();
        let script = format!(
            "set -- {action} {}\n{}",
            directory.file_name().unwrap().display(),
            include_str!("faults.sh")
        );
        let run = self.lab.node(FAULTY).run(["sh", "-c", &script]).unwrap();
        run.within(2 * PATIENCE).succeed();
    }

    pub fn inject(&self, fault: &str) {
        self.script(fault);
        std::thread::sleep(ONSET);
    }

    pub fn heal(&self) {
        self.script("heal");
        self.lab.wait_healthy().unwrap();
    }

    /// One client for each member, as with stacked API servers.
    pub fn writers(&self) -> Vec<Writers> {
        let start = |url| {
            Writers::start(
                &[url],
                &self.lab.client_files(),
                1,
                Duration::from_millis(100),
            )
            .unwrap()
        };
        self.lab
            .nodes()
            .iter()
            .map(|node| start(node.client_url()))
            .collect()
    }

    pub fn lead(&self, index: usize) {
        let status = self.lab.etcdctl(index).call(["endpoint", "status"]);
        let id = status.split(", ").nth(1).unwrap();
        eventually("the transfer of the leadership", || {
            let has_moved =
                (0..3).any(|from| self.lab.etcdctl(from).args(["move-leader", id]).try_it());
            lab::require(has_moved, "no member accepted it")
        });
    }

    /// Measured through a member that has no fault.
    pub fn median_write(&self) -> Duration {
        let mut client =
            lab::Connection::new(&self.lab.node(0).client_url(), &self.lab.client_files()).unwrap();
        let mut times = [(); 31].map(|()| {
            std::thread::sleep(Duration::from_millis(20));
            let start = Instant::now();
            client
                .put("/timed", "value")
                .map_or(Duration::MAX, |()| start.elapsed())
        });
        times.sort();
        times[times.len() / 2]
    }

    pub fn health(&self, name: &str) -> Value {
        self.health_with(name, &[])
    }

    pub fn health_with(&self, name: &str, flags: &[&str]) -> Value {
        let login = format!("ubuntu@{}", self.lab.node(0).address);
        crate::slow::check::health(
            name,
            &self.lab.search_path(),
            &[&["--ssh", login.as_str()], flags].concat(),
        )
    }
}
