// SPDX-License-Identifier: Apache-2.0

//! Services.

use lab::{ServiceLab, Style};

use crate::start::row::{NOT_MOUNTED, ROW, Row};
use crate::start::run::run;
use crate::start::site::{Cluster, Site};

const UNIT: &str = "/etc/systemd/system/etcd.service";
const SETTINGS: &str = "/etc/etcd/etcd.env";

const PRELUDE: &str = "
unit=/etc/systemd/system/etcd.service
settings=/etc/etcd/etcd.env
halt_member() { systemctl stop etcd; systemctl reset-failed; }
start_member() { systemctl daemon-reload; systemctl start --no-block etcd || true; }
use_new_directory() { edit $settings 's,^ETCD_DATA_DIR=.*,&-new,'; }
";

const ROWS: &[Row] = &[
    Row {
        name: "program-missing",
        finding: "program-missing",
        inject: "edit $unit 's,/usr/bin/etcd,/opt/bin/etcd,'",
        place: Some((UNIT, "/opt/bin/etcd")),
        undo: "restore $unit",
        ..ROW
    },
    Row {
        name: "prestart",
        finding: "unit-prestart",
        inject: "edit $unit '/^ExecStart=/i ExecStartPre=/usr/bin/false'",
        place: Some((UNIT, "/usr/bin/false")),
        undo: "restore $unit",
        ..ROW
    },
    Row {
        name: "environment-file",
        finding: "unit-file-missing",
        inject: "hide $settings",
        place: Some((UNIT, SETTINGS)),
        undo: "restore $settings",
        ..ROW
    },
    Row {
        name: "condition",
        finding: "unit-blocked",
        inject: r"edit $unit '1i [Unit]\nConditionPathExists=/etc/etcd/enabled'",
        place: Some((UNIT, "/etc/etcd/enabled")),
        undo: "restore $unit",
        ..ROW
    },
    Row {
        name: "exec-condition",
        finding: "unit-blocked",
        inject: "edit $unit '/^ExecStart=/i ExecCondition=/bin/false'",
        place: Some((UNIT, "/bin/false")),
        undo: "restore $unit",
        ..ROW
    },
    Row {
        name: "bad-setting",
        finding: "unit-invalid",
        inject: "edit $unit '/^ExecStart=/p'",
        names: &[UNIT, "ExecStart"],
        undo: "restore $unit",
        ..ROW
    },
    Row {
        name: "data-dir",
        finding: "data-elsewhere",
        inject: "use_new_directory",
        place: Some((SETTINGS, "/var/lib/etcd-new")),
        undo: "restore $settings",
        clean: "rm -rf /var/lib/etcd-new",
        ..ROW
    },
    Row {
        name: "conflict",
        finding: "unit-blocked",
        inject: r"printf '[Unit]\nDefaultDependencies=no\nConflicts=etcd.service\n[Service]\nExecStart=/usr/bin/sleep 900\n' >${unit%/*}/legacy.service
            systemctl daemon-reload; systemctl start legacy; exit",
        names: &["legacy.service"],
        undo: "systemctl stop legacy",
        ..ROW
    },
    NOT_MOUNTED,
];

pub fn site(name: &str, members: usize) -> Site {
    let lab = ServiceLab::up(name, &vec![Style::Etcdadm; members]).unwrap();
    Site::new(Cluster::Services(Box::new(lab)), PRELUDE)
}

#[test]
fn three_members() {
    run("start-s3", ROWS, |name| site(name, 3));
}

#[test]
fn one_member() {
    run("start-s1", ROWS, |name| site(name, 1));
}

#[test]
fn a_running_member_that_would_not_come_back_is_left_alone() {
    let site = site("start-running", 3);
    let operator = &site.operators[0];
    let ids = site.cluster.member_ids();
    for (script, cause) in [
        (
            "edit $unit '/^ExecStart=/i WorkingDirectory=/missing'",
            "\"/missing\" does not exist",
        ),
        (
            "restore $unit; ln -s /var/lib/etcd /var/link; echo 'tmpfs /var/link tmpfs' >/etc/fstab",
            "nothing is mounted at \"/var/link\"",
        ),
        (
            "echo 'tmpfs /var/lib/etcd tmpfs' >/etc/fstab; cp -a /var/lib/etcd /var/disk; mount --bind \
             /var/disk /var/lib/etcd",
            "mounted while etcd was running",
        ),
    ] {
        site.shell(&format!("{script}; systemctl daemon-reload"));
        for command in ["restart n2 --yes", "node n2 --yes --even-if-healthy"] {
            operator
                .replace(command)
                .assert_exit(3, &["(cannot-start)", cause]);
        }
    }
    let report = operator.report().unwrap();
    assert_eq!(report["findings"][0]["id"], "data-hidden");
    assert_eq!(report["quorum"]["healthy_voters"], 3);
    assert_eq!(site.cluster.member_ids(), ids);
}

#[test]
fn a_working_directory_that_systemd_creates_may_be_missing() {
    let site = site("start-state", 3);
    site.shell(r"edit $unit '/^ExecStart=/i RuntimeDirectory=etcd-work\nWorkingDirectory=/run/etcd-work'; systemctl daemon-reload");
    site.operators[0]
        .replace("restart n2 --yes")
        .assert_exit(0, &[]);
    site.shell("test -d /run/etcd-work");
}

#[test]
fn a_stopped_member_is_compared_before_it_starts() {
    let site = site("start-compared", 3);
    let operator = &site.operators[0];
    site.etcdctl(&["put", "a", "b"]);
    site.shell("halt_member");
    let report = operator.report().unwrap();
    let member = lab::items(&report["members"]).find(|member| member["label"] == "n2");
    let start = member.unwrap()["start"].to_string();
    lab::assert_contains(&start, "data-not-compared");
    operator.replace("repair --yes").good();
    lab::assert_contains(&site.etcdctl(&["get", "a"]), "b");
}

#[test]
fn a_new_history_beside_a_renamed_directory_is_reported() {
    let site = site("start-renamed", 1);
    let operator = &site.operators[0];
    for key in 0..20 {
        site.etcdctl(&["put", &key.to_string(), "old"]);
    }
    site.shell("halt_member; mv $data $data.bak; systemctl start etcd");
    let report = operator.health("-o wide").stdout;
    lab::assert_contains(&report, "data-elsewhere");
    lab::assert_contains(&report, "/var/lib/etcd/member.bak");

    site.shell("mkdir /var/lib/old /var/lib/log; mv $data.bak/wal/* /var/lib/log; rmdir $data.bak/wal; mv $data.bak /var/lib/old/member");
    let report = operator.health("-o wide").stdout;
    lab::assert_contains(&report, "data-elsewhere");
    lab::assert_contains(&report, "/var/lib/log");

    site.shell("rm -r /var/lib/log");
    lab::assert_contains(&operator.health("-o wide").stdout, "/var/lib/old/member");

    site.shell("mv /var/lib/old/member /var/lib/old/member.outdated");
    lab::assert_lacks(&operator.health("-o wide").stdout, "/var/lib/old");
}
