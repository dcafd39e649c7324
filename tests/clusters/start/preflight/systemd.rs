// SPDX-License-Identifier: Apache-2.0

//! Services, on nodes whose first process is systemd.

use std::time::Duration;

use lab::{ServiceLab, Style, Writers, assert_contains, items};

use super::{
    Change, LOG_RECORD, PAGE, Platform, STRAY_FILES, UNCHANGED, assert_not_stopped, fault, harmless,
};
use crate::start::site::{Cluster, Site};

const REJECTED_QUOTA: Change = fault(
    "quota",
    "settings-rejected",
    "edit $settings '$a ETCD_QUOTA_BACKEND_BYTES=8GB'",
    "restore $settings",
);
const DISABLED: Change = fault(
    "disabled",
    "not-enabled",
    "systemctl disable etcd",
    "systemctl enable etcd",
);

const CHANGES: &[Change] = &[
    UNCHANGED,
    LOG_RECORD,
    PAGE,
    fault("log-deleted", "latent-damage", "rm $data/wal/*.wal", ""),
    REJECTED_QUOTA,
    fault(
        "timeouts",
        "settings-rejected",
        "edit $settings 's/^ETCD_ELECTION_TIMEOUT=.*/ETCD_ELECTION_TIMEOUT=300/'",
        "restore $settings",
    ),
    fault(
        "unknown-flag",
        "settings-rejected",
        "edit $unit 's/^ExecStart=.*/& --enable-v3/'; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "flag-and-variable",
        "settings-rejected",
        "edit $unit 's/^ExecStart=.*/& --name n2/'; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "binary-deleted",
        "program-missing",
        "hide /var/lib/bin/etcd",
        "restore /var/lib/bin/etcd",
    ),
    fault(
        "settings-deleted",
        "unit-file-missing",
        "hide $settings",
        "restore $settings",
    ),
    fault(
        "data-dir",
        "data-directory-changed",
        "use_new_directory",
        "restore $settings; rm -r /var/lib/etcd-new",
    ),
    DISABLED,
    fault(
        "condition",
        "unit-blocked",
        r"edit $unit '1i [Unit]\nConditionPathExists=/etc/etcd/enabled'; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "user",
        "data-unwritable",
        "edit $unit '/^ExecStart=/i User=etcd'; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "user-deleted",
        "unit-invalid",
        "edit $unit '/^ExecStart=/i User=gone'; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "key-deleted",
        "settings-rejected",
        "hide /etc/etcd/pki/member-key.pem",
        "restore /etc/etcd/pki/member-key.pem",
    ),
    fault(
        "other-ca",
        "certificate-unusable",
        "hide /etc/etcd/pki/ca.pem; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -keyout /run/key -out /etc/etcd/pki/ca.pem",
        "restore /etc/etcd/pki/ca.pem",
    ),
    fault(
        "address",
        "address-unavailable",
        r"edit $settings '/LISTEN_PEER/s,//.*:,//192.0.2.1:,'",
        "restore $settings",
    ),
    fault(
        "peer-port",
        "address-unavailable",
        "edit $settings '/LISTEN_PEER/s/2380/2390/'",
        "restore $settings",
    ),
    fault(
        "mounted-by-hand",
        "data-not-persistent",
        "mount_disk_by_hand ''",
        "halt_member; remove_disk",
    ),
    // systemd cannot mount anything on these nodes, so a bind mount stands in for the disk that was mounted by hand.
    fault(
        "skipped-stale-uuid",
        "data-not-persistent",
        "mount_disk_by_hand 'UUID=0b5c1f6e-0000-4000-8000-000000000001 /var/lib/etcd ext4 defaults,nofail 0 2'",
        "halt_member; remove_disk",
    ),
    fault(
        "skipped-noauto",
        "data-not-persistent",
        r#"mount_disk_by_hand "$disk /var/lib/etcd none bind,noauto,x-systemd.mount-timeout=5""#,
        "halt_member; remove_disk",
    ),
    fault(
        "skipped-mount-unit",
        "data-not-persistent",
        r"printf '[Mount]\nWhat=%s\nWhere=/var/lib/etcd\nOptions=bind\n[Install]\nWantedBy=multi-user.target\n' $disk >/etc/systemd/system/var-lib-etcd.mount
        mount_disk_by_hand ''; systemctl daemon-reload",
        "halt_member; rm /etc/systemd/system/var-lib-etcd.mount; remove_disk",
    ),
    harmless(
        "upheld-by-a-target",
        r"d=/etc/systemd/system/multi-user.target.d; mkdir $d; printf '[Unit]\nUpholds=etcd.service\n' >$d/etcd.conf; systemctl disable etcd",
        "rm -r /etc/systemd/system/multi-user.target.d; systemctl enable etcd",
    ),
    fault(
        "data-in-memory",
        "data-not-persistent",
        "halt_member; unmounted_disk; : >/etc/fstab; mount -t tmpfs tmpfs /var/lib/etcd; cp -a $disk/member /var/lib/etcd; rm -r $disk; systemctl start etcd",
        "",
    ),
    fault(
        "runtime-drop-in",
        "boot-differs",
        r"d=/run/systemd/system/etcd.service.d; mkdir -p $d; printf '[Service]\nEnvironmentFile=%s\n' $settings >$d/10-cloud.conf
        edit $unit /^EnvironmentFile/d; systemctl daemon-reload",
        "restore $unit",
    ),
    fault(
        "log-file",
        "settings-rejected",
        "edit $settings '$a ETCD_LOG_OUTPUTS=/var/log/missing/etcd.log'",
        "restore $settings",
    ),
    fault(
        "proxy",
        "settings-rejected",
        "mkdir /var/lib/etcd/proxy",
        "rmdir /var/lib/etcd/proxy",
    ),
    fault(
        "peer-name",
        "certificate-unusable",
        "edit $settings '$a ETCD_PEER_CERT_ALLOWED_CN=nobody'",
        "restore $settings",
    ),
    fault(
        "own-ca",
        "certificate-unusable",
        r#"cd /etc/etcd; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=new -keyout new-ca.key -out new-ca.pem
        openssl req -x509 -CA new-ca.pem -CAkey new-ca.key -key pki/member-key.pem -subj /CN=n2 -out new.pem \
            -addext "subjectAltName=IP:$(getent hosts n2 | cut -d' ' -f1)" -addext basicConstraints=CA:FALSE
        edit $settings '/PEER_TRUSTED/s,=.*,=/etc/etcd/new-ca.pem,; /PEER_CERT_FILE/s,=.*,=/etc/etcd/new.pem,'"#,
        "restore $settings",
    ),
    harmless(
        "good-log-file",
        "edit $settings '$a ETCD_LOG_OUTPUTS=stderr,/var/log/etcd.log'",
        "restore $settings",
    ),
    STRAY_FILES,
    harmless(
        "binary-replaced",
        "cp /var/lib/bin/etcd /var/lib/bin/new; mv /var/lib/bin/new /var/lib/bin/etcd",
        "",
    ),
    harmless(
        "valid-settings",
        "edit $settings '$a ETCD_QUOTA_BACKEND_BYTES=8589934592\\nETCD_NO_SUCH_SETTING=1'",
        "restore $settings",
    ),
    harmless(
        "old-peers",
        "edit $settings 's,^ETCD_INITIAL_CLUSTER=.*,&\\,gone=https://192.0.2.1:2380,'",
        "restore $settings",
    ),
    harmless(
        "linked-data-dir",
        "ln -s etcd /var/lib/etcd-new; use_new_directory",
        "restore $settings; systemctl restart etcd; rm /var/lib/etcd-new",
    ),
    harmless(
        "optional-parts",
        r"edit $unit '/^ExecStart=/i EnvironmentFile=-/missing\nExecStartPre=-/missing'; systemctl daemon-reload; echo '/dev/gone /gone ext4 nofail' >/etc/fstab",
        "restore $unit; rm /etc/fstab; systemctl daemon-reload",
    ),
];

