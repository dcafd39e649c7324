// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::Pki;
use crate::error::{LabError, Result};
use crate::node::Node;
use crate::run::Run;
use crate::wait::{self, PATIENCE};

/// The lab's own way to etcd: the etcdctl of the same release with the lab's client certificate.
#[derive(Debug, Clone)]
pub(crate) struct EtcdCtl {
    pub(crate) program: PathBuf,
    pub(crate) pki: Pki,
}

/// A member as `member list` tells it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Member {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: u64,
    /// Its name; empty before its first start.
    #[serde(default)]
    pub name: String,
    /// Its peer URLs.
    #[serde(rename = "peerURLs", default)]
    pub peer_urls: Vec<String>,
    /// Whether it has no vote.
    #[serde(rename = "isLearner", default, deserialize_with = "or_false")]
    pub is_learner: bool,
}

fn or_false<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<bool, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[derive(Deserialize)]
struct MemberList {
    members: Vec<Member>,
}

/// A member's own word on who leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status {
    /// Its id.
    pub(crate) member: u64,
    /// Its leader's id; 0 while it has none.
    pub(crate) leader: u64,
}

impl Status {
    /// Whether it leads itself.
    pub(crate) fn leads(self) -> bool {
        self.leader != 0 && self.leader == self.member
    }
}

impl Member {
    /// Its id as etcdctl takes it.
    pub fn hex(&self) -> String {
        format!("{:x}", self.id)
    }
}

impl EtcdCtl {
    /// A command against these nodes.
    pub(crate) fn on<'a>(&self, nodes: impl IntoIterator<Item = &'a Node>) -> Run {
        let urls: Vec<String> = nodes.into_iter().map(Node::client_url).collect();
        Run::new(&self.program)
            // etcdctl refuses a flag that a variable says, too.
            .without_env("ETCDCTL_")
            .env("ETCDCTL_API", "3")
            .arg("--endpoints")
            .arg(urls.join(","))
            .arg("--cacert")
            .arg(self.pki.certificate("ca"))
            .arg("--cert")
            .arg(self.pki.certificate("client"))
            .arg("--key")
            .arg(self.pki.key("client"))
    }

    /// Waits until each of these members answers a linearizable read.
    pub(crate) fn wait_healthy(&self, nodes: &[Node], within: Duration) -> Result<()> {
        self.asked_until("a healthy answer of every etcd member", within, || {
            self.on(nodes).args(["endpoint", "health"])
        })
    }

    /// Waits until one of these members answers a linearizable read: then they have a leader.
    pub(crate) fn wait_led(&self, nodes: &[&Node]) -> Result<()> {
        self.asked_until("a leader of the members that are left", PATIENCE, || {
            self.on(nodes.iter().copied()).args(["get", "health"])
        })
    }

    /// Writes a key through these members.
    pub(crate) fn put(&self, nodes: &[&Node], key: &str, value: &str) -> Result<()> {
        self.asked_until("a write", PATIENCE, || {
            self.on(nodes.iter().copied()).args(["put", key, value])
        })
    }

    /// Runs etcdctl until it succeeds. What is asked while there is no leader is dropped, so it gets
    /// little time at first, and more on a machine where nothing is done in little time.
    fn asked_until(&self, what: &str, within: Duration, ask: impl Fn() -> Run) -> Result<()> {
        let mut seconds = (4..).map(|tries| (tries / 2).min(10));
        wait::until(what, within, || {
            let seconds = seconds.next().unwrap_or(10);
            let done = ask()
                .arg(format!("--command-timeout={seconds}s"))
                .arg(format!("--dial-timeout={}s", seconds - 1))
                .done()?;
            wait::require(done.success, format!("{}{}", done.stdout, done.stderr))
        })
    }

    /// What a member says of itself.
    pub(crate) fn status(&self, node: &Node) -> Result<Status> {
        let words = ["-w", "json", "endpoint", "status"];
        let text = self.on([node]).args(words).ok()?;
        let answer: Value = serde_json::from_str(&text)
            .map_err(|error| LabError::value(format!("etcdctl endpoint status: {error}")))?;
        let id = |pointer| answer.pointer(pointer).and_then(Value::as_u64);
        Ok(Status {
            member: id("/0/Status/header/member_id").unwrap_or_default(),
            leader: id("/0/Status/leader").unwrap_or_default(),
        })
    }

    /// The members as one node tells them.
    pub(crate) fn members(&self, node: &Node) -> Result<Vec<Member>> {
        let text = self
            .on([node])
            .args(["-w", "json", "member", "list"])
            .ok()?;
        let list: MemberList = serde_json::from_str(&text)
            .map_err(|error| LabError::value(format!("etcdctl member list: {error}")))?;
        Ok(list.members)
    }
}
