// SPDX-License-Identifier: Apache-2.0

//! Fills a cluster, and reads what it holds.

use lab::{Run, eventually};
use serde_json::Value;

pub const QUOTA: &str = "16777216";
pub const BLOBS: &str = "/registry/lab.kubectl-etcd.dev/blobs/";

/// Makes an etcdctl command for the cluster.
pub struct Data<'a>(pub &'a dyn Fn() -> Run);

impl Data<'_> {
    /// Repeats a command that a loaded machine may let time out.
    pub fn etcdctl(&self, words: &[&str]) -> String {
        let run = || (self.0)().args(words).attempt();
        eventually("an answer from etcd", run)
    }

    /// Writes a megabyte. Returns false if the quota rejects it.
    pub fn put(&self, name: usize) -> bool {
        eventually("an answer to a write", || {
            let put = (self.0)().args(["put", &format!("{BLOBS}default/{name}")]);
            let done = put.input(vec![b'x'; 1_000_000]).done().unwrap();
            let is_answered = done.success || done.stderr.contains("space exceeded");
            is_answered.then_some(done.success).ok_or(done.stderr)
        })
    }

    /// Overwrites so many keys in turn until the alarm is raised.
    pub fn fill(&self, keys: usize) {
        assert!((0..100).any(|round| !self.put(round % keys)));
        assert!(self.has_alarm());
    }

    /// Leaves over 100 MB of free pages in each database.
    pub fn fragment(&self) {
        assert!((0..106).all(|_| self.put(0)));
        // A member frees the pages at a commit after the compaction.
        eventually("free pages", || {
            let written: Value = self.etcdctl(&["put", "x", "x", "-wjson"]).parse().unwrap();
            let revision = written["header"]["revision"].to_string();
            (self.0)().args(["compact", &revision]).attempt()?;
            let in_use = self.largest("dbSizeInUse");
            lab::require(in_use < 20, format!("{in_use} MB"))
        });
    }

    pub fn database_megabytes(&self) -> u64 {
        self.largest("dbSize")
    }

    fn largest(&self, size: &str) -> u64 {
        let text = self.etcdctl(&["endpoint", "status", "--cluster", "-wjson"]);
        let members: Vec<Value> = serde_json::from_str(&text).unwrap();
        let sizes = members
            .iter()
            .map(|it| it["Status"][size].as_u64().unwrap());
        sizes.max().unwrap() / 1_000_000
    }

    pub fn has_alarm(&self) -> bool {
        self.etcdctl(&["alarm", "list"]).contains("NOSPACE")
    }

    /// The keys below `prefix`, with their values and revisions.
    pub fn keys(&self, prefix: &str) -> Vec<Value> {
        let text = self.etcdctl(&["get", prefix, "--prefix", "-wjson"]);
        let keys = serde_json::from_str::<Value>(&text).unwrap()["kvs"].take();
        serde_json::from_value(keys).unwrap()
    }

    /// Runs `repair`, after which every key below `prefix` must be unchanged and writes must work.
    #[track_caller]
    pub fn assert_repairs(&self, prefix: &str, repair: impl FnOnce()) {
        let before = self.keys(prefix);
        repair();
        assert!(before == self.keys(prefix), "the keys have changed");
        assert!(!self.has_alarm() && self.put(0));
    }
}
