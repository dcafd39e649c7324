// SPDX-License-Identifier: Apache-2.0

//! A check waits for an election, unless too few voters are left to hold one.

use lab::eventually;
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use serde_json::Value;

use crate::health::support::Run;

const GAVE_UP: &str = "cannot elect one";

#[test]
fn an_election_is_not_a_lost_quorum() {
    let flags = ["--heartbeat-interval=100", "--election-timeout=1000"];
    let mut etcd = EtcdProcesses::start_with(&EtcdRelease::Trixie, 3, &flags).unwrap();
    let (endpoint, [ca, cert, key]) = (etcd.endpoints().remove(0), etcd.client_files());
    let check = || {
        let run = Run::new().args(["-ojson", "--endpoints", &endpoint]);
        let run = run
            .env("ETCDCTL_CACERT", &ca)
            .env("ETCDCTL_CERT", &cert)
            .env("ETCDCTL_KEY", &key);
        run.env("ETCDCTL_COMMAND_TIMEOUT", "60s")
            .env("ETCDCTL_DIAL_TIMEOUT", "60s")
            .run()
    };
    let wait_for_no_leader = |etcd: &EtcdProcesses| {
        eventually("the loss of the leader", || {
            let status = etcd.etcdctl(0).args(["endpoint", "status", "-wjson"]).ok();
            let status = status.map_err(|error| error.to_string())?;
            status.contains("no leader").then_some(()).ok_or(status)
        });
    };

    // While one voter is paused, the election that the first member has begun cannot end.
    etcd.kill(2);
    etcd.signal(1, "STOP").unwrap();
    wait_for_no_leader(&etcd);
    let paused = etcd.endpoints().remove(1).replace("https://", "");
    let answer = std::thread::scope(|scope| {
        let answer = scope.spawn(check);
        // The check dials the others once it has seen that the first member has no leader.
        eventually("a connection to the paused voter", || {
            let list = lab::Run::new("ss").args(["-Htnp", "dst", &paused]).ok();
            let list = list.map_err(|error| error.to_string())?;
            list.contains("kubectl-etcd").then_some(()).ok_or(list)
        });
        etcd.signal(1, "CONT").unwrap();
        answer.join().unwrap()
    });
    let report: Value = answer.json();
    assert_eq!(report["verdict"], "degraded", "{report}");
    assert!(!answer.stdout.contains(GAVE_UP), "{report}");

    etcd.kill(1);
    wait_for_no_leader(&etcd);
    let answer = check();
    assert_eq!(answer.json()["verdict"], "quorum-lost", "{answer:?}");
    answer.assert_stdout(GAVE_UP);
}
