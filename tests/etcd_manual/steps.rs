// SPDX-License-Identifier: Apache-2.0

//! The steps of the manual procedures, with etcd's own tools.

use std::time::Duration;

use lab::{PATIENCE, Result, until};

use crate::site::{DATA, NODES, OWNER, Site, VOLUME};
use crate::writes::{WRITTEN_ALONE, retry};

/// How long an operator repeats a promotion before concluding that the learner has failed.
const PROMOTION: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    Remove,
    Stop,
    Wipe,
    Add,
    Configure,
    Start,
    CatchUp,
    Promote,
    Restore,
    Chown,
    GiveToRoot,
    FillDisk,
    /// Writes a value for which the database has no room.
    Grow,
    /// Changes the values in a stopped member's database.
    Alter,
    /// Runs the member where no peer reaches it, until it has accepted a write.
    RunAlone,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub action: Action,
    pub node: usize,
    pub flags: Vec<&'static str>,
}

impl Action {
    /// The step with all of its flags.
    pub fn on(self, node: usize) -> Step {
        let identity = ["name", "initial-cluster", "initial-advertise-peer-urls"];
        let flags = match self {
            Self::Add => vec!["learner", "peer-urls"],
            Self::Configure => [&identity[..], &["initial-cluster-state"]].concat(),
            Self::Restore => [&identity[..], &["initial-cluster-token", "data-dir"]].concat(),
            _ => Vec::new(),
        };
        Step {
            action: self,
            node,
            flags,
        }
    }
}

impl Step {
    pub fn run(&self, site: &Site) -> Result<()> {
        let node = self.node;
        let flags = self
            .flags
            .iter()
            .map(|flag| format!("--{flag}={}", self.value(site, flag)));
        match self.action {
            Action::Remove => change_members(site, &["remove".to_owned(), site.member_id(node)]),
            Action::Add => {
                let words = ["add".to_owned(), self.value(site, "name")];
                change_members(site, &words.into_iter().chain(flags).collect::<Vec<_>>())
            }
            Action::Promote => {
                let words = ["promote".to_owned(), site.member_id(node)];
                until("the promotion", PROMOTION, || {
                    change_members(site, &words).map_err(|error| error.to_string())
                })
            }
            Action::CatchUp => until("the learner's data", PATIENCE, || {
                let read =
                    site.etcdctl(node)
                        .args(["get", "/after", "--prefix", "--consistency=s"]);
                let data = read.ok().map_err(|error| error.to_string())?;
                (!data.is_empty()).then_some(()).ok_or(data)
            }),
            Action::Stop => site.stop(node),
            Action::Start => site.start(node),
            Action::Configure => site.configure(node, |settings| {
                for flag in Action::Configure.on(node).flags {
                    settings.remove(flag);
                }
                settings.extend(
                    self.flags
                        .iter()
                        .map(|flag| ((*flag).to_owned(), self.value(site, flag))),
                );
            }),
            Action::Restore => {
                // Without `--data-dir`, the result is written to the working directory.
                let restore = site
                    .etcdutl()
                    .dir(site.node(node).data_dir())
                    .args(["snapshot", "restore"]);
                restore.arg(site.snapshot()).args(flags).ok().map(drop)
            }
            Action::Grow => site
                .etcdctl(0)
                .args(["put", "large"])
                .input(vec![b'x'; 1 << 20])
                .ok()
                .map(drop),
            Action::Alter => site.shell(
                node,
                &format!("LC_ALL=C sed -i s/value/VALUE/g {DATA}/member/snap/db"),
            ),
            Action::RunAlone => {
                let listen = |url: String| {
                    site.configure(node, |settings| {
                        settings.insert("listen-peer-urls".to_owned(), url);
                    })
                };
                listen("https://127.0.0.1:2380".to_owned())?;
                site.start(node)?;
                retry(|| site.etcdctl(node).args(["put", WRITTEN_ALONE, "value"]));
                site.stop(node)?;
                listen(site.node(node).peer_url())
            }
            Action::Wipe => site.shell(node, &format!("mv {DATA} {DATA}.old")),
            Action::Chown => site.shell(node, &format!("chown -R {OWNER} {VOLUME}")),
            Action::GiveToRoot => {
                site.shell(node, &format!("chown -R 0:0 {VOLUME}; chmod 700 {VOLUME}"))
            }
            Action::FillDisk => site.shell(
                node,
                &format!(
                    "rm -f {DATA}/member/wal/*.tmp; ! cat /dev/zero > '{VOLUME}/old backup.tar'"
                ),
            ),
        }
    }

    fn value(&self, site: &Site, flag: &str) -> String {
        let node = site.node(self.node);
        match flag {
            "name" => node.name.clone(),
            "learner" => "true".to_owned(),
            "peer-urls" | "initial-advertise-peer-urls" => node.peer_url(),
            "initial-cluster" if self.action == Action::Configure => {
                site.initial_cluster(self.node + 1)
            }
            "initial-cluster" => site.initial_cluster(NODES.len()),
            "initial-cluster-state" => "existing".to_owned(),
            "initial-cluster-token" => "restored".to_owned(),
            "data-dir" => node.host_path(DATA).display().to_string(),
            other => panic!("the flag {other} has no value"),
        }
    }
}

/// etcd rejects a change until its members have been connected for five seconds.
fn change_members(site: &Site, words: &[String]) -> Result<()> {
    let is_stopped_member_listed = || words[0] == "add" && site.members().len() == NODES.len();
    until("a membership change", PATIENCE, || {
        // A change that is sent during an election gets no response.
        let read = site.etcdctl(0).args(["--command-timeout=2s", "get", "/"]);
        read.ok().map_err(|error| error.to_string())?;
        match site.etcdctl(0).arg("member").args(words).ok() {
            Err(error)
                if error.to_string().contains("unhealthy cluster")
                    && !is_stopped_member_listed() =>
            {
                Err(error.to_string())
            }
            result => Ok(result.map(drop)),
        }
    })?
}
