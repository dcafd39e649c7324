// SPDX-License-Identifier: Apache-2.0

//! Faults that are particular to RKE2 and k3s. See `rancher` for which programs run.

use std::time::Duration;

use lab::Style::{K3s, Rke2};
use lab::{
    Output, PATIENCE, Scenarios, Style, Writers, assert_contains, eventually, health_binary, until,
};
use serde_json::Value;

use crate::services::operator::{Operator, REPLACE};

const REFUSED: i32 = 3;
/// The process that has etcd's database: RKE2's pod, the stand-in's child, or a real k3s.
const ETCD_PROCESS: &str = "'^(etcd --config|k3s server --config|/usr/local/bin/k3s server)'";

/// Waits until the report has this finding.
pub fn report_with(operator: &Operator, id: &str) -> Value {
    lab::within(id, Duration::from_secs(60), || {
        let report = operator.health();
        match ids(&report).contains(&id) {
            true => Ok(report),
            false => Err(format!("{:#}", report["findings"])),
        }
    })
}

pub fn ids(report: &Value) -> Vec<&str> {
    lab::items(&report["findings"])
        .flat_map(|it| it["id"].as_str())
        .collect()
}

pub fn run_printed(operator: &Operator, command: &str) {
    match command
        .strip_prefix("kubectl etcd-replace ")
        .or(command.strip_prefix("kubectl-etcd_replace "))
    {
        Some(arguments) if arguments.starts_with("resume") => operator.replace(arguments, 0, &[]),
        Some(arguments) => operator.replace(&format!("{arguments} --yes"), 0, &[]),
        None => {
            println!("$ {command}");
            assert!(
                operator
                    .command("bash", "-c")
                    .arg(command)
                    .status()
                    .unwrap()
                    .success()
            );
        }
    }
}

fn follow_plan(operator: &Operator, report: &Value) {
    println!("{:?}\n{:#}", ids(report), report["plan"]);
    for step in report["plan"]["steps"].as_array().unwrap() {
        for command in lab::items_if_any(&step["commands"]) {
            run_printed(operator, command.as_str().unwrap());
        }
    }
    operator.lab.wait_healthy().unwrap();
}

fn probes_leave_no_false_evidence(operator: &Operator) {
    for _ in 0..20 {
        operator.health();
    }
    operator.on_node(0, health_binary(), "-o json");
    let log = operator.shell(
        1,
        "journalctl -q -u k3s; cat /var/log/pods/*/etcd/* || true",
    );
    assert!(log.contains("etcd-version"));
    assert_eq!(
        log.lines()
            .find(|it| it.contains("rejected connection") && it.contains("certificate")),
        None
    );
    // An earlier release offered its client certificate to the peer port.
    let tls = format!("{}/../../tls/etcd", operator.lab.style(1).data_dir());
    operator.shell(1, &format!("cd {tls}; python3 -c \"import socket, ssl; c = ssl._create_unverified_context(certfile='client.crt', keyfile='client.key'); c.wrap_socket(socket.create_connection(('n2', 2380))).read()\" || true"));
    operator.shell(
        1,
        "systemctl kill -s KILL k3s || pkill -KILL -f '^etcd --config'",
    );
    let report = report_with(operator, "process-restarting");
    assert_contains(&report["findings"][0]["title"], "killed");
    lab::assert_lacks(&report["findings"], "unknown authority");
    operator.lab.wait_healthy().unwrap();
}

#[test]
fn rke2_is_diagnosed_and_removed() {
    let operator = &Operator::new("rke2-faults", [Rke2; 3]);
    let mut scenarios = Scenarios::default();
    scenarios.run("own files", || {
        assert!(!ids(&operator.health()).contains(&"data-junk"))
    });
    scenarios.run("probes", || probes_leave_no_false_evidence(operator));
    scenarios.run("failing unit", || {
        let credentials = "/var/lib/custom-rke2/server/cred";
        let restart = "systemctl restart rke2-server";
        operator.shell(
            1,
            &format!("echo x >{credentials}/passwd; touch -d 1hour {credentials}/passwd; {restart} || true"),
        );
        let findings = operator.health()["findings"].to_string();
        operator.shell(1, &format!("rm -r {credentials}; {restart}"));
        assert_contains(&findings, "server-not-running");
        assert_contains(&findings, "newer-credentials");
    });
    scenarios.run("ownership", || {
        operator.shell(
            2,
            "cd /etc/rancher/rke2; mkdir -p config.yaml.d; touch config.yaml.d/50-rancher.yaml",
        );
        operator.replace(
            "remove n3 --ssh n1 --dry-run",
            REFUSED,
            &["Delete its Machine"],
        );
        operator.replace(
            "node n3 --ssh n1 --even-if-healthy --dry-run",
            4,
            &["Cluster API manages"],
        );
    });
    operator.shell(2, "rm -r /etc/rancher/rke2/config.yaml.d");
    scenarios.run("removal", || {
        operator.shell(0, "pgrep -f ^kube-apiserver");
        operator.replace(
            "remove n1 --ssh n2 --yes",
            0,
            &["load balancer", "`server` setting of n"],
        );
        operator.shell(0, "! pgrep -f ^kube-apiserver");
    });
    scenarios.end();
}

