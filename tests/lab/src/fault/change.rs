// SPDX-License-Identifier: Apache-2.0

//! What several faults do to a node or its member.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::{LabError, Result};
use crate::etcd::Member;
use crate::files;
use crate::lab_type::Lab;
use crate::node::Node;
use crate::wait::{self, PATIENCE};

/// The label under which a fault notes a helper process of a node.
pub(crate) fn label(node: &Node, helper: &str) -> String {
    format!("fault-{}-{helper}", node.name)
}

/// The node's database file, on the host.
pub(super) fn db(node: &Node) -> PathBuf {
    node.data_dir().join("member/snap/db")
}

/// Changes a file's bytes while etcd does not run, then starts etcd.
pub(super) fn edit_stopped(
    node: &Node,
    path: &Path,
    edit: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    node.stop_etcd()?;
    let mut bytes = fs::read(path).map_err(LabError::file("read", path))?;
    edit(&mut bytes)?;
    files::write(path, bytes)?;
    node.start_etcd()
}

/// The members beside this node's.
pub(super) fn others<'a>(lab: &'a Lab, node: &Node) -> Result<Vec<&'a Node>> {
    let others: Vec<&Node> = lab
        .members()
        .iter()
        .filter(|other| other.index != node.index)
        .collect();
    if others.is_empty() {
        return Err(LabError::value(
            "this fault needs a cluster of more than one member",
        ));
    }
    Ok(others)
}

/// Gives leadership away if the node has it, by the others' word: the node's own etcd need not answer.
pub(crate) fn make_follower(lab: &Lab, node: &Node) -> Result<()> {
    let others = others(lab, node)?;
    let ctl = lab.ctl();
    let what = format!("a leader other than {}", node.member_name());
    wait::until(&what, PATIENCE, || {
        let Some(own) = entry(lab, &others, node)? else {
            return Ok(());
        };
        let heir = others.iter().find_map(|other| ctl.status(other).ok());
        let heir = heir.ok_or("no other member responds")?;
        if heir.leader == 0 {
            return Err("an election is in progress".to_owned());
        }
        if heir.leader != own.id {
            return Ok(());
        }
        let asked = ctl.on([node]).arg("move-leader");
        let asked = asked.arg(format!("{:x}", heir.member)).ok();
        Err(asked.map_or_else(
            |error| error.to_string(),
            |_| "the leadership transfer was requested".to_owned(),
        ))
    })
}

/// Takes the node's member out of the cluster. What counts is the list: an answer may be lost.
pub(crate) fn remove_member(lab: &Lab, node: &Node) -> Result<()> {
    let others = others(lab, node)?;
    wait::until("the removal of a member", PATIENCE, || {
        let Some(listed) = entry(lab, &others, node)? else {
            return Ok(());
        };
        let remove = lab.etcdctl_on(others.iter().copied());
        let asked = remove.args(["member", "remove", &listed.hex()]).ok();
        Err(asked.map_or_else(|error| error.to_string(), |_| "still listed".to_owned()))
    })
}

/// Adds a member with the node's name and peer URL. etcd refuses until its members have been connected
/// for five seconds.
pub(crate) fn add_member(lab: &Lab, node: &Node, learner: bool) -> Result<()> {
    let others = others(lab, node)?;
    wait::until("the addition of a member", PATIENCE, || {
        if entry(lab, &others, node)?.is_some() {
            return Ok(());
        }
        let add = lab.etcdctl_on(others.iter().copied());
        let asked = add
            .args(["member", "add", &node.member_name()])
            .args(["--peer-urls", &node.peer_url()])
            .args(learner.then_some("--learner"))
            .ok();
        Err(asked.map_or_else(|error| error.to_string(), |_| "not yet listed".to_owned()))
    })
}

/// The entry of the node's member in the list of the first other one that answers.
fn entry(lab: &Lab, others: &[&Node], node: &Node) -> std::result::Result<Option<Member>, String> {
    let mut silent = String::new();
    for other in others {
        match lab.member_list(other.index) {
            Ok(members) => {
                let url = node.peer_url();
                let mut members = members.into_iter();
                return Ok(members.find(|member| member.peer_urls.contains(&url)));
            }
            Err(error) => silent = error.to_string(),
        }
    }
    Err(silent)
}

/// Ends the node's etcd and empties its data folder.
pub(super) fn wipe(node: &Node) -> Result<()> {
    node.stop_etcd()?;
    let member = node.data_dir().join("member");
    fs::remove_dir_all(&member).map_err(LabError::file("remove", &member))
}

/// Removed, wiped and added again: what a replacement has done before it starts the new member.
pub(super) fn half_replaced(lab: &Lab, node: &Node, learner: bool) -> Result<()> {
    remove_member(lab, node)?;
    wipe(node)?;
    add_member(lab, node, learner)
}

/// Packets that netfilter drops in the node's network.
pub(super) fn drop_packets(node: &Node, rules: &[&[&str]]) -> Result<()> {
    for rule in rules {
        node.in_network(["iptables", "-w", "-A"])
            .args(*rule)
            .args(["-j", "DROP"])
            .ok()?;
    }
    Ok(())
}
