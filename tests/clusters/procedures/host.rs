// SPDX-License-Identifier: Apache-2.0

//! Faults of the host, which no operation on etcd cures.

use lab::{ServiceLab, Style};

use super::operator::{Operator, commands};

#[test]
fn a_wrong_owner_and_a_full_disk_are_cured() {
    let lab = ServiceLab::up("host", &[Style::Debian; 3]).unwrap();
    let operator = Operator::new("--ssh n1", &lab.directory().join("bin"));
    let while_stopped = |script: &str| {
        let script =
            format!("systemctl stop etcd; cd /var/lib/etcd; {script}; ! systemctl start etcd");
        lab.shell(2, &script).unwrap();
    };
    let run_all = |report: &str| {
        let printed = commands(report).filter(|it| !it.starts_with("kubectl etcd-health"));
        String::from_iter(printed.map(|it| operator.succeed(it)))
    };

    while_stopped("chown -R 0:0 .; chmod 700 .");
    run_all(&operator.report("perm"));
    operator.assert_healthy(3);

    lab.mount_disk(2).unwrap();
    while_stopped(
        "cp -a . /mnt; mount --bind /mnt /var/lib/etcd; cd /var/lib/etcd; rm -f default/member/wal/*.tmp; \
         ! cat /dev/zero >'old backup.tar'",
    );
    let report = operator.report("disk-full");
    // No printed command deletes the operator's files.
    let listing = commands(&report).find(|it| it.contains(" du ") || it.contains("'du "));
    lab::assert_contains(&operator.succeed(listing.unwrap()), "old backup.tar");
    lab.shell(2, "rm '/var/lib/etcd/old backup.tar'").unwrap();
    run_all(&report);
    operator.assert_healthy(3);
    operator.assert_evidence("a_wrong_owner_and_a_full_disk_are_cured");
}