const PLATFORM: Platform = Platform {
    start,
    on_boot: "",
    patience: Duration::from_secs(12),
};

/// The binary lies where a test can delete it.
fn start(name: &str) -> Site {
    let site = crate::start::systemd::site(name, 3);
    site.shell("install -Dt /var/lib/bin /usr/bin/etcd; edit $unit s,/usr/bin/,/var/lib/bin/,; systemctl daemon-reload; systemctl restart etcd");
    site
}

#[test]
fn every_prediction_comes_true() {
    PLATFORM.run("ahead-s", CHANGES);
}

#[test]
fn a_fault_is_predicted_and_no_operation_runs_into_it() {
    let site = PLATFORM.seeded("ahead-operations");
    let (operator, ids) = (&site.operators[0], site.cluster.member_ids());
    operator.health("preflight").assert_exit(0, &[]);

    assert_not_stopped(&site, REJECTED_QUOTA.plant, &["(cannot-start)", "8GB"]);
    operator
        .replace("node n2 --yes --even-if-healthy")
        .assert_exit(3, &["(cannot-start)"]);
    site.shell(REJECTED_QUOTA.undo);

    site.shell(DISABLED.plant);
    assert_contains(&operator.health("").stdout, "[not-enabled]");
    let forecast = operator.health("preflight n2").expect(4, &[]);
    operator
        .run(lab::printed_commands(&forecast).next().unwrap())
        .good();

    assert_not_stopped(&site, LOG_RECORD.plant, &["(start-unsafe)", "node n2"]);
    let forecast = operator.health("preflight").expect(4, &[]);
    let command = lab::printed_commands(&forecast).next().unwrap();
    operator.run(&format!("{command} --yes")).good();
    assert_ne!(site.cluster.member_ids(), ids);
    operator.health("preflight").assert_exit(0, &[]);

    site.shell("edit $unit '/^ExecStart=/i LimitAS=4G'; systemctl daemon-reload");
    assert_contains(&operator.health("preflight n2").expect(1, &[]), "LimitAS=");
    site.shell("restore $unit; systemctl daemon-reload");

    let address = site.faulty().address;
    site.shell(&format!("ip addr change $(ip -o addr | awk '/ {address}\\// {{print $4, \"dev\", $2}}') valid_lft 9000 preferred_lft 9000"));
    assert_contains(
        &operator.health("preflight n2").expect(1, &[]),
        "DHCP lease",
    );

    site.shell("systemctl stop etcd");
    let forecast = operator.preflight("n1");
    assert_eq!(forecast.code, Some(4));
    assert_eq!(
        forecast.json()["nodes"][0]["members"][0]["outcome"],
        "would-start"
    );
}

