// SPDX-License-Identifier: Apache-2.0

//! `repair` on clusters with two faults.

use lab::{Lab, LabSpec, PATIENCE, Scenarios, User};
use serde_json::Value;

use crate::data::{Data, QUOTA};
use crate::repair_site::Fault::{self, *};
use crate::repair_site::Site;

const ALL: &[usize] = &[0, 1, 2];

fn operations(report: &Value) -> Vec<&str> {
    let operations = report["operations"].as_array().unwrap().iter();
    operations
        .map(|it| it["operation"].as_str().unwrap())
        .collect()
}

fn cures(name: &str, faults: [Fault; 2], expected: &[&str]) {
    let site = Site::new(name, 3, &[(1, faults[0]), (2, faults[1])]);
    site.wait_for_plan(expected);
    let (code, report) = site.repair();
    assert_eq!((code, &operations(&report)[..]), (0, expected));
    site.assert_whole(ALL);
}

#[test]
fn a_corrupt_and_a_stopped_member() {
    cures("repair-two", [Stopped, Corrupt], &["restart", "node"]);
}

#[test]
fn a_member_with_the_newer_database_of_a_peer_is_replaced_and_not_started() {
    let site = Site::new("repair-exchanged", 3, &[(2, Stopped)]);
    for number in 0..5 {
        site.lab
            .etcdctl(0)
            .call(["put", "later", &number.to_string()]);
    }
    let database = site
        .lab
        .node(2)
        .host_path(site.lab.style(2).data_dir())
        .join("member/snap/db");
    let snapshot = site.user.file("snapshot.db");
    site.lab
        .etcdctl(0)
        .call(["snapshot", "save", snapshot.to_str().unwrap()]);
    std::fs::write(database, std::fs::read(snapshot).unwrap()).unwrap();
    site.wait_for_plan(&["node"]);
    assert_eq!(site.repair().0, 0);
    site.assert_whole(ALL);
}

#[test]
fn an_alarm_and_a_corrupt_member() {
    cures("repair-corrupt", [NoSpace, Corrupt], &["node", "defrag"]);
}

#[test]
fn an_alarm_and_a_wiped_member() {
    cures("repair-wiped", [NoSpace, Wiped], &["node", "defrag"]);
}

#[test]
fn an_alarm_and_a_stopped_member() {
    cures("repair-stopped", [NoSpace, Stopped], &["restart", "defrag"]);
}

#[test]
fn an_alarm_and_a_member_that_never_joined() {
    cures("repair-join", [NoSpace, NeverJoined], &["node", "defrag"]);
}

#[test]
fn an_alarm_and_a_machine_that_may_be_gone() {
    let site = Site::new("repair-gone", 3, &[(1, NoSpace), (2, Gone)]);
    let (code, report) = site.repair();
    assert_eq!((code, operations(&report).len()), (3, 0));
    assert_eq!(report["plan"]["steps"][0]["kind"], "decision");
    assert_eq!(site.lab.member_list(0).unwrap().len(), 3);
    decide(&site.user, &report);
    assert_eq!(site.repair().0, 0);
    site.assert_whole(&[0, 1]);
}

#[test]
fn an_interrupted_repair_excludes_other_runs_and_is_resumed() {
    let site = Site::new("repair-resume", 3, &[]);
    let (user, processes) = (&site.user, site.process_ids());
    assert_eq!(site.repair().1["outcome"], "unchanged");
    assert_eq!((site.process_ids(), user.count("begun")), (processes, 0));

    site.inject(1, NoSpace);
    site.inject(2, Corrupt);
    site.wait_for_plan(&["node", "defrag"]);
    user.expect(
        &user.replace("repair --dry-run"),
        4,
        &["n3: Replace", "changed nothing"],
    );
    user.expect(&user.replace("repair"), 4, &["confirm with `--yes`"]);
    assert_eq!(user.count("begun"), 0);

    // All members are healthy again, and the alarm has kept the run from taking the lock in etcd.
    site.kill_after("verify", "repair --yes");
    let other = User::new(user.access.clone(), &site.lab.directory().join("bin"));
    for arguments in ["node n2 --even-if-healthy --yes", "restart n1 --yes"] {
        other.expect(&other.replace(arguments), 3, &["(another-replace)"]);
    }
    site.wait_for_plan(&["resume", "defrag"]);
    user.expect(
        "kubectl etcd-replace resume",
        0,
        &[
            "replaced",
            "defragmented",
            "all 3 voting members are healthy",
        ],
    );
    site.assert_whole(ALL);
}

#[test]
fn damage_that_no_start_has_logged_is_found() {
    let site = Site::new("repair-damage", 3, &[(2, Stopped)]);
    site.lab
        .shell(
            2,
            "dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=8 conv=notrunc",
        )
        .unwrap();
    site.wait_for_plan(&["node"]);
    assert_eq!(site.repair().0, 0);
    site.assert_whole(ALL);
}

