// SPDX-License-Identifier: Apache-2.0

//! Custom resources fill the quota of a kubeadm cluster, and the user runs only printed commands.

use std::fs;
use std::time::Duration;

use lab::{Lab, PATIENCE, User, eventually};

use crate::maintenance::advice::printed;
use crate::maintenance::data::Data;
use crate::maintenance::filling::{NAMESPACE, QUOTA_BYTES, RESOURCE, create_scans};
use crate::maintenance::quota::{RESUME, kill_when};

pub fn follow_printed_commands(lab: &Lab) {
    let data = Data(&|| lab.etcdctl_at(0));
    // With the earlier history in it, a plain defragmentation would clear the alarm.
    let read: serde_json::Value = data
        .etcdctl(&["put", "mark", "1", "-wjson"])
        .parse()
        .unwrap();
    data.etcdctl(&[
        "compact",
        "--physical",
        &read["header"]["revision"].to_string(),
    ]);
    let creators = [(); 4].map(|()| create_scans(lab, Duration::ZERO));
    lab::within("the alarm", 5 * PATIENCE, || {
        data.has_alarm().then_some(()).ok_or_else(String::new)
    });
    drop(creators);

    let config = format!("--kubeconfig {}", lab.kubeconfig().display());
    let user = User::new(config.clone(), &lab.ssh().wrapper_folder);
    let report = eventually("the advice", || {
        let text = user.run(&user.health("")).stdout;
        text.contains("defrag --quota 128MiB")
            .then(|| text.clone())
            .ok_or(text)
    });
    user.expect_replace("defrag --yes", 3, &["(no-snapshot)"]);
    let anyway = "defrag --yes --even-if-no-snapshot --even-if-no-lock";
    let refusal = user.expect_replace(anyway, 3, &["(over-quota)", "scan-operator"]);
    let raise = printed(&refusal, "defrag --quota").unwrap();
    assert_eq!(printed(&report, "defrag").unwrap(), raise);

    let manifests = || {
        [0, 1, 2].map(|node| {
            fs::read_to_string(
                lab.node(node)
                    .host_path("/etc/kubernetes/manifests/etcd.yaml"),
            )
            .unwrap()
        })
    };
    let before = manifests();
    kill_when(&user, &raise, || manifests() != before);
    let result = user.expect(RESUME, 0, &["etcd accepts writes", "kubeadm-config"]);
    assert!(!result.contains("heartbeat"), "{result}");
    let [old, new] = [QUOTA_BYTES, 2 * QUOTA_BYTES].map(|bytes| bytes.to_string());
    assert_eq!(manifests(), before.map(|text| text.replace(&old, &new)));

    // Nothing shows that the scans are unused, so the user has to decide.
    for text in [&report, &refusal, &result] {
        assert!(
            lab::printed_commands(text).all(|it| !it.contains(" delete ")),
            "{text}"
        );
    }
    let top = lab::printed_commands(&result).find(|it| it.contains(" top"));
    user.expect(top.unwrap(), 3, &[RESOURCE]);
    let delete = format!("kubectl {config} delete {RESOURCE} -n {NAMESPACE} --all --wait=false");
    user.expect(&format!("{delete} > deleted"), 0, &[]);
    user.expect(
        &format!("kubectl {config} get {RESOURCE} -n {NAMESPACE}"),
        0,
        &["No resources found"],
    );
    user.expect(
        &format!("kubectl {config} create configmap afterwards"),
        0,
        &["created"],
    );
    let follower = &lab.node((lab.leader().unwrap() + 1) % 3).name;
    user.expect_replace(
        &format!("move-leader {follower} --yes"),
        0,
        &["moved the leadership"],
    );
}
