// SPDX-License-Identifier: Apache-2.0
//! Kills the runs of the previous release after each step, and resumes them with this build.
//!
//! `ETCD_RELEASE` names another commit. `tests/stored_formats.rs` has the journals of the older ones.

use incidents::Incident;
use incidents::script::Cluster;
use incidents::site::Site as _;
use lab::Scenarios;

use super::containers::Containers;
use super::platform::Platform;
use super::site::Real;
use super::systemd::Systemd;

const PREVIOUS: &str = "3f27a2e";

/// The lines that make an operation necessary, and its arguments.
type Operation = (&'static str, &'static str);

const CORRUPT: &str = "kill n2\nzero-pages n2\nstart n2";
const REPLACE: Operation = (CORRUPT, "node n2");
const RECOVER: Operation = ("kill n2 n3\nzero-pages n2 n3\nstart n2 n3", "recover");
const REMOVE: Operation = (CORRUPT, "remove n2");
const STOP: Operation = (CORRUPT, "stop n2");
const DEFRAG: Operation = ("fill", "defrag");
const QUOTA: Operation = ("", "defrag --quota 3GiB");
const RESTART: Operation = ("", "restart");
const PROMOTE: Operation = ("stop n2\nremove n2\nwipe n2\nadd-learner n2", "node n2");
const MOVE_LEADER: Operation = (
    "$ kubectl etcd-replace move-leader n1 --yes",
    "move-leader n2",
);
const UNDELETE: Operation = (
    "$ kubectl --kubeconfig kubeconfig create configmap lost\n$ kubectl --kubeconfig kubeconfig delete configmap lost",
    "undelete configmap/lost --kubeconfig kubeconfig",
);

/// A recovery's `add` and `recreate` belong to a join.
#[test]
fn sample_on_systemd() {
    let start = |cluster| Systemd::start("released", cluster);
    check(
        start,
        &[
            (
                REPLACE,
                "observe lock snapshot save stop remove set-aside add recreate wait verify",
            ),
            (
                RECOVER,
                "lock stop choose replay restore swap start add recreate join unlock",
            ),
            (
                REMOVE,
                "observe lock snapshot save stop remove set-aside verify",
            ),
            (
                DEFRAG,
                "observe lock snapshot compact defragment disarm verify",
            ),
            (QUOTA, "raise-quota"),
            (MOVE_LEADER, "observe lock move-leader"),
            (PROMOTE, "observe lock promote verify"),
            (RESTART, "restart wait verify"),
            (STOP, "stop"),
        ],
    );
}

/// The other platforms repeat only the steps that depend on the member manager.
#[test]
fn sample_on_docker() {
    check(
        Containers::docker,
        &[
            (REPLACE, "save stop set-aside recreate"),
            (RECOVER, "stop swap start recreate"),
            (REMOVE, "stop set-aside"),
            (QUOTA, "raise-quota"),
            (RESTART, "restart"),
            (STOP, "stop"),
        ],
    );
}

#[test]
fn sample_on_kubeadm() {
    let cases = [
        (REPLACE, "stop recreate"),
        (RECOVER, "start"),
        (UNDELETE, "create verify"),
    ];
    check(Containers::kubeadm, &cases);
}

fn check<P: Platform>(start: impl Fn(Cluster) -> P, table: &[(Operation, &str)]) {
    let commit = std::env::var("ETCD_RELEASE").unwrap_or(PREVIOUS.to_owned());
    let cluster = "cluster 3"
        .parse::<incidents::script::Script>()
        .unwrap()
        .cluster;
    let mut cases = Vec::new();
    for (operation, steps) in table {
        cases.extend(steps.split(' ').map(|step| (*operation, step)));
    }
    let name = |((_, arguments), step): &(Operation, &str)| format!("{arguments} after {step}");
    let mut scenarios = Scenarios::default();
    for case in lab::sample(cases, name) {
        let plugin = lab::setup::released_plugin(&commit).unwrap();
        scenarios.run(&name(&case), || {
            let incident = Real::incident(start(cluster), cluster);
            kill_and_resume(incident, &plugin.display().to_string(), case.0, case.1);
        });
    }
    scenarios.end();
}

fn kill_and_resume<P: Platform>(
    mut incident: Incident<Real<P>>,
    plugin: &str,
    operation: Operation,
    step: &str,
) {
    let ((before, arguments), access) = (operation, incident.site.access());
    let after = match operation {
        REMOVE => "$ kubectl etcd-replace node n2 --yes",
        UNDELETE => {
            "$ kubectl --kubeconfig kubeconfig get configmap lost -o name\nshows configmap/lost"
        }
        _ => "",
    };
    let script = format!(
        "put 10\n{before}\nuntil after-{step} $ {plugin} {arguments} --yes {access}\ninterrupt\n\
         $ kubectl etcd-replace resume\nexits 0\n$ kubectl etcd-replace resume\nexits 2\n{after}\nfollow"
    );
    incident.play(&script).unwrap();
}