#[test]
fn an_operation_that_did_not_help_is_not_repeated() {
    let site = Site::new("repair-once", 3, &[(2, Stopped)]);
    // The unit now ends etcd in an orderly way, so it still looks as if it only needed a start.
    let script = "d=/etc/systemd/system/etcd.service.d; mkdir -p $d; \
        printf '[Service]\\nRestart=no\\nExecStartPost=/bin/kill $MAINPID\\n' >$d/fail.conf; systemctl daemon-reload";
    site.lab.shell(2, script).unwrap();
    site.user.expect(
        &site.user.replace("repair --yes"),
        3,
        &["`restart n3` did not help", "DEGRADED"],
    );
    assert_eq!(site.user.count(r#""event":"begun""#), 1);
}

/// Does what the first step or its refusal asks. The operator keeps the data of the healthy first member,
/// and knows that an unreachable machine is gone.
fn decide(user: &User, report: &Value) {
    let mut steps = report["plan"]["steps"].as_array().unwrap().iter();
    let step = steps.find(|step| step["commands"].is_array()).unwrap();
    let advice = report["refusals"].get(0).unwrap_or(step);
    let mut choices = advice["choices"].as_array().into_iter().flatten();
    let is_wanted = |it: &&Value| {
        ["--destroyed", "--source n1"]
            .iter()
            .any(|flag| it["commands"].to_string().contains(flag))
    };
    let commands = |it: &Value| {
        serde_json::from_value::<Vec<String>>(it["commands"].clone()).unwrap_or_default()
    };
    let mut lines = commands(choices.find(is_wanted).unwrap_or(advice));
    if lines.is_empty() {
        // The refusal names the flags to add to the refused command.
        let mut quoted = advice["remedy"].as_str().unwrap().split('`');
        let flags = quoted
            .rfind(|it| it.starts_with("--destroyed ") || *it == "--accept-data-loss")
            .unwrap();
        lines.push(format!("{} {flags}", commands(step)[0]));
    }
    for line in lines
        .iter()
        .filter(|it| !it.starts_with("kubectl etcd-health"))
    {
        if !line.starts_with("kubectl etcd-replace") {
            user.expect(line, 0, &[]);
            continue;
        }
        let line = line.replace(" --dry-run", "").replace(" --yes", "");
        let mut plan = user.run(&format!("{line} --dry-run -o json")).json();
        if plan["refusals"]
            .as_array()
            .unwrap()
            .iter()
            .any(|it| it["overridden"] == false)
        {
            plan["plan"]["steps"] = serde_json::json!([{ "commands": [line] }]);
            return decide(user, &plan);
        }
        let text = user.expect(&format!("{line} --yes"), 0, &[]);
        // A recovery from a forced member leaves out those that it had removed, and says how to join them.
        if let Some((_, rest)) = text.split_once("must not start with their old data: ")
            && text.contains("--force-new-cluster")
        {
            for name in rest.split('.').next().unwrap().split(", ") {
                let join = user.replace(&format!("node {name} --ssh {name}"));
                decide(
                    user,
                    &serde_json::json!({ "plan": { "steps": [{ "commands": [join] }] } }),
                );
            }
        }
    }
}

/// `ETCD_REPAIR_PAIRS` selects pairs by their numbers, separated by commas.
pub fn seeded_pairs() {
    let faults = [
        NoSpace,
        NeverJoined,
        Stopped,
        Paused,
        Corrupt,
        Wiped,
        Restored,
        Forced,
        WrongOwner,
        Gone,
    ];
    let mut pairs = Vec::from_iter(
        faults
            .iter()
            .flat_map(|first| faults.map(|second| [*first, second])),
    );
    pairs.retain(|[first, second]| first <= second && *second > NeverJoined);
    fastrand::Rng::with_seed(1).shuffle(&mut pairs);
    let (selection, mut scenarios) = (std::env::var("ETCD_REPAIR_PAIRS"), Scenarios::default());
    for (number, pair) in (1..=30).zip(pairs) {
        if selection
            .as_ref()
            .is_ok_and(|it| it.split(',').all(|it| it != number.to_string()))
        {
            continue;
        }
        let size = if number % 3 == 0 { 5 } else { 3 };
        scenarios.run(&format!("pair {number}: {pair:?} of {size}"), || {
            let site = Site::new(
                &format!("pair-{number}"),
                size,
                &[(1, pair[0]), (2, pair[1])],
            );
            let is_cured = (0..6).any(|_| {
                let (code, report) = site.repair();
                assert!(matches!(code, 0 | 3));
                if code == 3 {
                    decide(&site.user, &report);
                }
                code == 0
            });
            assert!(is_cured);
            let is_gone = |node: &usize| (1..).zip(pair).any(|it| it == (*node, Gone));
            site.assert_whole(&Vec::from_iter((0..size).filter(|it| !is_gone(it))));
        });
    }
    scenarios.end();
}

pub fn kubeadm() {
    let lab = Lab::temporary(LabSpec::kubeadm("repair")).unwrap();
    let user = User::new(
        format!("--ssh ubuntu@{}", lab.node(0).address),
        &lab.ssh().wrapper_folder,
    );
    let data = Data(&|| lab.etcdctl_on([lab.node(0)]));
    let repair = |code, phrases: &[&str]| user.expect(&user.replace("repair --yes"), code, phrases);
    let inject = |fault, node| {
        lab::fault::Fault::named(fault)
            .unwrap()
            .apply(&lab, lab.node(node))
            .unwrap()
    };

    data.assert_repairs("/registry/lab.", || {
        // This moves the manifest to /etc/kubernetes/lab-stopped.
        inject("one-down", 1);
        inject("one-down", 2);
        let [moved, copy] = ["lab-stopped/etcd.yaml", "etcd.yaml.bak"]
            .map(|it| lab.node(2).host_path("/etc/kubernetes").join(it));
        std::fs::write(
            &copy,
            std::fs::read_to_string(moved).unwrap() + "\n# Edited.\n",
        )
        .unwrap();
        repair(
            3,
            &[
                "choice A: Use \"/etc/kubernetes/etcd.yaml.bak\"",
                "choice B: Use \"/etc/kubernetes/lab-stopped/etcd.yaml\"",
            ],
        );
        std::fs::remove_file(copy).unwrap();
        repair(
            0,
            &[
                "restarted n2",
                "restarted n3",
                "all 3 voting members are healthy",
            ],
        );
    });
    lab.wait_control_plane().unwrap();
    user.expect(&user.replace("restart n1 --yes"), 0, &["3 of 3"]);

    for node in 0..3 {
        lab.run_etcd_with(node, &[("quota-backend-bytes", QUOTA)])
            .unwrap();
        lab.wait_healthy(PATIENCE).unwrap();
    }
    lab.wait_control_plane().unwrap();
    inject("multiref", 2);
    data.fill(1);
    data.assert_repairs("/registry/lab.", || {
        drop(repair(
            0,
            &[
                "replaced",
                "defragmented",
                "all 3 voting members are healthy",
            ],
        ))
    });
    lab.assert_consistent();
    lab.wait_control_plane().unwrap();
}

/// Uses the stand-in for RKE2, whose liveness probe leaves half a minute after the alarm.
#[test]
fn an_rke2_server_is_removed_instead_of_replaced_during_the_alarm() {
    let lab = lab::ServiceLab::up("repair-rke2", &[lab::Style::Rke2; 3]).unwrap();
    let user = User::new("--ssh n1".to_owned(), &lab.directory().join("bin"));
    user.expect(&user.replace("restart n2 --yes"), 0, &["3 of 3"]);
    let members = lab.member_list(0).unwrap();
    let first = members
        .iter()
        .find(|it| it.peer_urls.contains(&lab.node(0).peer_url()))
        .unwrap();
    lab.corrupt(2).unwrap();
    let [ca, certificate, key] = lab.client_files();
    // etcdctl cannot raise an alarm. This is a gRPC frame with an AlarmRequest: ACTIVATE, the id, NOSPACE.
    let id = (0..10).map(|group| (first.id >> (7 * group)) as u8 & 0x7f | u8::from(group < 9) << 7);
    let frame = Vec::from_iter(
        [0, 0, 0, 0, 15, 8, 1, 16]
            .into_iter()
            .chain(id)
            .chain([24, 1]),
    );
    lab::Run::new("curl")
        .input(frame)
        .args("-sSf -o /dev/null --noproxy * -H content-type:application/grpc --data-binary @- --cacert".split(' '))
        .arg(ca)
        .arg("--cert")
        .arg(certificate)
        .arg("--key")
        .arg(key)
        .arg(format!(
            "{}/etcdserverpb.Maintenance/Alarm",
            lab.node(0).client_url()
        ))
        .succeed();
    let refusal = user.expect(&user.replace("node n3 --yes"), 3, &["(nospace)"]);
    user.expect(&crate::advice::printed(&refusal, "remove").unwrap(), 0, &[]);
    user.expect(&user.replace("repair --yes"), 0, &["defragmented"]);
    user.expect(&user.replace("node n3 --ssh n3 --yes"), 0, &["replaced"]);
}

#[test]
fn a_second_member_of_five_fails_during_a_replacement() {
    let site = Site::new("second", 5, &[]);
    for fault in [Fault::Stopped, Fault::Corrupt] {
        site.inject(4, Fault::Corrupt);
        site.kill_after("set-aside", "repair --yes");
        site.inject(3, fault);
        assert_eq!(site.repair().0, 0);
        site.assert_whole(&[0, 1, 2, 3, 4]);
    }
}
