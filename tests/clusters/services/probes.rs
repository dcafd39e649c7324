// SPDX-License-Identifier: Apache-2.0

//! Checks and refused operations must leave no evidence of their own.

use lab::{Output, Style, assert_lacks, health_binary};

use crate::services::operator::{Operator, REPLACE};

#[test]
fn probes_do_not_change_the_next_report() {
    let operator = Operator::new("probes", [Style::Etcdadm; 3]);
    let problems = || {
        Vec::from_iter(
            lab::items(&operator.health()["findings"])
                .filter(|it| lab::is_problem(it))
                .map(|it| it["id"].clone()),
        )
    };
    // This certificate has the peers' CA, and an address from which the connection does not come.
    let files = operator
        .lab
        .client_files()
        .map(|it| it.display().to_string().replace("/client", "/n1"));
    let endpoints = format!(
        "--endpoints {} --cacert {} --cert {} --key {}",
        operator.lab.node(1).client_url(),
        files[0],
        files[1],
        files[2]
    );
    for change in ["true", "systemctl stop etcd"] {
        operator.shell(0, change);
        let before = problems();
        for _ in 0..10 {
            for access in ["--ssh n1", &endpoints] {
                Output::of(&mut operator.command(health_binary(), access));
            }
            operator.on_node(1, health_binary(), "-o json");
        }
        for access in ["--ssh n1", &endpoints] {
            let refused = Output::of(
                &mut operator.command(REPLACE, &format!("node n2 --dry-run -o json {access}")),
            );
            assert_eq!(refused.code, Some(3));
            assert!(refused.json()["refusals"][0]["id"].is_string());
        }
        assert_eq!(problems(), before);
        for node in 0..3 {
            assert_lacks(
                &operator.shell(node, "journalctl -q -u etcd | grep -v 'use of closed'"),
                "rejected connection",
            );
        }
    }
}
