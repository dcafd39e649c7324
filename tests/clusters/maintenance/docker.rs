// SPDX-License-Identifier: Apache-2.0

//! Fragmentation without an alarm, on etcd 3.4 in Docker.

use std::time::Duration;

use lab::{Lab, LabSpec, User, Writers};
use serde_json::Value;

use crate::maintenance::advice::advised_defrag;
use crate::maintenance::data::Data;

pub fn fragmented() {
    let lab = Lab::temporary(LabSpec::named("fragmented").without_api()).unwrap();
    let access = base::shell::join(lab.docker_flags().iter().map(String::as_str));
    let user = User::new(access, &lab.ssh().wrapper_folder);
    let data = Data(&|| lab.etcdctl_on([lab.node(0)]));
    assert!((0..110).all(|_| data.put(0)));
    let read: Value = serde_json::from_str(&data.etcdctl(&["get", "x", "-wjson"])).unwrap();
    let revision = read["header"]["revision"].to_string();
    data.etcdctl(&["compact", "--physical", &revision]);
    // etcd updates the size in use at its next commit.
    lab.put("after", "the compaction").unwrap();

    let advice = advised_defrag(&user, "db-fragmented");
    let urls: Vec<_> = lab.members().iter().map(|node| node.client_url()).collect();
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let writers = Writers::start(&urls, &tls, 3, Duration::from_millis(50)).unwrap();
    data.assert_repairs("/registry/", || {
        user.expect(&advice, 0, &["3 members", "all members hold the same data"]);
    });
    assert_eq!(writers.stop().missing((data.0)()).unwrap(), [""; 0]);
    assert_eq!(user.count(r#""step":"compact""#), 0);
    user.expect(&advice, 0, &["nothing worth reclaiming"]);
}
