// SPDX-License-Identifier: Apache-2.0
//! On the node itself, without the API: `--local`.

use std::path::Path;

use lab::health_binary;

use crate::kubeadm::stand::{REPLACE, Stand};

pub fn replaces_only_the_local_member(stand: &Stand) {
    let node = stand.lab.node(2);
    let run = |program: &Path, words: &[&str]| {
        let home = stand.user.home.path().display().to_string();
        node.run(["env", "-u", "KUBECONFIG", "NO_COLOR=1"])
            .unwrap()
            .arg(format!("HOME={home}"))
            .arg(program)
            .args(words)
            .arg("--local")
            .within(2 * lab::PATIENCE)
            .done()
            .unwrap()
    };
    let verdict = run(health_binary(), &[]);
    lab::assert_contains(&verdict.stdout, "multiple references");
    lab::assert_contains(&verdict.stdout, "etcd_replace repair --via local");
    let cure = format!("etcd_replace node {} --via local", stand.name(2));
    lab::assert_contains(&run(health_binary(), &["-owide"]).stdout, &cure);

    let replace = Path::new(REPLACE);
    let other = run(replace, &["node", &stand.name(1), "--yes"]);
    assert!(!other.success, "only its own member: {other:?}");
    let done = run(replace, &["node", &stand.name(2), "--yes"]);
    assert!(done.success, "{done:?}");
    lab::assert_contains(&done.stdout, "is Ready and its API server answers");
    eprintln!("{}{}", done.stderr, done.stdout);
    stand.assert_nodes_ready();
    stand.assert_whole();
    stand.assert_well();
}
