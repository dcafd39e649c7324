// SPDX-License-Identifier: Apache-2.0

//! Password authentication, with a learner, a full database and finally no quorum.

use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use lab::{PATIENCE, User, eventually, until};

use crate::maintenance::advice::printed;
use crate::maintenance::data::Data;

const REFUSED: i32 = 3;
const ROOT: &str = "--user=root:s3cret";

pub fn all(release: &EtcdRelease) {
    let flags = ["--client-cert-auth=false", "--bcrypt-cost=4"];
    let mut cluster = EtcdProcesses::start_with(release, 3, &flags).unwrap();
    let user = User::of(&cluster);
    let url = cluster.prepare_member().unwrap();
    for words in [
        &format!("member add m3 --learner --peer-urls {url}"),
        "user add root:s3cret",
        "user add app:app",
        "role add app",
        "role grant-permission app readwrite --from-key a",
        "user grant-role app app",
        "auth enable",
    ] {
        Data(&|| cluster.etcdctl(0)).etcdctl(&Vec::from_iter(words.split(' ')));
    }
    cluster
        .flags
        .push("--quota-backend-bytes=12000000".to_owned());
    cluster.join(3).unwrap();
    eventually("a healthy learner", || {
        user.run(&user.health(&format!("{ROOT} -ojson > report")));
        let report = std::fs::read(user.file("report")).unwrap();
        let report: serde_json::Value = serde_json::from_slice(&report).unwrap();
        let is_healthy = report["healthy_members"].as_array().unwrap().len() == 4;
        lab::require(is_healthy, report["findings"].to_string())
    });
    a_learner_alone_is_explained(&cluster);
    let data = Data(&|| cluster.etcdctl(0).arg(ROOT));
    data.fill(1);
    other_users_are_told_what_is_missing(&user, release);
    data.assert_repairs("/registry/", || a_full_learner_is_removed_first(&user));
    cluster.kill(1);
    let defrag = user.replace(&format!("defrag --yes {ROOT}"));
    user.expect(&defrag, REFUSED, &["m1 unknown", "(member-unhealthy)"]);
    cluster.kill(2);
    a_lost_quorum_is_diagnosed(&User::of(&cluster));
}

fn a_learner_alone_is_explained(cluster: &EtcdProcesses) {
    let mut user = User::of(cluster);
    user.access = user
        .access
        .replace(&(cluster.endpoints()[..3].join(",") + ","), "");
    user.expect_health("", 1, &["access-learner"]);
    let defrag = user.replace(&format!("defrag {ROOT} --command-timeout 3s"));
    user.expect(&defrag, REFUSED, &["Add a voting member"]);
}

fn other_users_are_told_what_is_missing(user: &User, release: &EtcdRelease) {
    for login in ["", "--user=root:wrong"] {
        user.expect_health(login, 1, &["access-user"]);
        for command in ["defrag --yes", "remove m2 --yes"] {
            let text =
                user.expect_replace(&format!("{command} {login}"), REFUSED, &["(not-permitted)"]);
            assert!(!text.contains("quorum") && !text.contains("nothing worth"));
        }
    }
    for login in ["", "--user=root:wrong", "--user=app:app"] {
        user.expect_replace(
            &format!("snapshot a.db {login}"),
            1,
            &["root role", "--user"],
        );
    }
    // etcd 3.4 shows the sizes to every user.
    let refusal = match release {
        EtcdRelease::Bookworm => "(learner-full)",
        _ => "(not-permitted)",
    };
    let text = user.expect_replace("defrag --yes --user=app:app", REFUSED, &[refusal]);
    assert!(!text.contains("nothing worth"));
}

fn a_full_learner_is_removed_first(user: &User) {
    let defrag = user.replace(&format!("defrag --yes {ROOT}"));
    user.expect(&defrag, REFUSED, &["the learner m3", "(learner-full)"]);
    let report = user.run(&user.health(&format!("{ROOT} -o wide"))).stdout;
    assert!(!report.contains("s3cret"));
    for verb in ["remove m3", "defrag"] {
        let command = printed(&report, verb).unwrap();
        user.expect(
            &format!("env ETCDCTL_PASSWORD=s3cret {command} --even-if-no-lock"),
            0,
            &[],
        );
    }
}

/// This user has no cached member list.
fn a_lost_quorum_is_diagnosed(user: &User) {
    let login = format!("{ROOT} --command-timeout 3s");
    let report = until("the loss of the quorum", PATIENCE, || {
        let text = user.run(&user.health(&format!("{login} -o wide"))).stdout;
        let is_lost = text.contains("quorum-lost") && text.contains("access-login-timeout");
        is_lost.then(|| text.clone()).ok_or(text)
    });
    assert!(printed(&report.unwrap(), "recover --dry-run").is_some());
    let snapshot = user.replace(&format!("snapshot a.db {login}"));
    user.expect(
        &snapshot,
        1,
        &["none without a quorum", "common name is root"],
    );
}
