// SPDX-License-Identifier: Apache-2.0

//! A machine is gone, and a new one at another address takes its place.

use std::time::Duration;

use lab::Style::{Debian, Etcdadm, Kubeasz, Rpm};
use lab::{Output, PATIENCE, Run, Writers, until};

use crate::services::operator::{Operator, REPLACE};

const GONE: usize = 1;
const NEW: usize = 3;

#[test]
fn the_successor_of_a_lost_machine_joins_at_another_address() {
    let operator = Operator::new("successor", [Rpm, Debian, Kubeasz, Etcdadm]);
    let lab = &operator.lab;
    let (urls, pause) = ([lab.node(0).client_url()], Duration::from_millis(100));
    let writers = Writers::start(&urls, &lab.client_files(), 2, pause).unwrap();

    // Every node of this lab starts as a member, so the new machine is made by shrinking the cluster.
    let shrink = "remove n4 --ssh n4 --yes";
    operator.shell(NEW, "mkdir /run/cluster-api");
    operator.replace(shrink, 3, &["managed by Cluster API"]);
    operator.shell(NEW, "rmdir /run/cluster-api");
    operator.replace(shrink, 0, &["3 voting members"]);
    lab.power_cycle(NEW).unwrap();
    operator.assert_start_is_blocked(NEW);
    operator.shell(
        NEW,
        "rm -r /var/lib/etcd/member.before-* /etc/systemd/system/etcd.service.d; systemctl daemon-reload",
    );

    let unplug = ["link", "set", &lab.node(GONE).cable, "down"];
    Run::new("ip").args(unplug).succeed();
    let removal = until("the advice to remove the member", PATIENCE, || {
        let report = operator.health();
        let command = lab::advised(&report, "remove").pop();
        command.ok_or_else(|| format!("{:#}", report["findings"]))
    });
    let output = Output::of(operator.command(REPLACE, &removal.unwrap()).arg("--yes"));
    println!("{}{}", output.stderr, output.stdout);
    output.assert_exit(0, &[]);
    let mut lines = output.stdout.lines();
    let join = lines.find_map(|line| line.split_once(" node NEW_NAME"));
    let address = lab.node(NEW).address.to_string();
    let access = join.unwrap().1.replace("NEW_ADDRESS", &address);
    operator.replace(&format!("node n4 --yes {access}"), 0, &[]);

    let written = writers.stop();
    println!("{} writes acknowledged", written.acknowledged.len());
    let members = lab.member_list(NEW).unwrap().into_iter();
    let mut names: Vec<_> = members.map(|it| (it.name, it.is_learner)).collect();
    names.sort();
    assert_eq!(names, ["n1", "n3", "n4"].map(|it| (it.to_owned(), false)));
    for node in [0, 2, NEW] {
        assert_eq!(written.missing(lab.etcdctl(node)).unwrap(), [""; 0]);
    }
    operator.assert_healthy();
}