/// systemd cannot mount anything on these nodes, so no boot follows.
#[test]
fn a_disk_that_a_boot_mounts_raises_no_alarm() {
    let site = crate::start::systemd::site("ahead-disk", 3);
    site.shell("mount_disk_by_hand ''; cd /etc/systemd/system; mkdir etcd.service.d");
    for script in [
        "echo $disk /var/lib/etcd/ none bind,nofail >/etc/fstab",
        r": >/etc/fstab; printf '[Mount]\nWhat=%s\nWhere=/var/lib/etcd\nOptions=bind\n[Install]\nWantedBy=multi-user.target\n' $disk >var-lib-etcd.mount
        systemctl enable var-lib-etcd.mount",
        r"systemctl disable var-lib-etcd.mount; printf '[Unit]\nRequiresMountsFor=/var/lib/etcd\n' >etcd.service.d/disk.conf",
    ] {
        site.shell(&format!(
            "cd /etc/systemd/system; {script}; systemctl daemon-reload"
        ));
        site.operators[0].health("preflight n2").assert_exit(0, &[]);
    }
}

#[test]
fn a_check_that_cannot_run_is_unknown() {
    let site = crate::start::systemd::site("ahead-unknown", 3);
    let operator = &site.operators[0];
    operator.health("preflight n2").assert_exit(0, &[]);
    site.shell(
        "printf '#!/bin/sh\\necho denied >&2; exit 1' >/var/lib/failing; chmod +x /var/lib/failing",
    );
    for program in ["dmesg", "realpath"] {
        site.shell(&format!("mount --bind /var/lib/failing /usr/bin/{program}"));
        assert_contains(&operator.health("preflight n2").expect(1, &[]), "denied");
        site.shell(&format!("umount /usr/bin/{program}"));
    }
}

