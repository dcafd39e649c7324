// SPDX-License-Identifier: Apache-2.0

//! One test for each set-up.

use lab::Sandboxes;

use super::columns::{Cure, Row};
use crate::maintenance::setups::CORRUPT;

const fn row(script: &'static str) -> Row {
    Row {
        script,
        data_dir: "/var/lib/etcd",
        etcdctl: &[],
        sandboxes: Sandboxes::Ignored,
        cure: Cure::Automatic,
    }
}

#[test]
fn an_environment_file() {
    row("plain").cross("env");
}

#[test]
fn flags_in_exec_start() {
    let script = r#"flags=$(sed -E 's/^ETCD_([^=]*)/--\L\1/; y/_/-/' $env | xargs)
        unit "ExecStart=/usr/bin/etcd $flags""#;
    row(script).cross("flags");
}

#[test]
fn a_configuration_file() {
    let script = r#"sed -i -E '/_FILE=/d; s/^ETCD_([^=]*)=/\L\1: /; y/_/-/' $env
        for side in client peer; do
            echo "$side-transport-security:"
            printf '  %s-file: /etc/etcd/pki/%s.pem\n' trusted-ca ca cert member key member-key
        done >>$env
        unit "ExecStart=/usr/bin/etcd --config-file $env""#;
    row(script).cross("yaml");
}

#[test]
fn a_data_directory_that_is_a_link() {
    row("mv /var/lib/etcd /var/lib/disk; ln -s /var/lib/disk /var/lib/etcd; plain").cross("link");
}

#[test]
fn the_default_data_directory() {
    let row = Row {
        data_dir: "/var/lib/etcd/$(hostname).etcd",
        ..row("sed -i /DATA_DIR/d $env; plain WorkingDirectory=/var/lib/etcd")
    };
    row.cross("default");
}

#[test]
fn a_user_with_a_protected_system() {
    let row = Row {
        sandboxes: Sandboxes::Applied,
        ..row("plain User=etcd ProtectSystem=strict ReadWritePaths=/var/lib/etcd")
    };
    row.cross("strict");
}

#[test]
fn automatic_peer_certificates() {
    row("sed -i /^ETCD_PEER_/d $env; echo ETCD_PEER_AUTO_TLS=true >>$env; plain").cross("auto-tls");
}

#[test]
fn host_names_in_peer_urls() {
    let script = r#"sed -i -E "/INITIAL_CLUSTER=/s#(n[0-9])=https://[0-9.]+#\1=https://\1#g
        /ADVERTISE_PEER/s#//[0-9.]+#//$(hostname)#" $env; plain"#;
    row(script).cross("hosts");
}

#[test]
fn a_log_file() {
    row("echo ETCD_LOG_OUTPUTS=/var/log/etcd.log >>$env; plain").cross("log-file");
}

#[test]
fn a_log_on_its_own_disk() {
    // A node's /var/log and /var/lib are separate mounts. `preflight` expects the boot to mount the log's.
    let script = "echo /var/log /var/log none bind 0 0 >>/etc/fstab
        mkdir /var/log/wal; echo ETCD_WAL_DIR=/var/log/wal/etcd >>$env; plain";
    row(script).cross("wal-dir");
}

#[test]
fn users_that_log_in_with_certificates() {
    let row = Row {
        etcdctl: &[
            "role add root",
            "user add root --no-password",
            "user add etcd --no-password",
            "user add client --no-password",
            "user grant-role root root",
            "user grant-role etcd root",
            "user grant-role client root",
            "auth enable",
        ],
        ..row("echo ETCD_CLIENT_CERT_AUTH=true >>$env; plain")
    };
    row.cross("logins");
}

#[test]
fn a_wrapper_script() {
    row(r#"wrapper 'set -a' ". $env" 'exec etcd'"#).cross("wrapper");
}

#[test]
fn a_wrapper_script_that_cannot_be_interpreted() {
    let script = r#"sed -i /^ETCD_NAME/d $env
        wrapper "export \$(xargs <$env)" 'exec setpriv --reuid=etcd --regid=etcd --clear-groups etcd --name "$(hostname)"'"#;
    let row = Row {
        cure: Cure::Printed,
        ..row(script)
    };
    let site = row.cross("opaque");
    // The wrapper, which changes to another user, still starts each member.
    for node in 0..3 {
        site.lab.shell(node, "systemctl restart etcd").unwrap();
    }
    site.assert_whole();
}

#[test]
fn a_dynamic_user() {
    // systemd would prefer a static user with the unit's name.
    let script =
        "sed -i /^etcd:/d /etc/passwd /etc/group; rm -r /var/lib/etcd; chmod -R a+rX /etc/etcd
        plain DynamicUser=yes StateDirectory=etcd";
    let row = Row {
        sandboxes: Sandboxes::Applied,
        ..row(script)
    };
    let mut site = row.cross("dynamic");

    let database = "/var/lib/private/etcd/member/snap/db";
    let owner = || {
        site.lab
            .shell(1, &format!("stat -c %u {database}"))
            .unwrap()
    };
    let before = owner();
    site.lab.shell(1, &format!("chown 0 {database}")).unwrap();
    let report = site.user.run(&site.user.health("preflight n2"));
    lab::assert_contains(&report.stdout, "cannot write");
    assert_ne!(report.code, Some(0));

    // Another user takes the id, so the new member gets a different one.
    let id = before.trim();
    let damage = format!("echo other:x:{id}:{id}::/:/bin/false >>/etc/passwd; {CORRUPT}");
    site.repair_after(&[1], &damage);
    let after = site.lab.shell(1, &format!("stat -c %u {database}"));
    assert_ne!(after.unwrap(), before);

    site.repair_after(&[2], "rm -r /var/lib/private/etcd");
}
