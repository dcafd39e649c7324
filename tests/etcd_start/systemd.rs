// SPDX-License-Identifier: Apache-2.0

//! Services.

use lab::{ServiceLab, Style};

use crate::row::{NOT_MOUNTED, ROW, Row};
use crate::run::run;
use crate::site::{Cluster, Site};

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
    NOT_MOUNTED,
];

fn site(name: &str, members: usize) -> Site {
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