#[test]
fn an_interrupted_trial_leaves_nothing_behind() {
    let site = crate::start::systemd::site("ahead-interrupt", 3);
    let user = lab::User::new("--ssh n1".to_owned(), &site.faulty().lab.join("bin"));
    let has_trial = || {
        lab::paths_in(format!(
            "/proc/{}/root/var/tmp",
            site.faulty().init_pid().unwrap()
        ))
        .any(|it| it.join("data").exists())
    };
    let mut command = user.shell(&format!("exec {}", user.health("preflight n2")));
    let running = lab::Running::start(&mut command).until("a trial", has_trial);
    running.signal("INT");
    running.end();
    lab::eventually("the clean-up", || {
        lab::require(!has_trial(), "it is still there")
    });
}

#[test]
fn k3s_and_rke2_pass_until_a_file_changes() {
    for (name, style) in [("ahead-k3s", Style::K3s), ("ahead-rke2", Style::Rke2)] {
        let lab = ServiceLab::up(name, &[style; 3]).unwrap();
        let site = Site::new(Cluster::Services(Box::new(lab)), "");
        let operator = &site.operators[0];
        operator.health("preflight n2").assert_exit(0, &[]);
        site.shell("sleep 1; cd /etc/rancher/*; mkdir config.yaml.d");
        let forecast = operator.preflight("n2").json();
        let unchecked = items(&forecast["nodes"][0]["members"][0]["unchecked"]);
        assert_eq!(
            Vec::from_iter(unchecked.map(|it| &it["part"])),
            ["settings"]
        );
        site.shell(&format!("data={}/member; damage_log", style.data_dir()));
        assert_contains(
            &operator.health("preflight n2").expect(4, &[]),
            "[latent-damage]",
        );
    }
}

#[test]
fn a_busy_healthy_cluster_raises_no_alarm() {
    let lab = ServiceLab::up("ahead-busy", &[Style::Etcdadm; 3]).unwrap();
    for node in 0..3 {
        lab.shell(node, r"printf 'ETCD_SNAPSHOT_COUNT=100\nETCD_MAX_WALS=1\nETCD_MAX_SNAPSHOTS=1\n' >>/etc/etcd/etcd.env; systemctl restart etcd").unwrap();
    }
    let user =
        lab::User::new("--ssh n1".to_owned(), &lab.directory().join("bin")).timeouts("5s", "10s");
    let urls = Vec::from_iter(lab.nodes().iter().map(lab::Node::client_url));
    let writers = Writers::start(&urls, &lab.client_files(), 3, Duration::from_millis(10)).unwrap();
    std::thread::scope(|scope| {
        let checks = scope.spawn(|| {
            for _ in 0..50 {
                user.expect_health("preflight", 0, &[]);
            }
        });
        let mut compactions = 0;
        while !checks.is_finished() {
            lab.fill(0..8).unwrap();
            let status = lab.etcdctl(0).call(["endpoint", "status", "-w", "json"]);
            let status: serde_json::Value = serde_json::from_str(&status).unwrap();
            lab.etcdctl(0).call([
                "compact",
                &status[0]["Status"]["header"]["revision"].to_string(),
            ]);
            compactions += 1;
            std::thread::sleep(Duration::from_secs(1));
        }
        let logs = lab
            .shell(1, "ls /var/lib/etcd/member/wal | grep wal$ | tail -n 1")
            .unwrap();
        let rotations = u32::from_str_radix(&logs[..16], 16).unwrap();
        println!(
            "{compactions} compactions, {rotations} rotations, {} writes",
            writers.acknowledged()
        );
        assert!(rotations > 1);
    });
}
