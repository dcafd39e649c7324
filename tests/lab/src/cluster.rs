// SPDX-License-Identifier: Apache-2.0

//! What tests want of the etcd cluster itself. An election takes RKE's members up to ten seconds, and
//! until it is over etcd refuses or drops what it is asked: here it is asked again until it is done.

use serde_json::Value;

use crate::error::Result;
use crate::fault;
use crate::lab_type::Lab;
use crate::node::Node;
use crate::wait::{self, PATIENCE};

impl Lab {
    /// Waits until the members beside that of node `without` have a leader.
    ///
    /// # Errors
    /// When they elect none.
    pub fn wait_led(&self, without: usize) -> Result<()> {
        let members = self.members().iter();
        let others: Vec<&Node> = members.filter(|node| node.index != without).collect();
        self.ctl().wait_led(&others)
    }

    /// The number of the node whose member leads.
    ///
    /// # Errors
    /// When none does.
    pub fn leader(&self) -> Result<usize> {
        let ctl = self.ctl();
        wait::until("a leader", PATIENCE, || {
            let leads = |node: &&Node| ctl.status(node).is_ok_and(|status| status.leads());
            let leader = self.members().iter().find(leads);
            leader
                .map(|node| node.index)
                .ok_or_else(|| "no member leads".to_owned())
        })
    }

    /// Gives leadership away if the member of node `node` has it.
    ///
    /// # Errors
    /// When it keeps it.
    pub fn make_follower(&self, node: usize) -> Result<()> {
        fault::make_follower(self, self.node(node))
    }

    /// Writes a key.
    ///
    /// # Errors
    /// When no member takes it.
    pub fn put(&self, key: &str, value: &str) -> Result<()> {
        let members: Vec<&Node> = self.members().iter().collect();
        self.ctl().put(&members, key, value)
    }

    /// Takes the member of node `node` out of the cluster, as `etcdctl member remove` does.
    ///
    /// # Errors
    /// When it stays listed.
    pub fn remove_member(&self, node: usize) -> Result<()> {
        fault::remove_member(self, self.node(node))
    }

    /// Adds a member with the name and peer URL of node `node`.
    ///
    /// # Errors
    /// When etcd keeps refusing it.
    pub fn add_member(&self, node: usize, learner: bool) -> Result<()> {
        fault::add_member(self, self.node(node), learner)
    }

    /// Waits until the engine pauses for seconds between two starts of a crash-looping etcd. At each
    /// start etcd opens its ports for a moment, and the pauses grow from a tenth of a second on.
    ///
    /// # Errors
    /// When it does not crash so often.
    pub fn wait_long_pause(&self, node: usize) -> Result<()> {
        /// 6.4 s follow the seventh (moby restartmanager.go: 100 ms, doubled each time).
        const RESTARTS: u64 = 7;
        wait::until("a long pause between two starts", PATIENCE, || {
            let state = self.container_state(node);
            let state = state.map_err(|error| error.to_string())?;
            wait::require(
                state.restart_count >= RESTARTS && state.status == "restarting",
                format!("{state:?}"),
            )
        })
    }

    /// Every member's hash of its data (HashKV) at one revision and after the same compaction, which
    /// alone can be compared: a follower may be some writes behind.
    ///
    /// # Errors
    /// When not every member tells one.
    pub fn hashes(&self) -> Result<Vec<u64>> {
        let ask = |words: &[&str]| -> std::result::Result<Value, String> {
            let run = self.ctl().on(self.members()).args(["-w", "json"]);
            let text = run.args(words).ok()?;
            serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))
        };
        wait::until("the hashes of all members", PATIENCE, || {
            let read = ask(&["get", "x"])?;
            let revision = format!("--rev={}", read["header"]["revision"]);
            let answer = ask(&["endpoint", "hashkv", &revision])?;
            let told: Vec<&Value> = answer
                .as_array()
                .into_iter()
                .flatten()
                .map(|member| &member["HashKV"])
                .collect();
            let compaction = |hash: &Value| hash["compact_revision"].clone();
            let is_comparable = told
                .windows(2)
                .all(|pair| compaction(pair[0]) == compaction(pair[1]));
            let hashes: Option<Vec<u64>> = told.iter().map(|hash| hash["hash"].as_u64()).collect();
            hashes
                .filter(|hashes| is_comparable && hashes.len() == self.members().len())
                .ok_or_else(|| answer.to_string())
        })
    }
}
