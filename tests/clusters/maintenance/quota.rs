// SPDX-License-Identifier: Apache-2.0

//! `defrag --quota` on systemd and Docker, with refusals, kills and rollbacks.

use std::fs;
use std::time::Duration;

use lab::Style::{ConfigFile, Debian, Kubeasz};
use lab::{Lab, LabSpec, PATIENCE, ServiceLab, User, Writers};
use serde_json::Value;

use crate::maintenance::advice::printed;
use crate::maintenance::data::{Data, QUOTA};

const REFUSED: i32 = 3;
pub const RESUME: &str = "kubectl etcd-replace resume";
const ROLLBACK: &str = "kubectl etcd-replace rollback --yes";

/// Kills `command` during its restarts, as soon as `has_changed` holds.
pub fn kill_when(user: &User, command: &str, has_changed: impl Fn() -> bool) {
    let mut run = user.run_until(command, "raise-quota");
    while !has_changed() {
        assert_eq!(run.child.try_wait().unwrap(), None, "it ended too early");
        std::thread::sleep(Duration::from_millis(20));
    }
    run.kill();
}

/// The quota is a flag on the first node, is in a config file on the second, and is not set on the third.
pub fn systemd() {
    let lab = ServiceLab::up("quota", &[Kubeasz, ConfigFile, Debian]).unwrap();
    let shell = |node, script: &str| lab.shell(node, script).unwrap();
    let paths = [
        "/etc/systemd/system/etcd.service",
        "/etc/kv store/etcd.yaml",
        "/etc/systemd/system/etcd.service.d/kubectl-etcd-quota.conf",
    ];
    let [unit, config, _] = paths;
    shell(
        0,
        &format!(
            "sed -i 's/--name=n1/& --quota-backend-bytes {QUOTA}/' {unit}; systemctl daemon-reload; systemctl restart etcd"
        ),
    );
    shell(
        1,
        &format!(
            "echo 'quota-backend-bytes: {QUOTA}' >> '{config}'; chown etcd '{config}'; chmod 600 '{config}'; systemctl restart kv-store"
        ),
    );
    let files = || {
        [0, 1, 2].map(|node| {
            fs::read_to_string(lab.node(node).host_path(paths[node])).unwrap_or_default()
        })
    };
    let (before, new) = (files(), "2200000000");
    let changed = || files().iter().filter(|text| text.contains(new)).count();
    let user = User::new(
        format!("--ssh ubuntu@{}", lab.node(0).address),
        &lab.directory().join("bin"),
    );
    let data = Data(&|| lab.etcdctl(0));
    data.fill(100);

    let raise_to = |size: &str| user.replace(&format!("defrag --yes --quota {size}"));
    let raise = raise_to("2200MB --even-if-no-memory");
    user.expect(&raise_to("big"), 2, &["such as 4GiB"]);
    user.expect(
        &raise_to("64MiB"),
        REFUSED,
        &["(quota-too-small)", "n3 already has"],
    );
    user.expect(
        &raise_to("900000GiB"),
        REFUSED,
        &["(no-room)", "(no-memory)"],
    );
    for (setting, phrase) in [
        ("KEY_FILE=/etc/etcd/missing.pem", "do not restart it"),
        ("KEY_FILE=/etc/etcd/missing.pem", "(cannot-start)"),
        ("FORCE_NEW_CLUSTER=true", "remove all other members"),
        (
            "DATA_DIR=/var/lib/etcd/other",
            "n3 cannot be restarted safely",
        ),
        ("QUOTA_BACKEND_BYTES=9000000", "the quota in its settings"),
    ] {
        shell(2, &format!("echo ETCD_{setting} >> /etc/default/etcd"));
        user.expect(&raise, REFUSED, &["(cannot-raise-quota)", phrase]);
        shell(2, "sed -i '$d' /etc/default/etcd");
    }
    let forced = "[Service]\\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\\n";
    shell(
        2,
        &format!("mkdir {unit}.d; printf '{forced}' > {unit}.d/forced.conf"),
    );
    user.expect(&raise, REFUSED, &["not restart it"]);
    shell(2, &format!("rm -r {unit}.d"));
    assert_eq!((user.count("event"), &files()), (0, &before));

    kill_when(&user, &raise, || changed() == 3);
    user.expect(ROLLBACK, 0, &["previous quota", "still active"]);
    assert_eq!(files(), before);

    data.assert_repairs("/registry/", || {
        // No check can predict that etcd fails to start with this limit.
        let limit = format!("{unit}.d/limit.conf");
        let text = "[Service]\\nLimitNOFILE=8\\n";
        shell(
            2,
            &format!("mkdir -p {unit}.d; printf '{text}' > {limit}; systemctl daemon-reload"),
        );
        user.expect(&raise, 1, &["To resume it", "To roll it back"]);
        assert!(data.has_alarm());
        user.expect_replace("defrag --yes", REFUSED, &["an unfinished run"]);
        user.expect(&raise_to("3GiB"), REFUSED, &["an unfinished run"]);
        shell(2, &format!("rm {limit}; systemctl daemon-reload"));
        let is_back = || {
            lab.shell(2, "systemctl show -p ActiveState etcd | grep =activ")
                .is_ok()
        };
        kill_when(&user, RESUME, is_back);
        user.expect(RESUME, 0, &["raised the quota", "To make it permanent"]);
    });
    assert_eq!(
        files()[..2],
        before.map(|text| text.replace(QUOTA, new))[..2]
    );
    user.expect(&raise, 0, &["already has a quota"]);

    let raise = raise_to("2300MB --even-if-no-memory");
    shell(2, "systemctl set-environment ETCD_FORCE_NEW_CLUSTER=true");
    user.expect(&raise, REFUSED, &["own environment"]);
    shell(2, "systemctl unset-environment ETCD_FORCE_NEW_CLUSTER");

    // A run during which a voter disappears must not report success.
    let list = data.etcdctl(&["member", "list"]);
    let third = list.lines().find(|line| line.contains(", n3,")).unwrap();
    let run = user.run_until(&format!("{raise} 2> errors"), "raise-quota");
    run.signal("STOP");
    data.etcdctl(&["member", "remove", third.split(',').next().unwrap()]);
    run.signal("CONT");
    assert_eq!(run.end().code, Some(1));
    user.expect("cat errors", 0, &["left the cluster during the run: n3"]);
}

