// SPDX-License-Identifier: Apache-2.0

//! Kills the runs of each release after each step, and resumes them with this build.
//!
//! `ETCD_RELEASES` selects cases by a part of `COMMIT/OPERATION/STEP`, separated by commas.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use lab::fault::Fault;
use lab::{KubeletEndpoint, Lab, LabSpec, Node, Run, Scenarios, ServiceLab, Style, eventually};

use crate::operator::{Operator, REPLACE, etcdutl};
use crate::outage::missing;
use crate::repeats::{damage_two, fill, newest_etcdutl};
use Operation::{
    Defrag, MoveLeader, Promote, Quota, Recover, Remove, Replace, Restart, Stop, Undelete,
};

/// This release supports neither `--ssh` nor systemd.
const FIRST: &str = "c3229a4";

/// Each release, with the operations that it added.
const RELEASES: [(&str, &[Operation]); 7] = [
    (FIRST, &[Replace]),
    ("97cd97d", &[Recover]),
    ("c955820", &[Remove, Defrag]),
    ("7a80521", &[Quota, MoveLeader, Promote]),
    ("fc46ac3", &[Restart]),
    ("d3132b0", &[Stop]),
    ("60ea9c9", &[Undelete]),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operation {
    Replace,
    Recover,
    Remove,
    Defrag,
    Quota,
    MoveLeader,
    Promote,
    Restart,
    Stop,
    Undelete,
}

impl Operation {
    /// A recovery's `add` and `recreate` belong to a join. A quota change also has the steps of `Defrag`.
    fn steps(self) -> &'static str {
        match self {
            Replace => "observe lock snapshot save stop remove set-aside add recreate wait verify",
            Recover => "lock stop choose replay restore swap start add recreate join unlock",
            Remove => "observe lock snapshot save stop remove set-aside verify",
            Defrag => "observe lock snapshot compact defragment move-leader disarm verify",
            Quota => "raise-quota",
            MoveLeader => "observe lock move-leader",
            Promote => "observe lock promote verify",
            Restart => "restart wait verify",
            Stop => "stop",
            Undelete => "create verify",
        }
    }
}

enum Site {
    Docker(Lab),
    Kubeadm(Lab),
    Systemd(ServiceLab),
}

#[test]
fn systemd() {
    let styles = [Style::Debian, Style::ConfigFile, Style::Kubeasz];
    let up = || Site::Systemd(ServiceLab::up("releases-units", &styles).unwrap());
    check(up, |commit, operation| match operation {
        Replace | Recover | Remove | Quota | Restart | Stop if commit != FIRST => operation.steps(),
        _ => "",
    });
}

/// This lab is slower, so it repeats only those cases of `systemd` that depend on the member manager.
#[test]
fn docker() {
    check(
        || Site::docker("releases"),
        |commit, operation| match operation {
            Replace if commit != FIRST => "save stop set-aside recreate",
            Recover => "stop swap start recreate",
            Remove => "stop set-aside",
            Undelete => "",
            _ => operation.steps(),
        },
    );
}

/// A case takes minutes here, so only the steps that move a manifest or need an API server are tested.
#[test]
fn kubeadm() {
    let up = || Site::Kubeadm(Lab::temporary(LabSpec::kubeadm("releases-pods")).unwrap());
    check(up, |_, operation| match operation {
        Replace => "stop recreate",
        Recover => "start",
        Undelete => operation.steps(),
        _ => "",
    });
}

/// Each release begins to recover a cluster that was recovered before, and has taken no write since.
#[test]
fn second_recoveries() {
    let site = Site::docker("second");
    let Site::Docker(lab) = &site else { return };
    let (keys, words) = (fill(lab), ["recover".to_owned(), newest_etcdutl()]);
    let (commit, plugin) = ("HEAD", REPLACE.as_ref());
    damage_two(lab);
    site.operator(&Release { commit, plugin })
        .recover(&[&words[1]]);
    // d3132b0 refuses to begin one.
    for (commit, _) in RELEASES[1..].iter().filter(|it| it.0 != "d3132b0") {
        let plugin = &lab::setup::released_plugin(commit).unwrap();
        let release = Release { commit, plugin };
        let user = site.operator(&release);
        damage_two(lab);
        release.kill_after("stop", &user, &words);
        user.expect(&["resume"], 0, "");
        assert_eq!((site.voters(), missing(&keys, lab.etcdctl_at(0))), (3, 0));
    }
}

/// Other tests resume this build's replacements and recoveries.
#[test]
fn this_build_resumes_its_own_runs() {
    let site = Site::docker("resumed");
    let (commit, plugin) = ("HEAD", REPLACE.as_ref());
    for (operation, step) in [
        (Remove, "remove"),
        (Defrag, "defragment"),
        (MoveLeader, "move-leader"),
        (Promote, "promote"),
        (Quota, "raise-quota"),
    ] {
        site.kill_and_resume(&Release { commit, plugin }, operation, step);
    }
}