#[test]
fn k3s_is_diagnosed() {
    let operator = &Operator::new("k3s-faults", [K3s; 3]);
    let mut scenarios = Scenarios::default();
    scenarios.run("own files", || {
        assert!(!ids(&operator.health()).contains(&"data-junk"))
    });
    scenarios.run("probes", || probes_leave_no_false_evidence(operator));
    scenarios.run("deleted data", || {
        operator.lab.wait_healthy().unwrap();
        operator.shell(0, &format!("rm {}/member/snap/db", K3s.data_dir()));
        assert!(ids(&operator.health()).contains(&"data-displaced"));
        operator.replace("defrag --ssh n2 --yes", REFUSED, &["deleted or moved"]);
    });
    scenarios.end();
}

/// The first server's settings name no other server. With a low `snapshot-count`, a raft snapshot names them.
fn cure_first_server(name: &str, style: Style, snapshot_count: u32) {
    let operator = &Operator::new(name, [style; 3]);
    operator.shell(0, &format!("cd /etc/rancher/*; mkdir -p config.yaml.d; echo 'etcd-arg: [snapshot-count={snapshot_count}]' >config.yaml.d/60-own.yaml"));
    operator.replace("restart n1 --ssh n2 --yes", 0, &[]);
    operator.lab.corrupt(0).unwrap();
    operator.shell(
        0,
        &format!("yes | head -c 1M >{}/member/snap/db", style.data_dir()),
    );

    let health = health_binary();
    let alone = operator.on_node(0, health, "-o json").stdout;
    let alone: Value = serde_json::from_str(&alone).unwrap();
    assert_eq!(alone["quorum"]["healthy_voters"], 2, "{alone:#}");
    let recovery = operator.on_node(0, REPLACE, "recover --salvage --yes");
    assert!(
        !recovery.success && recovery.stderr.contains("has a quorum"),
        "{recovery:?}"
    );
    let report = until("the advice", PATIENCE, || {
        let report = Output::of(&mut operator.command(health, "-o json --ssh n1")).json();
        assert_eq!(report["quorum"]["healthy_voters"], 2, "{report:#}");
        let plan = report["plan"].to_string();
        plan.contains("etcd-replace node")
            .then_some(report)
            .ok_or(plan)
    });
    operator.assert_repairs(0, || follow_plan(operator, &report.unwrap()));
}

#[test]
fn the_first_rke2_server_finds_its_peers_in_its_log() {
    cure_first_server("rke2-first", Rke2, 10_000);
}

#[test]
fn the_first_k3s_server_finds_its_peers_in_a_raft_snapshot() {
    cure_first_server("k3s-first", K3s, 2);
}

/// Sets a quota of 20 MB in a drop-in file, which overrides `config.yaml`, and fills it through the first member.
fn fill(operator: &Operator) {
    for node in 0..3 {
        operator.shell(node, "cd /etc/rancher/*; mkdir -p config.yaml.d; echo 'etcd-arg: [quota-backend-bytes=20000000, max-wals=7]' >config.yaml.d/60-own.yaml");
    }
    operator.replace("restart --ssh n1 --yes", 0, &[]);
    let error = operator.lab.fill(0..30).unwrap_err().to_string();
    assert_contains(&error, "space exceeded");
}