fn containers(name: &str, members: usize) -> (Lab, User) {
    let lab = Lab::temporary(LabSpec::named(name).members(members).without_api()).unwrap();
    for node in 0..members {
        lab.run_etcd_with(node, &[("quota-backend-bytes", QUOTA)])
            .unwrap();
        lab.wait_healthy(PATIENCE).unwrap();
    }
    let access = base::shell::join(lab.docker_flags().iter().map(String::as_str));
    let user = User::new(access, &lab.ssh().wrapper_folder);
    (lab, user)
}

/// A field of each member's container, which is empty while there is none.
fn inspect(lab: &Lab, format: &str) -> Vec<String> {
    let nodes = lab.members().iter();
    nodes
        .map(|node| {
            node.docker(["container", "inspect", "-f", format, "etcd"])
                .ok()
                .unwrap_or_default()
        })
        .collect()
}

pub fn docker() {
    let (lab, user) = containers("quota-docker", 3);
    let data = Data(&|| lab.etcdctl_at(0));
    let state = || {
        inspect(
            &lab,
            "{{.Id}} {{.HostConfig.RestartPolicy.Name}} {{.State.Running}}",
        )
    };
    let before = state();
    let changed = || state().iter().filter(|it| !before.contains(it)).count();
    data.fill(100);
    let raise = user.replace("defrag --yes --quota 64MiB");
    kill_when(&user, &raise, || changed() == 2);
    user.expect(ROLLBACK, 0, &["previous quota"]);
    assert_eq!(state(), before);

    data.assert_repairs("/registry/", || {
        kill_when(&user, &raise, || changed() == 1);
        let report = user.expect(RESUME, 0, &["raised the quota", "hold the same data"]);
        let list = [
            "ps",
            "-a",
            "--filter=name=etcd-before-",
            "--format={{.Names}}",
        ];
        let kept = || lab.node(0).docker(list).succeed();
        let cleanup = printed(&report, "cleanup etcd-n1").unwrap();
        user.expect(
            &cleanup.replace("--yes", &format!("--confirm {}", kept().trim())),
            0,
            &[],
        );
        assert_eq!(kept().trim(), "");
    });

    // Without an alarm, no acknowledged write may be lost.
    let urls = Vec::from_iter(lab.members().iter().map(|node| node.client_url()));
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let writers = Writers::start(&urls, &tls, 3, Duration::from_millis(100)).unwrap();
    user.expect_replace("defrag --yes --quota 128MiB", 0, &["raised the quota"]);
    assert_eq!(writers.stop().missing((data.0)()).unwrap(), [""; 0]);
    assert!(state().iter().all(|it| it.contains("always true")));
    assert!(
        inspect(&lab, "{{.Args}}")
            .iter()
            .all(|it| it.contains("=134217728"))
    );
    user.expect_replace("move-leader --yes", 0, &[]);

    // The data can diverge while a run is interrupted, so `resume` must compare it again.
    user.run_until(&user.replace("defrag --yes --quota 256MiB"), "snapshot")
        .kill();
    lab.inject("diverged-data", 2);
    let before = state();
    user.expect(RESUME, REFUSED, &["(hash-unequal)"]);
    assert_eq!(state(), before);
}

