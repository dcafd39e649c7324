// SPDX-License-Identifier: Apache-2.0

//! Concurrent runs, long pauses and elections, on etcd processes.

use std::thread;
use std::time::Duration;

use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease::Sid;
use lab::{User, eventually};

use crate::maintenance::data::{Data, QUOTA};

const REFUSED: i32 = 3;
/// This is longer than the lease of the lock.
const LONG: Duration = Duration::from_secs(40);

fn full_cluster(election_ms: u32) -> EtcdProcesses {
    let quota = format!("--quota-backend-bytes={QUOTA}");
    let election = format!("--election-timeout={election_ms}");
    let cluster = EtcdProcesses::start_with(&Sid, 3, &[&quota, &election]).unwrap();
    Data(&|| cluster.etcdctl(0)).fill(1);
    cluster
}

pub fn a_second_run_is_refused_during_the_alarm() {
    let cluster = full_cluster(3_000);
    let user = User::of(&cluster);
    an_error_of_the_disk_is_shown(&cluster, &user);
    user.expect_replace("defrag --yes", REFUSED, &["(no-lock)", "--even-if-no-lock"]);
    let first = user.run_until(&user.replace("defrag --yes --even-if-no-lock"), "snapshot");
    first.signal("STOP");
    let phrases = ["another process on this machine", "nothing was changed"];
    user.expect_replace("defrag m2 --yes --even-if-no-lock", REFUSED, &phrases);
    first.signal("CONT");
    first.end().good();
}

/// A missing directory stands in for a full disk. etcd sends both errors with gRPC's code `Unknown`.
fn an_error_of_the_disk_is_shown(cluster: &EtcdProcesses, user: &User) {
    let [snap, away] = ["m0/member/snap", "away"].map(|name| cluster.log(0).with_file_name(name));
    std::fs::rename(&snap, &away).unwrap();
    user.expect_replace(
        "defrag m0 --yes --even-if-no-lock",
        1,
        &["no such file or directory"],
    );
    std::fs::rename(&away, &snap).unwrap();
}

/// The leader restarts, and the others notice that after 25 to 50 seconds.
pub fn a_long_election() {
    let mut cluster = full_cluster(25_000);
    let is_leader = |index: &usize| {
        Data(&|| cluster.etcdctl(*index))
            .etcdctl(&["endpoint", "status"])
            .contains(", true,")
    };
    let leader = (0..3).find(is_leader).unwrap();
    let user = User::of(&cluster);
    let run = user.run_until(
        &user.replace("defrag --yes --even-if-no-lock --command-timeout 2s"),
        "compact",
    );
    run.signal("STOP");
    cluster.kill(leader);
    cluster.join(leader).unwrap();
    run.signal("CONT");
    run.end().good();
}

/// SIGSTOP stands in for a disk that is slow enough for the lock to expire.
pub fn a_long_pause() {
    let cluster = EtcdProcesses::start(&Sid, 1).unwrap();
    let (user, data) = (User::of(&cluster), Data(&|| cluster.etcdctl(0)));
    assert!((0..90).all(|name| data.put(name % 60)));
    data.etcdctl(&["compact", "--physical", "91", "--command-timeout=2m"]);
    eventually("reclaimable space", || {
        data.put(0);
        let plan = user.run(&user.replace("defrag m0 --dry-run"));
        lab::require(plan.code == Some(4), plan.stdout)
    });
    let mut run = user.run_until(&user.replace("defrag m0 --yes"), "defragment");
    while !std::fs::read_to_string(cluster.log(0))
        .unwrap()
        .contains("defragmenting")
    {
        assert_eq!(run.child.try_wait().unwrap(), None);
    }
    cluster.signal(0, "STOP").unwrap();
    thread::sleep(LONG);
    cluster.signal(0, "CONT").unwrap();
    run.end().good();

    eventually("a refusal while etcdctl defragments", || {
        let etcdctl = cluster.etcdctl(0).args(["defrag", "--command-timeout=1m"]);
        let other = thread::spawn(|| etcdctl.ok());
        let text = user.run(&user.replace("defrag --yes")).stderr;
        other.join().unwrap().unwrap();
        lab::require(text.contains("m0 is already being defragmented"), text)
    });
}
