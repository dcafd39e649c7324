// SPDX-License-Identifier: Apache-2.0

//! Kills the runs of each release after each step, and resumes them with this build.
//!
//! `ETCD_RELEASES` selects cases by a part of `COMMIT/OPERATION`, separated by commas.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use lab::fault::Fault;
use lab::{
    KubeletEndpoint, Lab, LabSpec, Node, PATIENCE, Run, Scenarios, ServiceLab, Style, until,
};

use crate::operator::{Operator, REPLACE, etcdutl};
use Operation::{Defrag, MoveLeader, Promote, Quota, Recover, Remove, Replace};

/// Each release, with the operations that it added. The first has no `--ssh`.
const RELEASES: [(&str, &[Operation]); 4] = [
    ("c3229a4", &[Replace]),
    ("97cd97d", &[Recover]),
    ("c955820", &[Remove, Defrag]),
    ("7a80521", &[Quota, MoveLeader, Promote]),
];

/// These steps leave the same on every member manager, so only the Docker lab is killed after them.
const SHARED_STEPS: &str =
    "observe snapshot move-leader analyze compact defragment disarm remove add wait choose";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operation {
    Replace,
    Recover,
    Remove,
    Defrag,
    Quota,
    MoveLeader,
    Promote,
}

enum Site {
    Docker(Lab),
    Kubeadm(Lab),
    Systemd(ServiceLab),
}

#[test]
fn docker() {
    let up = || Site::Docker(Lab::temporary(LabSpec::named("releases").without_api()).unwrap());
    check(up, "", |_, _| true);
}

#[test]
fn systemd() {
    let styles = [Style::Debian, Style::ConfigFile, Style::Kubeasz];
    let up = || Site::Systemd(ServiceLab::up("releases-units", &styles).unwrap());
    check(up, SHARED_STEPS, |commit, operation| {
        commit != RELEASES[0].0 && matches!(operation, Replace | Recover | Remove | Quota)
    });
}

/// A case takes minutes here, so only the steps that move a manifest are tested.
#[test]
fn kubeadm() {
    let up = || Site::Kubeadm(Lab::temporary(LabSpec::kubeadm("releases-pods")).unwrap());
    let passed =
        format!("{SHARED_STEPS} lock save set-aside verify replay restore swap join unlock");
    check(up, &passed, |_, operation| {
        matches!(operation, Replace | Recover)
    });
}

/// Other tests resume this build's replacements and recoveries.
#[test]
fn this_build_resumes_its_own_runs() {
    let site = Site::Docker(Lab::temporary(LabSpec::named("resumed").without_api()).unwrap());
    for (operation, passed) in [
        (Remove, "observe lock snapshot save stop"),
        (Defrag, "observe lock snapshot analyze compact"),
        (
            Quota,
            "observe lock snapshot analyze compact defragment move-leader",
        ),
        (MoveLeader, "observe lock"),
        (Promote, "observe lock snapshot"),
    ] {
        site.kill_and_resume(&Release::new("HEAD", REPLACE.as_ref(), passed), operation);
    }
}