/// The run is resumed while no member responds. Then the settings move to a file that is mounted by itself.
pub fn single_container() {
    let (lab, user) = containers("quota-single", 1);
    let (node, data) = (lab.node(0), Data(&|| lab.etcdctl_at(0)));
    data.fill(100);
    data.assert_repairs("/registry/", || {
        let state = || {
            inspect(
                &lab,
                "{{.HostConfig.RestartPolicy.Name}} {{.State.Running}}",
            )
        };
        kill_when(&user, &user.replace("defrag --yes --quota 64MiB"), || {
            !state()[0].contains("always true")
        });
        node.docker(["stop", "etcd"]).try_it();
        user.expect(RESUME, 0, &["raised the quota"]);
    });

    let arguments: Vec<String> = serde_json::from_str(&inspect(&lab, "{{json .Args}}")[0]).unwrap();
    let mut settings = serde_json::json!({});
    for (flag, text) in arguments
        .iter()
        .filter_map(|it| it.strip_prefix("--")?.split_once('='))
    {
        let value: Value = text.parse().unwrap_or_else(|_| text.into());
        match flag.strip_prefix("peer-") {
            Some(flag) => settings["peer-transport-security"][flag] = value,
            None if flag.ends_with("-file") => settings["client-transport-security"][flag] = value,
            None => settings[flag] = value,
        }
    }
    let file = node.host_path("/etc/etcd.yaml");
    fs::write(&file, format!("{settings:#}")).unwrap();
    let binds = inspect(&lab, "{{range .HostConfig.Binds}}-v {{.}} {{end}}").remove(0);
    let run = format!(
        "run -d --name etcd --network host {binds} -v /etc/etcd.yaml:/etcd.yaml:ro {} /usr/local/bin/etcd --config-file=/etcd.yaml",
        lab.image()
    );
    node.docker(["rm", "-f", "etcd"]).succeed();
    node.docker(run.split_whitespace()).succeed();
    lab.wait_healthy(PATIENCE).unwrap();
    user.expect_replace(
        "defrag --yes --quota 128MiB",
        0,
        &["raised the quota", "/etc/etcd.yaml"],
    );
    assert!(fs::read_to_string(file).unwrap().contains("134217728"));
}