fn cure_full_database(name: &str, style: Style) {
    let operator = &Operator::new(name, [style; 3]);
    fill(operator);
    eventually("the restarts", || {
        // The workload keeps writing, although each start disarms an alarm.
        let _ = operator.lab.fill(30..31);
        // A real server exits only if it holds a lease.
        if style.real_binary().is_some() {
            let script = format!("! systemctl show -p NRestarts {} | grep =0", style.unit());
            let restarted = (0..3).find_map(|it| operator.lab.shell(it, &script).ok());
            return restarted.ok_or("no server has restarted".to_owned());
        }
        // That write waits while the servers are down, so one look after it would miss every restart.
        let wait =
            format!(r#"timeout 20 sh -c "while pgrep -f {ETCD_PROCESS}; do sleep 0.2; done""#);
        operator.lab.shell(2, &wait).map_err(|it| it.to_string())
    });
    let report = operator.health();
    assert_eq!(ids(&report)[0], "alarm-nospace", "{:#}", report["findings"]);
    follow_plan(operator, &report);
    operator.lab.fill(30..35).unwrap();
    for node in 0..3 {
        operator.shell(
            node,
            &format!(
                "grep 'max-wals.*: 7' {}/config && systemctl start {}",
                style.data_dir(),
                style.unit()
            ),
        );
    }
}

#[test]
fn a_full_k3s_database_is_cured() {
    cure_full_database("k3s-full", K3s);
}

#[test]
fn a_full_rke2_database_is_cured() {
    cure_full_database("rke2-full", Rke2);
}

/// The corrupt member is the one that raised the alarm, so no other server disarms it.
#[test]
fn a_full_rke2_database_with_a_corrupt_member_is_cured() {
    let operator = &Operator::new("rke2-both", [Rke2; 3]);
    fill(operator);
    operator.lab.corrupt(0).unwrap();
    let mut join = None;
    for _ in 0..4 {
        let report = operator.health();
        println!("{:?}\n{:#}", ids(&report), report["plan"]);
        let steps = lab::items_if_any(&report["plan"]["steps"]);
        let mut changes = steps
            .flat_map(|it| lab::items_if_any(&it["commands"]))
            .flat_map(Value::as_str)
            .filter(|it| it.contains("replace "));
        join = changes
            .next_back()
            .filter(|it| it.contains(" node "))
            .map(str::to_owned)
            .or(join);
        let commands = lab::items_if_any(&report["plan"]["steps"][0]["commands"]);
        commands
            .flat_map(Value::as_str)
            .filter(|it| !it.contains("etcd-health"))
            .for_each(|it| run_printed(operator, it));
    }
    if operator.lab.member_list(2).unwrap().len() == 2 {
        run_printed(operator, &join.expect("no plan ended with the join"));
    }

    operator.lab.wait_healthy().unwrap();
    operator.lab.fill(30..33).unwrap();
}

/// Cuts the power of all servers at once, and damages the databases of the first two.
pub fn lose_two_members(operator: &Operator) {
    let lab = &operator.lab;
    std::thread::scope(|scope| {
        for node in 0..3 {
            scope.spawn(move || {
                let database = format!("{}/member/snap/db", lab.style(node).data_dir());
                let damage = format!("dd if=/dev/urandom of={database} bs=8k count=1 conv=notrunc");
                let freeze = format!("pkill -STOP -f {ETCD_PROCESS} || true");
                operator.shell(node, &format!("{freeze}; test {node} = 2 || {damage}"));
                lab.power_cycle(node).unwrap();
            });
        }
    });
    let report = report_with(operator, "quorum-lost");
    assert_contains(&report["plan"], "recover --dry-run");
}

/// Runs `recover` up to the manual restore, and returns its instructions.
fn prepare_restore(operator: &Operator) -> String {
    let etcd = operator.lab.node(0).folder().join("usr/lib/stand-in/etcd");
    let output = Output::of(
        operator
            .command(REPLACE, "recover --ssh n3 --yes --etcd-binary")
            .arg(etcd),
    );
    let text = output.stdout + &output.stderr;
    println!("{text}");
    assert!(
        output.code == Some(REFUSED)
            && text.contains("must now restore it")
            && !text.contains(Style::TOKEN)
            && !text.contains("-tmp")
    );
    text
}

pub fn node_of_step(operator: &Operator, step: &str) -> Option<usize> {
    let mut nodes = operator.lab.nodes().iter();
    nodes.position(|it| step.contains(&format!("On {} ", it.address)))
}

/// Runs the printed commands on their nodes, and then the printed `resume`.
pub fn run_restore_steps(operator: &Operator, text: &str) {
    let (lab, mut node) = (&operator.lab, None);
    // `repair` prints its plan first.
    let steps = text.split_once("hint: Every server is stopped").unwrap().1;
    let steps = steps.split("Before the refusal").next().unwrap();
    for line in steps.replace("&&\n", "&&").lines().map(str::trim) {
        match line.strip_prefix("$ ") {
            Some(command) if command.starts_with("sudo") => {
                operator.shell(node.unwrap(), command);
                assert!(
                    !command.contains("--cluster-reset")
                        || lab.shell(node.unwrap(), command).is_err()
                );
            }
            Some(resume) => {
                operator.replace("rollback --yes", REFUSED, &["too-late"]);
                run_printed(operator, resume);
            }
            None => node = node_of_step(operator, line).or(node),
        }
    }
}

pub fn follow_restore_steps(operator: &Operator, text: &str) {
    let lab = &operator.lab;
    run_restore_steps(operator, text);
    lab.wait_healthy().unwrap();
    for node in 0..3 {
        assert_eq!(
            lab.member_list(node)
                .unwrap()
                .iter()
                .filter(|it| !it.is_learner)
                .count(),
            3
        );
        let kept = format!(
            "ls {}.before-*/member/snap/db >&2 && find /etc/systemd /var/lib -ignore_readdir_race -name '*kubectl-etcd*'",
            lab.style(node).data_dir()
        );
        assert_eq!(operator.shell(node, &kept), "");
    }
}

fn recover_acknowledged_writes(operator: &Operator) {
    let lab = &operator.lab;
    let urls = Vec::from_iter(lab.nodes().iter().map(|it| it.client_url()));
    let writers = Writers::start(&urls, &lab.client_files(), 4, Duration::ZERO).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    lose_two_members(operator);
    let written = writers.stop();
    operator.replace(
        "recover --ssh n3 --yes",
        REFUSED,
        &["--etcd-binary", "curl"],
    );
    prepare_restore(operator);
    operator.replace("rollback --yes", 0, &["rolled back"]);
    let steps = prepare_restore(operator);
    operator.assert_start_is_blocked(2);
    assert_contains(
        &operator.health()["plan"]["steps"][0],
        "etcd-replace resume",
    );
    operator.replace("resume", REFUSED, &["must now restore it"]);
    follow_restore_steps(operator, &steps);
    assert!(!written.acknowledged.is_empty());
    for node in 0..3 {
        assert_eq!(written.missing(lab.etcdctl(node)).unwrap(), [""; 0]);
    }
}

/// The data directory is not the default one, and the first server has no token.
#[test]
fn rke2_is_recovered() {
    let operator = &Operator::new("rke2-recover", [Rke2; 3]);
    recover_acknowledged_writes(operator);
}

/// The second server has `server` as a flag. The second restore repeats the cluster id, and has an alarm.
#[test]
fn k3s_is_recovered_twice() {
    let operator = &Operator::new("k3s-recover", [K3s; 3]);
    let first = operator.lab.node(0).address;
    operator.shell(1, &format!("sed -i 's|k3s server|& --server https://{first}:6443|' /etc/systemd/system/k3s.service; systemctl daemon-reload"));
    recover_acknowledged_writes(operator);
    fill(operator);
    lose_two_members(operator);
    operator.shell(2, "touch /etc/rancher/k3s/config.yaml.d/50-rancher.yaml");
    operator.replace(
        "recover --ssh n3 --yes",
        REFUSED,
        &["cluster's page in Rancher"],
    );
    operator.shell(2, "rm /etc/rancher/k3s/config.yaml.d/50-rancher.yaml");
    follow_restore_steps(operator, &prepare_restore(operator));
    operator.lab.etcdctl(0).call(["put", "after", "recovery"]);
}

#[test]
fn rke2_is_restarted() {
    let operator = &Operator::new("rke2-restart", [Rke2; 3]);
    let mut scenarios = Scenarios::default();
    scenarios.run("updated program", || {
        let binary = operator.lab.node(2).folder().join("usr/local/bin/rke2");
        std::thread::sleep(Duration::from_secs(1));
        lab::Run::new("touch").arg(binary).succeed();
        operator.replace("restart n3 --ssh n1 --yes", REFUSED, &["may upgrade etcd"]);
    });
    scenarios.run("flag of an earlier reset", || {
operator.shell(1, &format!(r#"systemctl stop rke2-server; while pkill -f '^etcd --config'; do sleep 1; done; sed -i '1a "force-new-cluster": true,' {}/config"#, Rke2.data_dir()));
lab::assert_lacks(&operator.health()["findings"], "force-new");
});
    scenarios.run("slow import", || {
        operator.shell(1, "echo 140 >/run/import-delay");
        operator.replace("restart n2 --ssh n1 --yes", 0, &["to start etcd"]);
    });
    scenarios.end();
}
