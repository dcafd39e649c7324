// SPDX-License-Identifier: Apache-2.0

//! Units that run the etcd binary. Each node of a cluster has a different style.

use lab::Style::{ConfigFile, Debian, Etcdadm, Kubeasz, Kubespray, Rpm};
use lab::{Leash, health_binary};

use crate::services::operator::{Operator, REPLACE};

const REFUSED: i32 = 3;

#[test]
fn kubespray_debian_and_kubeasz_members_are_replaced() {
    let operator = Operator::new("units", [Kubespray, Debian, Kubeasz]);

    // Someone starts etcd midway, and the events cluster is left alone.
    operator.lab.corrupt(0).unwrap();
    operator.assert_repairs(0, || {
        let events = || {
            operator.shell(
                0,
                "systemctl show -p MainPID etcd-events; ls -A /var/lib/etcd-events",
            )
        };
        operator.shell(0, "systemctl start etcd-events");
        let before = events();
        assert!(operator.interrupt(&operator.advice(), "remove", || {
            operator.assert_start_is_blocked(0)
        }));
        assert_eq!(events(), before);
    });

    operator.lab.corrupt(1).unwrap();
    let report = operator.on_node(1, health_binary(), "-o json").stdout;
    for phrase in [
        "failed (exit status 2)",
        "journalctl --unit etcd",
        "etcd-replace node n2",
    ] {
        assert!(report.contains(phrase), "{phrase:?} is missing in {report}");
    }
    let advice = operator.advice();
    uncertain_units_are_refused(&operator, 1, &advice);
    operator.shell(1, "cd /etc/etcd/pki; mv member-key.pem away");
    operator.replace(
        &advice,
        REFUSED,
        &["would-fail", "member-key.pem\" does not exist"],
    );
    operator.shell(
        1,
        "cd /etc/etcd/pki; mv away member-key.pem; systemctl restart etcd || true",
    );
    let advice = operator.advice();
    operator.assert_repairs(1, || operator.replace(&advice, 0, &[]));
    let owners = operator.shell(
        1,
        "cd /var/lib/etcd/default; stat -c %U . member member.before-*/snap/db",
    );
    assert_eq!(owners, "etcd\netcd\netcd\n");

    operator.lab.corrupt(2).unwrap();
    operator.assert_repairs(2, || operator.replace_with_power_cut(2, "set-aside"));
}

fn uncertain_units_are_refused(operator: &Operator, node: usize, advice: &str) {
    let members = operator.lab.member_list(0).unwrap();
    for (lines, named) in [
        ("RootDirectory=/srv", "RootDirectory="),
        (
            "ExecStartPre=/opt/restore",
            "ExecStartPre= runs /opt/restore",
        ),
        (
            "ExecStart=\nExecStart=/opt/wrapper",
            "ExecStart= runs /opt/wrapper",
        ),
        (
            "Environment=ETCD_FORCE_NEW_CLUSTER=true",
            "force-new-cluster is set",
        ),
    ] {
        set_override(operator, node, lines);
        let before = operator.configuration(node);
        operator.replace(advice, REFUSED, &["unit-not-understood", named]);
        assert_eq!(operator.configuration(node), before);
    }
    assert_eq!(operator.lab.member_list(0).unwrap(), members);
    set_override(operator, node, "ExecStartPre=/bin/true");
}

fn set_override(operator: &Operator, node: usize, lines: &str) {
    let directory = "/etc/systemd/system/etcd.service.d";
    operator.shell(node, &format!("mkdir -p {directory}; echo '[Service]\n{lines}' >{directory}/override.conf; systemctl daemon-reload"));
}

#[test]
fn etcdadm_rpm_and_config_file_members_are_replaced() {
    let operator = Operator::new("custom-units", [Etcdadm, Rpm, ConfigFile]);

    // A rollback restarts the old member, and a unit that requires etcd never stops.
    operator.shell(
        0,
        "systemd-run --unit api --property Requires=etcd.service sleep infinity",
    );
    let (configuration, members) = (
        operator.configuration(0),
        operator.lab.member_list(1).unwrap(),
    );
    let dependent = operator.shell(0, "systemctl show -p InvocationID,ActiveState api");
    set_override(&operator, 0, "ExecStopPost=/bin/sleep infinity");
    let replacement =
        Leash::spawn(&mut operator.command(REPLACE, "node n1 --ssh n1 --even-if-healthy --yes"));
    operator.shell(
        0,
        "until systemctl show -p SubState etcd | grep stop-post; do sleep 0.2; done",
    );
    drop(replacement);
    operator.shell(
        0,
        "kill $(systemctl show --value -p ControlPID etcd)
         rm /etc/systemd/system/etcd.service.d/override.conf; systemctl daemon-reload",
    );
    operator.assert_start_is_blocked(0);
    operator.replace("rollback --yes", 0, &[]);
    operator.lab.wait_healthy().unwrap();
    assert_eq!(
        (
            operator.configuration(0),
            operator.lab.member_list(1).unwrap()
        ),
        (configuration, members)
    );
    assert_eq!(
        operator.shell(0, "systemctl show -p InvocationID,ActiveState api"),
        dependent
    );

    // No member could join within this start timeout.
    operator.lab.corrupt(0).unwrap();
    operator.assert_repairs(0, || {
        let advice = operator.advice();
        set_override(&operator, 0, "TimeoutStartSec=1ms");
        operator.replace(&advice, 0, &[]);
        operator.shell(
            0,
            "cd /etc/systemd/system; rm etcd.service.d/override.conf; rmdir etcd.service.d",
        );
    });

    for node in [1, 2] {
        operator.lab.corrupt(node).unwrap();
        operator.assert_repairs(node, || operator.replace(&operator.advice(), 0, &[]));
    }
    operator.shell(2, "test -d /var/lib/etcd/wal.before-*");

    // On the node itself, after someone deleted the data directory.
    operator.shell(1, "systemctl stop etcd; rm -r /var/lib/etcd/default.etcd");
    operator.assert_repairs(1, || {
        let done = operator.on_node(1, REPLACE, "node n2 --yes");
        assert!(done.success, "{}{}", done.stdout, done.stderr);
    });
}
