// SPDX-License-Identifier: Apache-2.0

//! The guide's two commands on a node, up to a restore.

use std::fs;

use lab::{ServiceLab, Style, User, assert_contains, eventually, health_binary, require};

use super::files::{from_guide, named, shipped};
use crate::maintenance::advice::printed;
use crate::maintenance::data::{BLOBS, Data};

#[test]
fn the_timer_backs_up_and_defragments_and_recover_finds_its_backups() {
    let lab = ServiceLab::with_short_elections("timer", &[Style::Etcdadm; 3]).unwrap();
    let (node, data) = (lab.node(0), Data(&|| lab.etcdctl(0)));
    let shell = |script: &str| lab.shell(0, script).unwrap();
    let user = User::new(
        format!("--ssh ubuntu@{}", lab.node(1).address),
        &lab.directory().join("bin"),
    );
    let program = lab
        .install(0, &health_binary().with_file_name("kubectl-etcd_replace"))
        .unwrap();
    for unit in ["etcd-backup@.service", "etcd-backup@.timer"] {
        fs::write(node.host_path("/var/lib/lab").join(unit), shipped(unit)).unwrap();
    }
    // The lab's /usr is read-only, and the host sees only a node's /var/lib.
    shell(&format!(
        "mkdir -p /root/.local/bin /var/lib/backups; ln -s {program} /root/.local/bin; ln -s lib/backups /var/backups
         cd /var/lib/lab; {}; {}",
        from_guide("sudo cp"),
        from_guide("sudo systemctl")
    ));
    let directory = node.host_path("/var/lib/backups/etcd/prod");
    eventually("the timer's first run", || {
        let log = shell("journalctl -u etcd-backup@prod");
        require(log.contains("nothing worth reclaiming"), log)
    });
    let run = || {
        let log = shell("systemctl start etcd-backup@prod || true; journalctl -u etcd-backup@prod");
        assert_eq!(
            shell("systemctl show -P Result etcd-backup@prod").trim(),
            "success",
            "{log}"
        );
        log
    };
    let first = named(&directory, "-h1.db");
    assert_eq!(first.len(), 1);

    let [ca, cert, key] = ["TRUSTED_CA", "CERT", "KEY"].map(|it| format!("$ETCD_{it}_FILE"));
    shell(&format!(
        ". /etc/etcd/etcd.env; mkdir /etc/etcd-backup
         printf 'KEEP=2\\nACCESS=%s\\n' \"--endpoints {} --cacert {ca} --cert {cert} --key {key}\" > /etc/etcd-backup/prod",
        lab.node(2).client_url()
    ));
    let repair = directory.join("etcd-a1-20270101T000000Z.db");
    fs::write(&repair, "").unwrap();
    for _ in 0..3 {
        data.fragment();
        assert!(data.database_megabytes() >= 100);
        run();
        assert!(data.database_megabytes() < 20);
    }
    data.put(0);
    println!("{}", run());
    let counts = ["backup-", "defrag-"].map(|job| {
        named(&directory, job)
            .iter()
            .filter(|it| it.extension().unwrap() == "db")
            .count()
    });
    assert_eq!(counts, [2, 2]);
    assert!(first.iter().all(|it| !it.exists()) && repair.exists());
    let metrics = shell("cat /var/lib/prometheus/node-exporter/etcd-backup-prod.prom");
    assert_contains(&metrics, "etcd_backup_revision{name=\"etcd-backup-prod\"} ");
    let preflight = user.run(&user.health("preflight n2")).stdout;
    assert_contains(&preflight, "/var/backups/etcd/prod/backup-");

    data.assert_repairs(BLOBS, || {
        for index in 0..3 {
            lab.shell(index, "systemctl stop etcd; rm -r /var/lib/etcd/member")
                .unwrap();
        }
        let text =
            user.expect_replace("recover --yes", 3, &["The best is /var/backups/etcd/prod/"]);
        user.expect(&printed(&text, "recover").unwrap(), 0, &["3 members"]);
    });
    println!("{}", run());
}
