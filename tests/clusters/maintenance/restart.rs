// SPDX-License-Identifier: Apache-2.0

//! `restart` on Docker.

use lab::{Lab, LabSpec, User};

use crate::maintenance::advice::printed;

#[test]
fn containers_are_checked_through_their_engines() {
    let lab = Lab::temporary(LabSpec::named("restart-docker").without_api()).unwrap();
    let engines = lab
        .members()
        .iter()
        .map(|it| format!("--docker-host {}", it.docker_host()));
    let mut user = User::new(Vec::from_iter(engines).join(" "), &lab.ssh().wrapper_folder);
    user.timeouts = Some(["3s", "6s"]);
    let docker = |node: usize, verb| drop(lab.node(node).docker([verb, "etcd"]).succeed());
    let healthy = "all 3 voting members are healthy";
    user.expect_replace("restart --yes", 0, &["3 of 3"]);

    docker(1, "stop");
    docker(2, "pause");
    user.expect_replace("repair --yes", 0, &["without losing data", healthy]);

    // A health check cannot see through the engine that the data is gone, but `restart` does.
    docker(2, "stop");
    let member = lab.node(2).data_dir().join("member");
    std::fs::write(member.join("snap/db"), "").unwrap();
    let refusal = user.expect_replace(
        &format!("restart {} --yes", lab.node(2).member_name()),
        3,
        &["(start-unchecked)"],
    );
    assert!(printed(&refusal, "node").is_some());
    std::fs::remove_dir_all(member).unwrap();
    user.expect_replace("repair --yes", 0, &["it has no data", "replaced", healthy]);
    lab.assert_consistent();
}
