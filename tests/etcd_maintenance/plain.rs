// SPDX-License-Identifier: Apache-2.0

//! A process that was started by hand, with large values and a small disk, in namespaces of its own.

use lab::User;
use lab::setup::{EtcdBinaries, EtcdRelease};

const SCRIPT: &str = r#"
etcd=$1 etcdctl=$2
ip link set lo up
mount -t tmpfs tmpfs /run
mkdir disk
mount -t tmpfs -o size=300m tmpfs disk
$etcd --name m1 --data-dir disk/data --quota-backend-bytes 4000000 2> log &
$etcdctl get a
for key in a b c a b c a b c; do
    head -c 700000 /dev/zero | tr '\0' x | $etcdctl put $key || break
    sleep 0.2
done
fallocate -l $(($(df -k --output=avail disk | tail -1) - 20000))K disk/filler
kubectl etcd-replace defrag --yes --local || echo "with a full disk: $?"
rm disk/filler
kubectl etcd-replace defrag --yes --local || echo "with space: $?"
# The pages can split differently this time. If the command succeeds, writes must keep working.
if kubectl etcd-replace defrag --yes --local; then
    for key in x y z; do sleep 0.2; $etcdctl put $key 1; done
fi
"#;

pub fn the_disk_and_the_final_size_are_checked() {
    let user = User::new(String::new(), "/usr/sbin".as_ref());
    let EtcdBinaries { etcd, etcdctl, .. } = EtcdBinaries::of(&EtcdRelease::Bookworm).unwrap();
    std::fs::write(user.file("script"), SCRIPT).unwrap();
    let command = format!(
        "unshare -mnpf --mount-proc bash -e script {} {}",
        etcd.display(),
        etcdctl.display()
    );
    user.expect(
        &command,
        0,
        &[
            "with a full disk: 3",
            "(no-room)",
            "with space: 3",
            "(over-quota)",
        ],
    );
}
