// SPDX-License-Identifier: Apache-2.0

//! Changes a stopped member's data by hand, so that only its files show that it must not be started.

use lab::Style::{Debian, Etcdadm};

use crate::procedures::operator::commands;
use crate::procedures::systemd::{assert_whole, cluster};

#[test]
fn a_stopped_member_is_started_only_with_its_own_unchanged_data() {
    let (lab, operator, keys) = cluster("starts", &[Etcdadm, Debian, Etcdadm], "--ssh n1");
    let directory = lab.style(2).data_dir();
    let in_data = |script: &str| {
        let script = format!("cd {directory}; {script}; chown -R etcd: .");
        lab.shell(2, &script).unwrap();
    };
    let assert_no_start = |finding: &str, evidence: &str| {
        let report = operator.report(finding);
        assert!(report.contains(evidence) && commands(&report).all(|it| !it.contains("start")));
    };
    let snapshot = lab.node(2).host_path("/var/lib/snapshot.db");
    lab.etcdctl(0)
        .args(["snapshot", "save"])
        .arg(snapshot)
        .succeed();
    in_data("systemctl stop etcd; mv member /var/lib/original");

    in_data(
        "etcdctl snapshot restore /var/lib/snapshot.db --data-dir new; mv new/member .; rmdir new",
    );
    assert_no_start("process-exited", "belongs to member 8e9e05c52164694d");

    // The peers cannot reach these addresses, so they keep running.
    let client = "http://127.0.0.1:12379";
    in_data(&format!(
        "rm -r member; cp -a /var/lib/original member; \
         etcd --data-dir . --force-new-cluster --listen-peer-urls http://127.0.0.1:12380 \
         --listen-client-urls {client} --advertise-client-urls {client} >/dev/null 2>&1 & \
         etcdctl --endpoints {client} --command-timeout 120s put forced 1; kill $!; wait; \
         cp -a member /var/lib/forced"
    ));
    // The database shows the force after a long run, and the log after an interrupted one.
    for (snap, wal, finding, evidence) in [
        ("forced", "original", "files-damaged", "the WAL ends at"),
        (
            "original",
            "forced",
            "process-exited",
            "records the removal of n1",
        ),
    ] {
        in_data(&format!(
            "rm -r member/*; cp -a /var/lib/{snap}/snap /var/lib/{wal}/wal member"
        ));
        assert_no_start(finding, evidence);
    }

    in_data("rm -r member; mv /var/lib/original member");
    let report = operator.follow("process-exited");
    assert!(report.contains("Start it again") && !report.contains("So far"));
    assert_whole(&lab, &operator, &keys);

    in_data("systemctl stop etcd; rm -r member; mv /var/lib/forced member");
    let report = operator.report("process-exited");
    assert!(report.contains("Replace it instead of starting it"));
    let replace = "kubectl etcd-replace node n3 --ssh n1 --even-if-would-fail";
    // The forced member has a write of its own, so the replacement asks which data to keep. It also asks
    // while another fault keeps the member restarting.
    in_data("echo ETCD_HEARTBEAT_INTERVAL=x >>/etc/etcd/etcd.env; systemctl start etcd || true");
    let refusal = operator.paste(replace);
    refusal.assert_stderr("--even-if-more-data");
    refusal.assert_exit(3, &[]);
    in_data("systemctl stop etcd; sed -i '$d' /etc/etcd/etcd.env");
    let refusal = operator.paste(replace);
    refusal.assert_exit(3, &[]);
    let keeps_cluster = commands(&refusal.stderr).find(|it| it.contains("--even-if-more-data"));
    operator.succeed(keeps_cluster.unwrap());
    assert_whole(&lab, &operator, &keys);

    // The majority goes back to a copy, and then passes the stopped member's index and term.
    let on_majority = |script: &str| {
        for node in [0, 1] {
            let directory = lab.style(node).data_dir();
            lab.shell(node, &format!("cd {directory}; {script}"))
                .unwrap();
        }
    };
    let put = |node, key: &str| {
        let put = || lab.etcdctl(node).args(["put", key, "1"]).attempt();
        lab::within(key, std::time::Duration::from_secs(120), put);
    };
    on_majority("cp -a member /var/lib/older");
    put(2, "lost");
    in_data("systemctl stop etcd");
    on_majority("systemctl stop etcd; rm -r member; mv /var/lib/older member");
    on_majority("systemctl start --no-block etcd");
    for _ in 0..10 {
        put(0, "later");
    }
    assert_no_start(
        "process-exited",
        "has a committed entry that the leader's log lacks",
    );
}