fn check(up: impl Fn() -> Site, passed_steps: &str, applies: fn(&str, Operation) -> bool) {
    let plugins = RELEASES.map(|(commit, _)| lab::setup::released_plugin(commit).unwrap());
    let selection = std::env::var("ETCD_RELEASES").unwrap_or_default();
    let (mut site, mut scenarios, mut operations) = (up(), Scenarios::default(), Vec::new());
    for ((commit, added), plugin) in RELEASES.into_iter().zip(plugins) {
        operations.extend_from_slice(added);
        for &operation in &operations {
            let name = format!("{commit}/{operation:?}");
            if !applies(commit, operation) || !selection.split(',').any(|it| name.contains(it)) {
                continue;
            }
            let release = Release::new(commit, &plugin, passed_steps);
            let result = scenarios.run(&name, || {
                let last = match (&site, operation) {
                    (Site::Kubeadm(_), _) => "recreate",
                    (_, Recover) => "unlock",
                    (_, MoveLeader) => "move-leader",
                    _ => "verify",
                };
                while !release.killed_steps().contains(last) {
                    site.kill_and_resume(&release, operation);
                }
            });
            match &site {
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

/// A released plugin that is killed one step later at each run.
struct Release<'a> {
    commit: &'a str,
    plugin: &'a Path,
    directory: tempfile::TempDir,
}

impl<'a> Release<'a> {
    fn new(commit: &'a str, plugin: &'a Path, passed_steps: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for step in passed_steps.split_whitespace() {
            fs::create_dir(directory.path().join(step)).unwrap();
        }
        let release = Self {
            commit,
            plugin,
            directory,
        };
        let compile = Run::new("cc")
            .args(["-shared", "-fPIC", "-xc", "-", "-o"])
            .arg(release.library());
        compile
            .input(include_str!("kill_after_step.c"))
            .ok()
            .unwrap();
        release
    }

    fn library(&self) -> PathBuf {
        self.directory.path().join("kill.so")
    }

    fn killed_steps(&self) -> BTreeSet<String> {
        let entries = fs::read_dir(&self.directory).unwrap();
        entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect()
    }

    fn run_until_killed(&self, user: &Operator, words: &[String]) {
        let (before, log) = (self.killed_steps(), user.home.path().join("log"));
        // A pipe would stay open in the ssh processes that outlive the plugin.
        let file = fs::File::create(&log).unwrap();
        let status = (user.program(self.plugin).args(words).args(&user.access))
            .args(["--yes", "--dial-timeout=5s", "--command-timeout=15s"])
            .env("LD_PRELOAD", self.library())
            .env("KILLED_STEPS", self.directory.path())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .status()
            .unwrap();
        assert_eq!(
            status.signal(),
            Some(9),
            "{}",
            fs::read_to_string(log).unwrap()
        );
        println!(
            "killed {} {} after {:?}",
            self.commit,
            words[0],
            &self.killed_steps() - &before
        );
    }
}

impl Site {
    fn kill_and_resume(&self, release: &Release<'_>, operation: Operation) {
        let (user, key) = (
            self.operator(release),
            format!("/marker/{}", fastrand::u64(..)),
        );
        self.put(0, &key);
        release.run_until_killed(&user, &self.prepare(operation));
        user.expect(&["resume"], 0, "");
        user.expect(&["resume"], 2, "is unfinished");
        if operation == Remove {
            assert_eq!(self.voters(), 2);
            let name = self.node(1).address.to_string();
            user.expect(&["node", &name, "--yes"], 0, "");
        }
        assert_eq!(self.voters(), 3);
        for node in 0..3 {
            assert!(
                self.etcdctl(node)
                    .args(["get", &key])
                    .ok()
                    .unwrap()
                    .contains(&key)
            );
            self.put(node, "/marker/after");
            let find = "find /var/lib/etcd /etc -ignore_readdir_race -name '*kubectl-etcd-*' ! -name '*quota*'";
            assert_eq!(
                self.node(node)
                    .run(["sh", "-c", find])
                    .unwrap()
                    .ok()
                    .unwrap(),
                ""
            );
        }
        match self {
            Self::Docker(lab) => {
                for node in lab.members() {
                    let policy =
                        node.docker(["inspect", "-f{{.HostConfig.RestartPolicy.Name}}", "etcd"]);
                    assert_eq!(policy.ok().unwrap().trim(), "always");
                }
                lab.heal().unwrap();
            }
            Self::Kubeadm(lab) => lab.wait_control_plane().unwrap(),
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
            (Replace | Remove, _) => self.corrupt(1),
            (Recover, _) => {
                self.corrupt(1);
                self.corrupt(2);
                until("the loss of the leader", PATIENCE, || {
                    let status = self
                        .etcdctl(0)
                        .args(["endpoint", "status"])
                        .ok()
                        .unwrap_or_default();
                    status.contains("no leader").then_some(()).ok_or(status)
                })
                .unwrap();
            }
            (Defrag, Self::Docker(lab)) => lab.raise_alarm(1, "NOSPACE").unwrap(),
            (Promote, Self::Docker(lab)) => {
                lab.make_follower(1).unwrap();
                lab.node(1).stop_etcd().unwrap();
                lab.remove_member(1).unwrap();
                fs::remove_dir_all(lab.node(1).data_dir().join("member")).unwrap();
                lab.add_member(1, /* learner */ true).unwrap();
                lab.run_etcd_with(1, &[("initial-cluster-state", "existing")])
                    .unwrap();
                until("the learner's data", PATIENCE, || {
                    let read = self
                        .etcdctl(1)
                        .args(["get", "--prefix", "--consistency=s", "/marker"])
                        .ok()
                        .unwrap_or_default();
                    read.contains("/marker").then_some(()).ok_or(read)
                })
                .unwrap();
            }
            _ => {}
        }
        match operation {
            Replace | Promote => vec!["node".into(), name],
            Recover => vec!["recover".into(), etcdutl()],
            Remove => vec!["remove".into(), name],
            Defrag => vec!["defrag".into()],
            Quota => {
                // The systemd lab keeps the previous quota.
                static MEBIBYTES: AtomicU32 = AtomicU32::new(2200);
                vec![
                    "defrag".into(),
                    format!("--quota={}MiB", MEBIBYTES.fetch_add(10, Ordering::Relaxed)),
                ]
            }
            MoveLeader => vec!["move-leader".into()],
        }
    }

    fn operator(&self, release: &Release<'_>) -> Operator {
        let access = match self {
            Self::Docker(lab) => lab.docker_flags(),
            Self::Kubeadm(lab) if release.commit == RELEASES[0].0 => {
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
        self.etcdctl(node).args(["put", key, "x"]).ok().unwrap();
    }

    fn voters(&self) -> usize {
        let list = self.etcdctl(0).args(["member", "list"]).ok().unwrap();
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
            Self::Docker(lab) | Self::Kubeadm(lab) => lab.etcdctl_on([lab.node(node)]),
            Self::Systemd(lab) => lab.etcdctl(node),
        }
    }
}
