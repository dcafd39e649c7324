// SPDX-License-Identifier: Apache-2.0

//! Runs the single commands that remedies name, with their placeholders filled in.

use std::collections::BTreeSet;
use std::fs;

use base::shell::quote;
use diagnosis::testing::procedures::{all, catalogue_remedies};
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Lab, LabSpec, ServiceLab, Style, eventually};
use model::Distribution;
use planner::Remedy;
use planner::evidence::{caveat, commands_in_text};

use crate::procedures::operator::Operator;

const ENVIRONMENT: &str = "set -a; ETCDCTL_CACERT=/etc/etcd/pki/ca.pem ETCDCTL_CERT=/etc/etcd/pki/member.pem \
    ETCDCTL_KEY=/etc/etcd/pki/member-key.pem ETCDCTL_COMMAND_TIMEOUT=30s; cd /var/lib";

fn on_node(script: &str) -> String {
    format!(
        "ssh n1 sudo bash -ec {}",
        quote(&quote(&format!("{ENVIRONMENT}; {script}")))
    )
}

/// Returns a procedure that was printed for the cluster of the unit tests, addressed to the lab.
fn procedure(distribution: Distribution, situation: &str) -> Remedy {
    let mut all = all(Some(distribution)).into_iter();
    let (_, mut remedy) = all.find(|(name, _)| *name == situation).unwrap();
    for command in &mut remedy.commands {
        for node in 1..=3 {
            *command = command
                .replace(&format!("ssh://root@10.0.0.{node}"), "n1")
                .into();
        }
    }
    remedy
}

#[test]
fn on_a_node() {
    let lab = ServiceLab::up("remedies", &[Style::Etcdadm]).unwrap();
    let operator = Operator::new("--ssh n1", &lab.directory().join("bin"));
    for command in operator.about_process() {
        operator.succeed(&command);
    }
    operator.succeed(&format!("ping -c 3 {}", lab.node(0).address));
    catalogue(&lab, &operator);
    cgroup_driver(&lab, &operator);
    compressed_snapshot(&lab, &operator);
    k0s_token(&lab, &operator);
    membership(&lab, &operator);
    operator.assert_evidence("on_a_node");
}

fn catalogue(lab: &ServiceLab, operator: &Operator) {
    let etcdutl = EtcdBinaries::of(&EtcdRelease::Sid)
        .unwrap()
        .etcdutl
        .unwrap();
    let etcdutl = lab.install(0, &etcdutl).unwrap();
    operator.succeed(&on_node(
        "etcdctl snapshot save FILE; mkdir -p copy/member/snap; head -c -32 FILE > copy/member/snap/db",
    ));
    let remedies = catalogue_remedies();
    let commands = remedies.iter().flat_map(|(_, it)| {
        commands_in_text(&it.text).chain(it.commands.iter().map(planner::Command::as_str))
    });
    for command in BTreeSet::from_iter(commands) {
        let arguments = match command {
            // Other scenarios run these.
            "etcdctl member add" | "etcdctl member update" | "etcdctl member remove" => continue,
            _ if command.starts_with("kube")
                || caveat("", [&command.to_owned().into()]).is_some() =>
            {
                continue;
            }
            "etcd gateway" | "etcd grpc-proxy" => "start >&2 & sleep 1; kill $!",
            "etcdutl defrag" => "--data-dir copy",
            "etcdutl snapshot restore" => {
                "FILE --data-dir new --initial-cluster-token new --bump-revision=1000000000 --mark-compacted"
            }
            "fuser -v" => "DATA_DIR/member/wal/*.wal",
            _ => "",
        };
        let values = [
            ("DATA_DIR", lab.style(0).data_dir()),
            ("REVISION", "2"),
            ("NAME", "a"),
            ("LIST", "a=URL"),
            ("URL", "http://127.0.0.1:1"),
            ("etcdutl", &etcdutl),
        ];
        let line = values
            .iter()
            .fold(format!("{command} {arguments}"), |line, (name, value)| {
                line.replace(name, value)
            });
        let output = operator.succeed(&on_node(&line));
        assert!(!command.starts_with("fio") || output.contains("sync percentiles"));
    }
    let restore = procedure(Distribution::K0s, "salvaged snapshot")
        .commands
        .remove(0);
    operator.succeed(&on_node(
        &restore
            .replace("etcdutl", &etcdutl)
            .replace("ADDRESS", "127.0.0.1"),
    ));
    let files = lab.shell(0, &format!("ls {}", lab.style(0).data_dir()));
    assert_eq!(files.unwrap().trim(), "member");
}

/// Adds a stand-in for a unit, which only records that it was started.
fn add_unit(lab: &ServiceLab, name: &str, arguments: &str) {
    let unit = format!(
        "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'touch /run/{name}.started' {arguments}\n"
    );
    fs::write(
        lab.node(0)
            .host_path(&format!("/etc/systemd/system/{name}.service")),
        unit,
    )
    .unwrap();
    lab.shell(0, "systemctl daemon-reload").unwrap();
}

