// SPDX-License-Identifier: Apache-2.0

//! Why etcd is slow, on real members. `ETCD_SLOW_RECORD=DIR` saves what each check observed.

mod check;
mod site;

use std::thread::sleep;
use std::time::Duration;

use check::{assert_first, health, warnings};
use lab::{Lab, LabSpec, Leash, Output, User, Writers};
use site::{FAULTY, Site};

/// The fault, the first finding, and a part of its cause.
const ROWS: &[(&str, &str, &str)] = &[
    ("slow-sync", "disk-slow", "ruled out: a CPU limit"),
    ("writer", "disk-contended", "unit fault.service"),
    ("cpu-limit", "cpu-limit", "1% of a core"),
    ("refuse", "peer-refused", "from n1 to n3, n2 to n3"),
    ("block", "peer-blocked", "from n1 to n3, n2 to n3"),
    ("mtu", "peer-mtu", "from n1 to n3, n2 to n3"),
    ("loss", "peer-packet-loss", "from n1 to n3, n2 to n3"),
    ("lists", "expensive-requests", "/large/"),
];

#[test]
fn each_fault_is_the_first_finding_and_no_warning_once_it_has_ended() {
    let site = Site::new();
    let _writers = site.writers();
    for (fault, id, cause) in ROWS {
        site.lead(0);
        site.inject(fault);
        let report = site.health(fault);
        assert_first(&report, id, "n3", cause);
        assert!(!report["findings"].to_string().contains("move-leader"));
        site.heal();
    }
    sleep(Duration::from_secs(60));
    assert_eq!(warnings(&site.health("ended")), [""; 0]);
}

#[test]
fn the_printed_command_cures_a_slow_leader() {
    let site = Site::new();
    site.lead(FAULTY);
    let _writers = site.writers();
    let healthy = site.median_write();
    site.inject("slow-sync");
    let slow = site.median_write();
    let report = site.health("slow-leader");
    assert_first(&report, "disk-slow", "n3", "syncing its log");
    let command = report["findings"][0]["remedy"]["commands"][0]
        .as_str()
        .unwrap();
    let words = shlex::split(command.strip_prefix("kubectl etcd-replace ").unwrap()).unwrap();
    let user = User::default().env("PATH", site.lab.search_path());
    Output::of(user.command(check::REPLACE).args(words).arg("--yes")).good();
    let cured = site.median_write();
    println!("median write: {healthy:?} healthy, {slow:?} slow, {cured:?} after `{command}`");
    assert!(slow > 3 * healthy && cured <= 3 * healthy);

    site.heal();
    sleep(Duration::from_secs(60));
    let report = site.health("leader-ended");
    assert_eq!(warnings(&report), [""; 0]);
    assert!(report["findings"].to_string().contains("slow-earlier"));
}

#[test]
fn a_busy_machine_raises_no_warning() {
    let site = Site::new();
    let _writers = site.writers();
    site.inject("busy");
    for _ in 0..50 {
        assert_eq!(warnings(&site.health("busy")), [""; 0]);
    }
    assert_eq!(
        warnings(&site.health_with("busy", &["--sample=3s"])),
        [""; 0]
    );
}

#[test]
fn a_kubeconfig_is_enough_to_name_a_slow_disk_on_kubeadm() {
    let lab = Lab::temporary(LabSpec::kubeadm("slow-kube")).unwrap();
    let (node, tls) = (
        lab.node(FAULTY),
        [lab.ca(), lab.client_cert(), lab.client_key()],
    );
    let _writers = Writers::start(
        &[lab.node(0).client_url()],
        &tls,
        1,
        Duration::from_millis(100),
    )
    .unwrap();
    let mut strace = std::process::Command::new("nsenter");
    strace.args([
        "-t",
        &node.init_pid().unwrap().to_string(),
        "-m",
        "-p",
        "sh",
        "-c",
    ]);
    strace.arg("exec strace -qqf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_enter=300000 -p $(pgrep -x etcd)");
    let _fault = Leash::from(strace.spawn().unwrap());
    sleep(Duration::from_secs(10));
    let kubeconfig = lab.kubeconfig().display().to_string();
    let report = health("kubeconfig", "/usr/bin", &["--kubeconfig", &kubeconfig]);
    assert_eq!(report["observation"]["access"]["via"], "api-exec");
    assert_first(
        &report,
        "disk-slow",
        &node.member_name(),
        "not checked: a CPU limit",
    );
}

#[test]
fn the_loss_of_a_tenth_of_the_packets_is_noticed() {
    let site = Site::new();
    let _writers = site.writers();
    site.lead(0);
    site.inject("some-loss");
    let is_noticed = |_: &u32| {
        let warnings = warnings(&site.health("some-loss"));
        warnings.concat().contains("peer-packet-loss n3")
    };
    // The losses are random, so a check can miss them.
    assert!((0..20).filter(is_noticed).count() >= 18);
}
