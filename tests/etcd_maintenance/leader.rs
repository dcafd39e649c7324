// SPDX-License-Identifier: Apache-2.0

//! `move-leader` on etcd processes.

use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use serde_json::Value;

use crate::data::Data;
use crate::user::{User, printed};

#[test]
fn the_leadership_moves_only_to_a_healthy_voter() {
    let mut cluster = EtcdProcesses::start(&EtcdRelease::default(), 3).unwrap();
    let user = User::of(&cluster);
    let id = |cluster: &EtcdProcesses, index: usize, field: &str| {
        let text = Data(&|| cluster.etcdctl(index)).etcdctl(&["endpoint", "status", "-wjson"]);
        let status = serde_json::from_str::<Value>(&text).unwrap()[0]["Status"].take();
        format!("{:x}", status.pointer(field).unwrap().as_u64().unwrap())
    };
    let ids = [0, 1, 2].map(|index| id(&cluster, index, "/header/member_id"));
    let move_to = |name: &str| user.replace(&format!("move-leader {name} --yes"));

    user.expect(&move_to("nobody"), 2, &["nobody"]);
    user.expect(&move_to(""), 0, &["MEAN FSYNC", " ms"]);
    user.expect(&move_to(&ids[0]), 0, &[]);
    user.expect(&move_to(&ids[0]), 0, &["already leads"]);
    cluster.kill(1);
    let refusal = user.expect(&move_to(&ids[1]), 3, &["(no-successor)"]);
    assert_eq!(id(&cluster, 0, "/leader"), ids[0]);
    user.expect(
        &printed(&refusal, "move-leader").unwrap(),
        0,
        &["moved the leadership"],
    );
    assert_eq!(id(&cluster, 0, "/leader"), ids[2]);
}