/// The real containerd reads the configuration. The two units are stand-ins.
fn cgroup_driver(lab: &ServiceLab, operator: &Operator) {
    add_unit(lab, "containerd", "");
    add_unit(lab, "kubelet", "");
    let command = &procedure(Distribution::Kubeadm, "cgroup driver").commands[0];
    let shell = |script: &str| lab.shell(0, script).unwrap();
    let path = |name: &str| lab.node(0).host_path(&format!("/etc/containerd/{name}"));
    let runc = "[plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc]\nruntime_type = \"io.containerd.runc.v2\"\n";
    let config = format!("version = 2\nimports = [\n\"/etc/containerd/*.conf\",\n]\n{runc}");
    let assert_repaired = || {
        operator.succeed(command);
        shell("containerd config dump | grep 'SystemdCgroup = true' && rm /run/containerd.started");
    };
    shell("rm -f /etc/containerd/config.toml");
    assert_repaired();

    fs::write(path("config.toml"), &config).unwrap();
    assert_repaired();
    shell("grep -F '*.conf' /etc/containerd/config.toml");

    fs::write(path("config.toml"), &config).unwrap();
    fs::write(path("override.conf"), format!("version = 2\n{runc}")).unwrap();
    let output = operator.run(command);
    output.assert_exit(1, &["Nothing was changed"]);
    assert_eq!(fs::read_to_string(path("config.toml")).unwrap(), config);
    shell("test ! -e /run/containerd.started");
}

fn compressed_snapshot(lab: &ServiceLab, operator: &Operator) {
    let steps = procedure(Distribution::K3s, "recovery").text;
    let unpack = on_node(
        commands_in_text(&steps)
            .find(|it| it.contains("unzip"))
            .unwrap(),
    );
    let shell = |script: &str| {
        lab.shell(
            0,
            &format!("mkdir -p '/var/snap shots'; cd '/var/snap shots'; {script}"),
        )
        .unwrap()
    };
    shell("python3 -m zipfile -c whole.zip /var/lib/FILE; head -c 999 whole.zip > daily.zip");
    assert_ne!(operator.run(&unpack).code, Some(0));
    shell("test ! -e daily.unpacked && mv whole.zip daily.zip");
    operator.succeed(&unpack);
    shell("cmp daily.unpacked /var/lib/FILE");
}

/// Runs only the step that saves the token, with a stand-in for the unit.
fn k0s_token(lab: &ServiceLab, operator: &Operator) {
    let steps = &procedure(Distribution::K0s, "damaged member").commands[0];
    let (_, save) = steps
        .split(" &&\n")
        .next()
        .unwrap()
        .split_once(" | ")
        .unwrap();
    let saves = |token: &str| operator.run(&format!("printf '{token}' | {save}")).code == Some(0);
    add_unit(lab, "k0scontroller", "controller");
    assert!(!saves("new"));
    add_unit(lab, "k0scontroller", "controller --token-file=/etc/token");
    assert!(saves("new") && !saves(""));
    assert_eq!(lab.shell(0, "cat /etc/token").unwrap(), "new");
}

fn membership(lab: &ServiceLab, operator: &Operator) {
    let url = "https://127.0.0.1:12380";
    operator.succeed(&on_node(&format!(
        "etcdctl member add second --learner --peer-urls {url}"
    )));
    let pki = "/etc/etcd/pki";
    let start = format!(
        "setsid --fork etcd --name second --data-dir /var/lib/second --initial-cluster-state existing \
         --initial-cluster n1={},second={url} --listen-peer-urls {url} --initial-advertise-peer-urls {url} \
         --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379 \
         --peer-trusted-ca-file {pki}/ca.pem --peer-cert-file {pki}/member.pem --peer-key-file {pki}/member-key.pem",
        lab.node(0).peer_url()
    );
    operator.succeed(&on_node(&format!("{start} </dev/null >second.log 2>&1")));
    let list = operator.succeed(&on_node("etcdctl member list"));
    let id = list
        .lines()
        .find(|it| it.contains(url))
        .unwrap()
        .split(',')
        .next()
        .unwrap();
    for verb in ["promote", "remove"] {
        eventually(verb, || {
            let output = operator.run(&on_node(&format!("etcdctl member {verb} {id}")));
            (output.code == Some(0)).then_some(()).ok_or(output.stderr)
        });
    }
    assert_eq!(lab.member_list(0).unwrap().len(), 1);
}

pub fn on_docker() {
    let lab = Lab::shared(LabSpec::named("remedies-docker").members(1).without_api()).unwrap();
    let (node, mut operator) = (lab.node(0), Operator::new("", &lab.ssh().wrapper_folder));
    for access in [
        format!("--docker-host {}", node.docker_host()),
        "--ssh ubuntu@n1".to_owned(),
    ] {
        operator.user.access = access;
        for command in operator.about_process() {
            operator.succeed(&command);
        }
        operator.succeed("kubectl etcd-health db *.snapshot && rm *.snapshot");
    }
    node.docker(["pause", "etcd"]).succeed();
    operator.succeed(&operator.about_process().pop().unwrap());
    let state = node
        .docker(["inspect", "--format={{.State.Status}}", "etcd"])
        .succeed();
    assert_eq!(state.trim(), "exited");
    operator.succeed(&format!(
        "kubectl etcd-replace restart {}",
        operator.user.access
    ));
    operator.succeed(&procedure(Distribution::Rke1, "changed address").commands[0]);
    assert!(!node.data_dir().join("member").exists());
    operator.succeed(&on_node("test -s etcd-member.before-*/snap/db"));
    operator.assert_evidence("on_docker");
}
