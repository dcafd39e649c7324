// SPDX-License-Identifier: Apache-2.0

//! A full database on members that systemd runs, reached over ssh.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use lab::Style::{Debian, Etcdadm, Kubespray};
use lab::{ServiceLab, User};

use crate::maintenance::advice::{advised_defrag, printed};
use crate::maintenance::data::{Data, QUOTA};

const REFUSED: i32 = 3;
const VERIFIED: &str = "etcd accepts writes, and all members hold the same data";

pub fn full_database() {
    let lab = ServiceLab::up("maintenance", &[Kubespray, Debian, Etcdadm]).unwrap();
    let shell = |node, script: &str| lab.shell(node, script).unwrap();
    lab.mount_disk(0).unwrap();
    shell(
        0,
        "systemctl stop etcd; cp -a /var/lib/etcd/. /mnt; mount --bind /mnt /var/lib/etcd",
    );
    set_quota(&lab, QUOTA);
    lab.wait_healthy().unwrap();
    let access = format!("--ssh ubuntu@{}", lab.node(0).address);
    let user = User::new(access, &lab.directory().join("bin"));
    let data = Data(&|| lab.etcdctl(0));

    user.expect_replace("defrag --yes", 0, &["nothing worth reclaiming"]);
    assert_eq!(user.count("event"), 0);
    a_snapshot_is_private_and_sound(&user);

    data.fill(1);
    let advice = advised_defrag(&user, "alarm-nospace");
    space_is_checked_before_each_use(&lab, &user, &advice);
    data.assert_repairs("/registry/", || {
        drop(user.expect(&advice, 0, &[VERIFIED, "cause:"]))
    });

    // The alarm counts free pages too, so filling alone can leave the live data below the quota.
    // These writes can grow the file to over twice their size, so they need a larger quota.
    set_quota(&lab, "67108864");
    assert!((0..7).all(|name| data.put(name)));
    set_quota(&lab, "6291456");
    data.fill(1);
    let before = data.keys("/registry/");
    let phrases = ["(over-quota)", "blobs"];
    let text = user.expect(&advice, REFUSED, &phrases);
    let raise = printed(&text, "defrag --quota").unwrap();
    assert!(data.has_alarm() && before == data.keys("/registry/"));

    data.assert_repairs("/registry/", || {
        a_dying_member_stops_the_run(&lab, &user, &advice);
        assert!(data.has_alarm());
        shell(2, "systemctl start etcd");
        assert!(advised_defrag(&user, "alarm-nospace").contains("--quota"));
        user.expect(&raise, 0, &[VERIFIED, "quota.conf", "blobs"]);
    });

    for node in [1, 2] {
        shell(node, "systemctl stop etcd");
    }
    user.expect_replace("snapshot alone.db", 0, &["n1 had no quorum"]);
}

fn space_is_checked_before_each_use(lab: &ServiceLab, user: &User, defrag: &str) {
    let leave = |kib: u32| {
        let free = "$(df -k --output=avail /mnt | tail -1)";
        let script = format!("rm -f /mnt/filler; fallocate -l $(({free} - {kib}))K /mnt/filler");
        lab.shell(0, &script).unwrap();
    };
    leave(60_000);
    user.expect(defrag, REFUSED, &["(no-room)", "the disk of n1"]);
    // This is enough for the snapshot or for the copy, but not for both.
    leave(145_000);
    let beside = format!(
        "{defrag} --snapshot-dir /proc/{}/root/mnt/snapshots",
        lab.node(0).init_pid().unwrap()
    );
    user.expect(&beside, REFUSED, &["(no-room)", "may be on the disk of n1"]);
    assert_eq!(user.count("event"), 0);

    let run = user.run_until(&format!("{defrag} 2> errors"), "compact");
    run.signal("STOP");
    leave(60_000);
    run.signal("CONT");
    assert_eq!(run.end().code, Some(REFUSED));
    let text = user.expect(
        "cat errors",
        0,
        &["(no-room)", "compact: done, and not undone"],
    );
    assert!(!text.contains("defragment n1:") && !text.contains("nothing was changed"));
    lab.shell(0, "rm /mnt/filler").unwrap();
}

fn set_quota(lab: &ServiceLab, bytes: &str) {
    let script = format!(
        "cd /etc/systemd/system; mkdir -p etcd.service.d
         printf '[Service]\\nEnvironment=ETCD_QUOTA_BACKEND_BYTES={bytes}\\n' > etcd.service.d/quota.conf
         systemctl daemon-reload; systemctl restart etcd"
    );
    for node in 0..3 {
        lab.shell(node, &script).unwrap();
    }
}

fn a_snapshot_is_private_and_sound(user: &User) {
    let save = user.replace("snapshot 'back up.db'");
    user.expect(&save, 0, &["at revision", "A full backup also needs"]);
    let mode = fs::metadata(user.file("back up.db"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    user.expect(&save, 2, &["already exists"]);
    user.expect("gzip -c 'back up.db' > packed", 0, &[]);
    user.expect("kubectl etcd-health db packed", 0, &["packed: sound"]);
}

fn a_dying_member_stops_the_run(lab: &ServiceLab, user: &User, command: &str) {
    let mark = r#""event":"done","step":"defragment""#;
    let before = user.count(mark);
    let child = user.run_until(command, "defragment");
    child.signal("STOP");
    let done = user.count(mark) - before;
    lab.shell(2, "systemctl kill --signal=KILL etcd; systemctl stop etcd")
        .unwrap();
    child.signal("CONT");
    // It fails if the dead member was being defragmented, and otherwise refuses the next one.
    assert!(matches!(child.end().code, Some(1 | REFUSED)));
    assert!(user.count(mark) - before <= done + 1);
}
