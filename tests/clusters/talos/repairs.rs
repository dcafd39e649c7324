// SPDX-License-Identifier: Apache-2.0

//! Incidents that end with the printed commands alone.

use std::path::Path;
use std::time::Duration;

use incidents::script::Node;
use incidents::simulated::{play, scripts};
use incidents::{Incident, outline};
use lab::{Scenarios, Writers, assert_contains, assert_lacks};

use super::incident;
use super::site::Talos;
use crate::scripts::platform::Platform as _;
use crate::scripts::site::Real;

const REPAIR: &str = "$ kubectl etcd-replace repair --yes";
/// These need nothing that Talos forbids, such as a member that stays stopped.
const SCRIPTS: &str = "healthy corrupt corrupt-by-name corrupt-under-writes corrupt-twice corrupt-of-five freepages \
    damaged-log wiped wiped-log wiped-database older-copy copy-of-a-peer frozen full two-of-five two-corrupt \
    two-corrupt-under-writes three-corrupt only-member recovered-twice recovery-may-lose-writes";

fn under_writers(name: &str, switch: &str) {
    let mut incident = incident(name);
    let machines = incident.site.platform.machines[..3].to_vec();
    let urls = Vec::from_iter(machines.iter().map(|it| it.host.client_url()));
    let tls = ["ca.crt", "admin.crt", "admin.key"]
        .map(|it| machines[0].path("/system/secrets/etcd").join(it));
    machines.iter().for_each(|it| it.set(switch, true));
    incident.play("put 5").unwrap();
    let writers = Writers::start(&urls, &tls, 3, Duration::from_millis(30)).unwrap();
    incident
        .play("kill n3\ncorrupt n3\nstart n3\nfollow")
        .unwrap();
    incident
        .play("crash\ncorrupt n1 n2\nstart n1 n2 n3\nfollow")
        .unwrap();
    let written = writers.stop();
    println!("{} writes were acknowledged", written.acknowledged.len());
    assert_eq!(
        written
            .missing(incident.site.platform.etcdctl(Node(1)))
            .unwrap(),
        [""; 0]
    );
    assert_contains(&incident.transcript, "bootstrap --recover-from");
}

#[test]
fn no_acknowledged_write_is_lost() {
    under_writers("writers", "nothing");
}

#[test]
fn no_acknowledged_write_is_lost_on_a_partition() {
    under_writers("partition", "partition");
}

/// Runs `repair`, which must print no reset.
#[track_caller]
fn expect_no_reset(incident: &mut Incident<Real<Talos>>, phrase: &str) {
    let before = incident.transcript.len();
    incident.play(REPAIR).unwrap();
    assert_lacks(&incident.transcript[before..], "--system-labels-to-wipe");
    assert_contains(&incident.transcript[before..], phrase);
}

#[test]
fn no_broken_stream_or_setting_leads_to_a_reset() {
    let mut incident = incident("streams");
    let machines = incident.site.platform.machines.clone();
    incident
        .play("put 10\nkill n3\ncorrupt n3\nstart n3")
        .unwrap();
    for (switch, phrase) in [("init", "type init"), ("cut-copy", "not copied")] {
        machines[2].set(switch, true);
        expect_no_reset(&mut incident, phrase);
        machines[2].set(switch, false);
    }
    incident
        .play("follow\nkill n1 n2\ncorrupt n1 n2\nstart n1 n2")
        .unwrap();
    machines[2].set("cut-copy", true);
    expect_no_reset(&mut incident, "not copied");
    machines[2].set("cut-copy", false);

    machines.iter().for_each(|it| it.set("fail-restore", true));
    incident
        .play(&format!("{REPAIR}\nchoose A\nchoose A"))
        .unwrap();
    assert_contains(&incident.transcript, "error recovering from the snapshot");
    machines.iter().for_each(|it| it.set("fail-restore", false));
    incident.play("follow").unwrap();

    let talos = &incident.site.platform;
    machines.iter().for_each(|it| it.set("cut-read", true));
    talos.user.expect_health("", 0, &["arrived incomplete"]);
    machines
        .iter()
        .for_each(|it| it.set("alter-snapshot", true));
    talos
        .user
        .expect_replace("snapshot altered.db", 1, &["wrong checksum"]);
    assert!(!talos.user.file("altered.db").exists());
}

#[test]
fn a_bootstrap_with_other_data_is_neither_a_recovery_nor_a_rollback() {
    let mut incident = incident("other-data");
    incident
        .play("put 5\ncrash\ncorrupt n1 n2\nstart n1 n2 n3")
        .unwrap();
    let user = &incident.site.platform.user;
    // Runs `repair`, and returns the last command of talosctl that it prints.
    let next = |word: &str| {
        let text = user.expect_replace("repair --yes", 3, &[word]);
        let line = text.lines().rfind(|it| it.contains(word)).unwrap();
        line[line.find("talosctl ").unwrap()..].to_owned()
    };
    let wipe = "--system-labels-to-wipe";
    user.expect(&format!("{} --wait=false", next(wipe)), 0, &[]);
    let bootstrap = next("bootstrap --recover-from");
    let (without_file, _) = bootstrap.split_once(" --recover-from").unwrap();
    user.expect(without_file, 0, &[]);
    lab::until("an empty cluster", Duration::from_secs(90), || {
        let text = user.run(&user.health("")).stdout;
        lab::require(text.matches(" healthy ").count() >= 3, &text)
    })
    .unwrap();
    user.expect_replace("rollback --yes", 3, &["too-late"]);
    incident.play("follow").unwrap();
    assert_contains(&incident.transcript, "bootstrap --recover-from");
}

#[test]
fn sample_of_scripts_ends_as_in_the_simulation() {
    let mut all = scripts();
    all.retain(|(name, _)| SCRIPTS.split(' ').any(|it| it == name));
    assert_eq!(all.len(), SCRIPTS.split(' ').count());
    let mut scenarios = Scenarios::default();
    for (number, (name, mut script)) in lab::sample(all, |it| it.0.clone()).into_iter().enumerate()
    {
        scenarios.run(&name, || {
            crate::scripts::use_given_release(&mut script.cluster);
            let talos = Talos::start(&format!("talos{number}"), script.cluster);
            let mut real = Real::incident(talos, script.cluster);
            real.play_to_end(&script).unwrap();
            let simulated = play(Path::new(lab::program!("incidents")), &script).transcript;
            // The commands differ, because the operator runs the resets.
            let results = |it: &str| {
                Vec::from_iter(
                    outline(it)
                        .into_iter()
                        .filter(|it| it.starts_with("> result")),
                )
            };
            assert_eq!(results(&real.transcript), results(&simulated));
        });
    }
    scenarios.end();
}