fn check(up: impl Fn() -> Site, steps: fn(&str, Operation) -> &'static str) {
    let selection = std::env::var("ETCD_RELEASES").unwrap_or_default();
    let (mut site, mut scenarios, mut operations) = (up(), Scenarios::default(), Vec::new());
    for (commit, added) in RELEASES {
        operations.extend_from_slice(added);
        let cases = operations.iter().flat_map(|&it| {
            steps(commit, it)
                .split_whitespace()
                .map(move |step| (it, step))
        });
        for (operation, step) in cases {
            let name = format!("{commit}/{operation:?}/{step}");
            if !selection.split(',').any(|it| name.contains(it)) {
                continue;
            }
            let plugin = &lab::setup::released_plugin(commit).unwrap();
            let release = Release { commit, plugin };
            let result = scenarios.run(&name, || site.kill_and_resume(&release, operation, step));
            match &site {
                // A container that already has the settings for a join would not be re-created.
                Site::Docker(lab) if !matches!(operation, Defrag | MoveLeader) => {
                    lab.heal().unwrap()
                }
                _ if result.is_some() => {}
                Site::Docker(lab) | Site::Kubeadm(lab) => lab.heal().unwrap(),
                Site::Systemd(_) => {
                    drop(site);
                    site = up();
                }
            }
        }
    }
    scenarios.end();
}

struct Release<'a> {
    commit: &'a str,
    plugin: &'a Path,
}

impl Release<'_> {
    fn kill_after(&self, step: &str, user: &Operator, words: &[String]) {
        let mut command = user.account.command(self.plugin);
        command.args(words).args(&user.access);
        command.args(["--yes", "--dial-timeout=5s", "--command-timeout=10s"]);
        user.kill_command_after(&mut command, step);
    }
}

impl Site {
    fn docker(name: &str) -> Self {
        Self::Docker(Lab::temporary(LabSpec::named(name).without_api()).unwrap())
    }

    fn kill_and_resume(&self, release: &Release<'_>, operation: Operation, step: &str) {
        let (user, key) = (
            self.operator(release),
            format!("/marker/{}", fastrand::u64(..)),
        );
        self.put(0, &key);
        release.kill_after(step, &user, &self.prepare(operation));
        user.expect(&["resume"], 0, "");
        user.expect(&["resume"], 2, "is unfinished");
        match (operation, self) {
            (Remove, _) => assert_eq!(self.voters(), 2),
            (Undelete, Self::Kubeadm(lab)) => {
                let get = lab.kubectl_with(["get", "cm/lost", "-ojsonpath={.data.key}"]);
                assert_eq!(get.succeed(), "value");
            }
            _ => {}
        }
        if matches!(operation, Remove | Stop) {
            let name = self.node(1).address.to_string();
            user.expect(&["node", &name, "--yes"], 0, "");
        }
        assert_eq!(self.voters(), 3);
        for node in 0..3 {
            lab::assert_contains(&self.etcdctl(node).call(["get", &key]), &key);
            self.put(node, "/marker/after");
            let find = "find /var/lib/etcd /etc -ignore_readdir_race -name '*kubectl-etcd-*' ! -name '*quota*'";
            assert_eq!(
                self.node(node).run(["sh", "-c", find]).unwrap().succeed(),
                ""
            );
        }
        match self {
            Self::Docker(lab) => {
                for node in lab.members() {
                    let policy =
                        node.docker(["inspect", "-f{{.HostConfig.RestartPolicy.Name}}", "etcd"]);
                    assert_eq!(policy.succeed().trim(), "always");
                }
            }
            Self::Kubeadm(lab) => {
                lab.wait_control_plane().unwrap();
                // A kubelet remembers each crash of a pod, and would delay the next fault by up to five minutes.
                for node in [1, 2] {
                    lab.restart_kubelet(node).unwrap();
                }
                lab.wait_control_plane().unwrap();
            }
            Self::Systemd(lab) => {
                for node in 0..3 {
                    lab.shell(node, "cd /var/lib/etcd; rm -rf *.before-* */*.before-*")
                        .unwrap();
                }
            }
        }
    }

