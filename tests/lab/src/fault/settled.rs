// SPDX-License-Identifier: Apache-2.0

//! How faults show: what to wait for after applying one.

use crate::error::Result;
use crate::lab_type::Lab;
use crate::node::{Kind, Node};
use crate::wait::{self, PATIENCE};

/// The engine has started the container again, and it has failed again. One restart alone says little:
/// an engine makes the second within a second, the kubelet takes its time.
pub(super) fn crash_loops(_: &Lab, node: &Node) -> Result<()> {
    let often = match node.kind {
        Kind::Rke1 => 2,
        Kind::Kubeadm => 1,
    };
    wait::until(
        &format!("a crash loop of etcd on {}", node.name),
        PATIENCE,
        || {
            let state = node.container("etcd").map_err(|error| error.to_string())?;
            // An engine says "restarting"; the kubelet lets the container lie until its next turn.
            let waits = matches!(state.status.as_str(), "restarting" | "exited");
            wait::require(state.restart_count >= often && waits, format!("{state:?}"))
        },
    )
}

/// The member does not answer a linearizable read.
pub(super) fn does_not_answer(lab: &Lab, node: &Node) -> Result<()> {
    wait::until(
        &format!("etcd on {} to stop responding", node.name),
        PATIENCE,
        || {
            let read = lab.etcdctl_on([node]);
            let words = ["--command-timeout=2s", "--dial-timeout=1s", "get", "health"];
            wait::require(!read.args(words).try_it(), "it still responds")
        },
    )
}

/// The member answers a linearizable read.
pub(super) fn does_answer(lab: &Lab, node: &Node) -> Result<()> {
    lab.ctl().wait_led(&[node])
}

/// The others have tried to speak to the member, and did not like its certificate: before that its
/// port may not even be open.
pub(super) fn is_refused(_: &Lab, node: &Node) -> Result<()> {
    log_says(node, &["bad certificate"])
}

/// The container's log has one of these texts (they differ between releases).
pub(super) fn log_says(node: &Node, texts: &[&str]) -> Result<()> {
    log_says_often(node, texts, 1)
}

/// Waits until so many lines of etcd's log hold one of the texts.
pub(super) fn log_says_often(node: &Node, texts: &[&str], often: usize) -> Result<()> {
    wait::until(
        &format!("a line of etcd's log on {}", node.name),
        PATIENCE,
        || {
            let log = node.etcd_log(4000).map_err(|error| error.to_string())?;
            let says = |line: &&str| texts.iter().any(|text| line.contains(text));
            wait::require(
                log.lines().filter(says).count() >= often,
                log.lines().last().unwrap_or_default().to_owned(),
            )
        },
    )
}

/// Writes so many keys through the other members, several at once.
pub(super) fn write_keys(lab: &Lab, node: &Node, count: usize) -> Result<()> {
    const AT_ONCE: usize = 8;
    let others = super::change::others(lab, node)?;
    let ctl = lab.ctl();
    let lanes: Vec<usize> = (0..AT_ONCE).collect();
    wait::at_once(&lanes, |lane| {
        (*lane..count)
            .step_by(AT_ONCE)
            .try_for_each(|number| ctl.put(&others, &format!("lab-write-{number}"), "x"))
    })
    .map(|_| ())
}
