// SPDX-License-Identifier: Apache-2.0

//! Processes that were started by hand, with large values and a small disk, in namespaces of their own.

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

const RESERVE_SCRIPT: &str = r#"
etcd=$1 etcdctl=$2
ip link set lo up
mount -t tmpfs tmpfs /run
mkdir disk
mount -t tmpfs -o size=1g tmpfs disk
peers=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
for n in 1 2 3; do
    client=http://127.0.0.$n:2379 peer=http://127.0.0.$n:2380
    $etcd --name m$n --quota-backend-bytes 8000000 --initial-cluster $peers \
        --listen-client-urls $client --advertise-client-urls $client \
        --listen-peer-urls $peer --initial-advertise-peer-urls $peer 2> log$n &
done
ETCDCTL_COMMAND_TIMEOUT=30s $etcdctl get a
for round in $(seq 40); do
    head -c 500000 /dev/zero | tr '\0' x | $etcdctl put a || break
    sleep 0.1
done
$etcdctl alarm list | grep NOSPACE

free() { df -k --output=avail disk | tail -1; }
fallocate -l $(($(free) - 75000))K disk/filler
flags="--endpoints http://127.0.0.1:2379"
export XDG_STATE_HOME=$PWD/disk
for round in 1 2 3 4 5 6; do
    kubectl etcd-replace snapshot $flags || echo "snapshot: $?"
    sleep 1
done
test $(free) -ge $((1024 * 1024 / 20))
kubectl etcd-replace defrag --yes $flags --even-if-no-lock --even-if-no-room || echo "defrag: $?"
kubectl etcd-replace defrag --yes $flags --even-if-no-lock --even-if-no-room --even-if-no-snapshot
$etcdctl put b 1
test $(free) -ge $((1024 * 1024 / 20))
"#;

#[track_caller]
fn run(script: &str, phrases: &[&str]) {
    let user = User::new(String::new(), "/usr/sbin".as_ref());
    let EtcdBinaries { etcd, etcdctl, .. } = EtcdBinaries::of(&EtcdRelease::Bookworm).unwrap();
    std::fs::write(user.file("script"), script).unwrap();
    let command = format!(
        "unshare -mnpf --mount-proc bash -e script {} {}",
        etcd.display(),
        etcdctl.display()
    );
    user.expect(&command, 0, phrases);
}

pub fn the_disk_and_the_final_size_are_checked() {
    run(
        SCRIPT,
        &[
            "with a full disk: 3",
            "(no-room)",
            "with space: 3",
            "(over-quota)",
        ],
    );
}

#[test]
fn snapshots_stop_at_the_reserve_and_the_alarm_can_still_be_cleared() {
    run(
        RESERVE_SCRIPT,
        &[
            "snapshot: 1",
            "beginning with etcd-",
            "defrag: 3",
            "(snapshot-no-room)",
            "--even-if-no-snapshot",
        ],
    );
}

#[test]
fn a_wipe_is_reported_without_a_ca() {
    let script = r#"
ip link set lo up
ip address add 192.0.2.1/32 dev lo
url=http://192.0.2.1:2379
export ETCDCTL_COMMAND_TIMEOUT=30s
start() { $1 --data-dir $3 --listen-client-urls $url --advertise-client-urls $url 2> log & $2 --endpoints $url get a; }
start $1 $2 old
$2 --endpoints $url put a 1
kubectl etcd-health --endpoints $url --fail-on degraded
kill $! && wait
start $1 $2 new
kubectl etcd-health --endpoints $url || echo "wiped: $?"
"#;
    run(script, &["[cluster-started-anew]", "wiped: 4"]);
}