    /// Creates the state that needs the operation, and returns its arguments.
    fn prepare(&self, operation: Operation) -> Vec<String> {
        let name = self.node(1).address.to_string();
        match (operation, self) {
            (Replace | Remove | Stop, _) => self.corrupt(1),
            (Undelete, Self::Kubeadm(lab)) => {
                for words in [
                    "delete cm/lost --ignore-not-found",
                    "create cm lost --from-literal=key=value",
                    "delete cm/lost",
                ] {
                    lab.kubectl_with(words.split(' ')).succeed();
                }
                let kubeconfig = format!("--kubeconfig={}", lab.kubeconfig().display());
                return vec!["undelete".into(), "cm/lost".into(), kubeconfig];
            }
            (Recover, _) => {
                self.corrupt(1);
                self.corrupt(2);
                // The older releases wait for several timeouts if a member runs without a quorum.
                match self {
                    Self::Docker(lab) => lab.node(0).stop_etcd().unwrap(),
                    Self::Systemd(lab) => drop(
                        lab.shell(0, "systemctl kill -s KILL etcd; systemctl stop etcd")
                            .unwrap(),
                    ),
                    Self::Kubeadm(_) => {}
                }
            }
            (Defrag, Self::Docker(lab)) => lab.raise_alarm(1, "NOSPACE").unwrap(),
            (MoveLeader, Self::Docker(lab)) => lab.make_follower(1).unwrap(),
            (Promote, Self::Docker(lab)) => {
                lab.make_follower(1).unwrap();
                lab.node(1).stop_etcd().unwrap();
                lab.remove_member(1).unwrap();
                fs::remove_dir_all(lab.node(1).data_dir().join("member")).unwrap();
                lab.add_member(1, /* learner */ true).unwrap();
                lab.run_etcd_with(1, &[("initial-cluster-state", "existing")])
                    .unwrap();
                eventually("the learner's data", || {
                    let read = self
                        .etcdctl(1)
                        .args(["get", "--prefix", "--consistency=s", "/marker"])
                        .ok()
                        .unwrap_or_default();
                    lab::require(read.contains("/marker"), read)
                });
            }
            _ => {}
        }
        match operation {
            Replace | Promote => vec!["node".into(), name],
            Recover => vec!["recover".into(), etcdutl()],
            Remove => vec!["remove".into(), name],
            Defrag => vec!["defrag".into()],
            Restart => vec!["restart".into()],
            Stop => vec!["stop".into(), name],
            Undelete => unreachable!("only the kubeadm lab has an API server"),
            Quota => {
                // The systemd lab keeps the previous quota.
                static MEBIBYTES: AtomicU32 = AtomicU32::new(2200);
                vec![
                    "defrag".into(),
                    format!("--quota={}MiB", MEBIBYTES.fetch_add(10, Ordering::Relaxed)),
                ]
            }
            // Without a name, nothing moves if the leader happens to have the fastest disk.
            MoveLeader => vec!["move-leader".into(), name],
        }
    }

    fn operator(&self, release: &Release<'_>) -> Operator {
        let access = match self {
            Self::Docker(lab) => lab.docker_flags(),
            Self::Kubeadm(lab) if release.commit == FIRST => {
                lab.set_kubelet_endpoint(1, KubeletEndpoint::Balancer)
                    .unwrap();
                let kubeconfig = lab.kubeconfig_of(0).unwrap();
                let files = [
                    ("kubeconfig", kubeconfig),
                    ("cacert", lab.ca()),
                    ("cert", lab.client_cert()),
                    ("key", lab.client_key()),
                ];
                files
                    .map(|(flag, path)| format!("--{flag}={}", path.display()))
                    .into()
            }
            _ => [0, 1, 2]
                .map(|node| format!("--ssh=ubuntu@{}", self.node(node).address))
                .into(),
        };
        Operator::new(access, self.node(0).lab.join("bin"))
    }

    fn corrupt(&self, node: usize) {
        let fault = Fault::named("meta-both").unwrap();
        match self {
            // The second fault costs the quorum, for which `break_` would wait.
            Self::Docker(lab) | Self::Kubeadm(lab) if node == 2 => fault.apply(lab, lab.node(node)),
            Self::Docker(lab) | Self::Kubeadm(lab) => lab.break_(fault, node),
            Self::Systemd(lab) => lab.corrupt(node),
        }
        .unwrap();
    }

    fn put(&self, node: usize, key: &str) {
        self.etcdctl(node).call(["put", key, "x"]);
    }

    fn voters(&self) -> usize {
        let list = self.etcdctl(0).call(["member", "list"]);
        assert!(
            list.lines()
                .all(|line| line.contains(" started") && line.ends_with("false")),
            "{list}"
        );
        list.lines().count()
    }

    fn node(&self, index: usize) -> &Node {
        match self {
            Self::Docker(lab) | Self::Kubeadm(lab) => lab.node(index),
            Self::Systemd(lab) => lab.node(index),
        }
    }

    fn etcdctl(&self, node: usize) -> Run {
        match self {
            Self::Docker(lab) | Self::Kubeadm(lab) => lab.etcdctl_at(node),
            Self::Systemd(lab) => lab.etcdctl(node),
        }
    }
}
