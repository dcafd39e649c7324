// SPDX-License-Identifier: Apache-2.0

//! The real kernel reports errors of a loop device, whose backing file has run out of space.

use lab::assert_contains;

/// The metadata lies in the allocated part and there is no journal, so the file system stays writable.
const FAILING_DISK: &str = "
mkdir /run/small /run/disk; mount -t tmpfs -o size=450m tmpfs /run/small
fallocate -l 400M /run/small/image; truncate -s 1G /run/small/image
mkfs.ext4 -q -O ^has_journal -E nodiscard /run/small/image; mount -o loop /run/small/image /run/disk
docker stop etcd; cp -a /var/lib/etcd/. /run/disk; mount --bind /run/disk /var/lib/etcd; docker start etcd";
const FAIL: &str = "dd if=/dev/zero of=/run/disk/filler bs=1M count=700 oflag=direct || true; rm /run/disk/filler; fstrim /run/disk";

#[test]
fn a_member_is_not_rebuilt_on_a_failing_disk_without_consent() {
    let site = crate::start::docker::site("start-disk");
    let operator = &site.operators[0];
    site.shell(FAILING_DISK);
    site.etcdctl(&["put", "a", "b"]);
    lab::assert_lacks(&operator.health("preflight n2").stdout, "[disk-failing]");
    site.shell(FAIL);
    assert_contains(&operator.health("preflight n2").stdout, "[disk-failing]");

    site.shell("docker stop etcd; dd if=/dev/zero of=$data/snap/db bs=4096 count=2 conv=notrunc; docker start etcd");
    let report = lab::within("the crash", std::time::Duration::from_secs(20), || {
        let text = operator.health("").stdout;
        lab::require(
            text.contains("[db-open]") && text.contains("[disk-failing]"),
            &text,
        )
        .map(|()| text)
    });
    assert_contains(&report, "probably why the data broke");
    operator.replace("repair --yes").assert_exit(3, &[]);
    operator
        .replace("node n2 --yes")
        .assert_exit(3, &["(would-fail)", "dev loop", "--even-if-would-fail"]);
    operator
        .replace("node n2 --yes --even-if-would-fail")
        .assert_exit(0, &[]);
}
