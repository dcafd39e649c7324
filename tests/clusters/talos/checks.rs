// SPDX-License-Identifier: Apache-2.0

//! What each role learns and may do, and the errors of access.

use incidents::script::Node;
use lab::{Holder, assert_contains, items};

use super::incident;
use super::site::Talos;
use crate::scripts::platform::Platform as _;

const ROLES: [&str; 3] = ["os:reader", "os:operator", "os:admin"];

/// Checks the verdict, the first finding and a part of its command, for each role.
#[track_caller]
fn expect_for_roles(talos: &Talos, verdict: &str, finding: &str, commands: [&str; 3]) {
    for (role, command) in ROLES.into_iter().zip(commands) {
        let check = format!(
            "kubectl etcd-health {}",
            talos.config(Holder::Client(role), ..3)
        );
        let report = lab::eventually(verdict, || {
            let report = talos.user.run(&format!("{check} -o json")).json();
            let first = report["findings"][0]["id"].as_str().unwrap_or_default();
            lab::require(
                report["verdict"] == verdict && first.contains(finding),
                report["findings"].to_string(),
            )
            .map(|()| report)
        });
        let is_limited = report["observation"]["access"]["talos"]["limit"].is_string();
        assert_eq!(is_limited, role != "os:admin");
        assert!(verdict != "healthy" || items(&report["observation"]["members"]).count() == 3);
        let text = talos.user.run(&check).text();
        assert_contains(&text, command);
        assert_eq!(
            text.contains("role os:admin"),
            is_limited || command.contains("talosctl --"),
            "{text}"
        );
    }
}

#[test]
fn each_role_finds_the_cause() {
    let mut incident = incident("roles");
    incident.play("put 5").unwrap();
    expect_for_roles(&incident.site.platform, "healthy", "", ["HEALTHY"; 3]);

    incident.play("disconnect n3").unwrap();
    expect_for_roles(
        &incident.site.platform,
        "degraded",
        "unreachable",
        ["remove-member"; 3],
    );

    incident
        .play("reconnect n3\nkill n2\nzero-pages n2\nstart n2")
        .unwrap();
    let reset = "--system-labels-to-wipe=EPHEMERAL";
    expect_for_roles(
        &incident.site.platform,
        "degraded",
        "",
        [reset, reset, "etcd-replace"],
    );

    incident.play("follow\nfill").unwrap();
    expect_for_roles(
        &incident.site.platform,
        "degraded",
        "nospace",
        ["etcd-replace"; 3],
    );
}

#[test]
fn maintenance_stays_within_the_role_and_the_firewall() {
    let mut incident = incident("care");
    incident.play("put 20").unwrap();
    let talos = &incident.site.platform;
    let (user, [reader, operator, admin]) = (
        &talos.user,
        ROLES.map(|it| talos.config(Holder::Client(it), ..3)),
    );
    user.expect_health("preflight", 1, &["Talos generates"]);
    user.expect_replace("move-leader n2 --yes", 0, &["n2"]);
    for (number, access) in [&admin, &operator].into_iter().enumerate() {
        user.expect(
            &format!("kubectl etcd-health top --sample 0s {access}"),
            0,
            &["secrets"],
        );
        user.expect(
            &format!("kubectl etcd-replace snapshot {number}.db {access}"),
            0,
            &["verified"],
        );
        user.expect(
            &format!("kubectl etcd-health diff {number}.db {access}"),
            0,
            &[],
        );
        for _ in 0..2 {
            user.expect(
                &format!("kubectl etcd-replace snapshot kept{number} --keep 1 {access}"),
                0,
                &["-h1.db"],
            );
        }
    }
    for command in ["etcd-health top", "etcd-replace snapshot"] {
        let output = user.run(&format!("kubectl {command} {reader}"));
        output.assert_exit(2, &["needs the role os:operator"]);
    }
    user.expect(
        &format!("kubectl etcd-replace move-leader n1 --yes {operator}"),
        3,
        &["os:admin"],
    );
    user.expect_replace("restart n1 --yes", 3, &["A reboot"]);

    // Deleted values leave free pages once they are compacted.
    let (etcdctl, value) = (|| talos.etcdctl(Node(0)), "x".repeat(1 << 20));
    for _ in 0..20 {
        etcdctl().args(["put", "/large"]).input(&*value).succeed();
    }
    let written: serde_json::Value = etcdctl().call(["del", "/large", "-wjson"]).parse().unwrap();
    etcdctl().call([
        "compact",
        "--physical",
        &written["header"]["revision"].to_string(),
    ]);
    incident.play("put 3").unwrap();
    let talos = &incident.site.platform;
    talos.close_ports();
    talos
        .user
        .expect_health("", 0, &["port 2379 is not reachable"]);
    talos.user.expect(
        &format!("kubectl etcd-replace defrag n1 --yes {reader}"),
        2,
        &["os:operator"],
    );
    talos.user.expect(
        &format!("kubectl etcd-replace defrag n1 --yes {operator}"),
        0,
        &["not be compared"],
    );
    assert!(
        talos
            .data_dir(Node(0))
            .join("member/snap/db")
            .metadata()
            .unwrap()
            .len()
            < 1 << 20
    );
}

#[test]
fn each_fault_of_access_gets_one_error() {
    let incident = incident("access");
    let talos = &incident.site.platform;
    let (user, admin) = (&talos.user, Holder::Client("os:admin"));
    let fails = |line: &str, phrase: &str| {
        let output = user.run(line);
        output.assert_exit(2, &[phrase]);
        assert_eq!(output.text().matches("error:").count(), 1);
    };
    let check = |access: String| format!("kubectl etcd-health {access}");
    let program = lab::health_binary();
    fails(
        &format!("env PATH= {} {}", program.display(), user.access),
        "talosctl was not found",
    );
    fails(
        &check(talos.config(Holder::Expired("os:admin"), ..3)),
        "expired at",
    );
    fails(&check(talos.config(admin, 3..)), "is a worker");
    fails(
        &check(talos.config(Holder::Client("guest"), ..3)),
        "needs the role os:reader",
    );

    // `--via talos` takes the file that talosctl would, and only a kubeconfig with the nodes' CA.
    let file = talos.config(admin, ..1).replace("--talosconfig ", "");
    let via = format!("env TALOSCONFIG={file} kubectl etcd-health --via talos");
    user.expect(&via, 0, &["n3"]);
    for authority in ["kubernetes", "other"] {
        let [ca, ..] = talos.hosts.certificate(authority, admin).unwrap();
        let cluster =
            serde_json::json!({"server": "https://127.0.0.1:1", "certificate-authority": ca});
        let contexts = "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]";
        std::fs::write(
            user.file(authority),
            format!("{contexts}\nclusters: [{{name: c, cluster: {cluster}}}]"),
        )
        .unwrap();
    }
    user.expect(&format!("{via} --kubeconfig kubernetes"), 0, &["HEALTHY"]);
    fails(&format!("{via} --kubeconfig other"), "different clusters");

    for machine in &talos.machines {
        machine.set("no-discovery", true);
    }
    user.expect(&via, 0, &["n3"]);
}
