// SPDX-License-Identifier: Apache-2.0

//! What is refused, and that a refusal changes nothing.
//!
//! The public checks that take only a `Stand` run in `faults.rs`, after the diagnosis of their fault.

use std::fs;
use std::process::Command;

use lab::{LabSpec, PATIENCE, eventually};
use planner::RefusalId;

use crate::replace::stand::Stand;

/// Runs `node NAME --yes`, wants the refusal, and that nothing changed.
pub fn assert_refused(stand: &Stand, name: &str, id: &str, asked: usize, target: usize) -> String {
    assert_refused_with(stand, name, &[], id, asked, target)
}

/// The same with more flags.
pub fn assert_refused_with(
    stand: &Stand,
    name: &str,
    flags: &[&str],
    id: &str,
    asked: usize,
    target: usize,
) -> String {
    let before = stand.picture(asked, target);
    let mut words = vec!["node", name, "--yes"];
    words.extend(flags);
    let output = stand.replace(&words);
    output.assert_exit(3, &[]);
    output.assert_stderr(&format!("({id})"));
    assert!(output.stderr.contains("hint: "), "a remedy: {output:?}");
    assert_eq!(before, stand.picture(asked, target), "{id}");
    output.stderr
}

#[test]
fn a_healthy_member() {
    let mut stand = Stand::new();
    let text = assert_refused(&stand, &stand.name(1), "target-healthy", 0, 0);
    assert!(text.contains("--even-if-healthy"), "{text}");
    stand.lab.only_looked();
}

pub fn quorum_lost_says_how_to_start_the_members(stand: &Stand) {
    let text = assert_refused(stand, &stand.name(1), "quorum-lost", 0, 1);
    assert!(!text.contains("replace restart "), "{text}");
    assert!(text.contains("recover --dry-run"), "{text}");
    let check = stand.replace(&["recover", "--dry-run"]);
    check.assert_stderr("replace restart ");
}

#[test]
fn nospace_on_a_survivor_does_not_prevent_a_replacement() {
    let stand = Stand::broken("multiref", 2);
    stand.lab.inject("nospace-alarm", 0);
    let output = stand.replace(&["node", &stand.name(2), "--yes"]);
    output.assert_exit(0, &["still rejects writes"]);
}

#[test]
fn another_member_was_added_and_never_started() {
    let stand = Stand::broken("multiref", 2);
    // The broken one blocks an add on 3.4, so it goes first, by hand.
    stand.lab.remove_member(2).unwrap();
    eventually("a stranger in the list", || {
        let add = stand.lab.etcdctl_at(0);
        let add = add.args(["member", "add", "stranger", "--learner"]);
        let asked = add.arg("--peer-urls=https://127.0.0.1:9").ok();
        let members = stand.lab.member_list(0).unwrap_or_default();
        if members.len() == 3 {
            Ok(())
        } else {
            Err(format!("{asked:?} {members:?}"))
        }
    });
    assert_refused(&stand, &stand.name(2), "unstarted-member", 0, 2);
}

/// Two voters need both: should the second one not start, nothing could be written or changed again.
#[test]
fn a_second_voter_beside_a_single_one() {
    let stand = Stand::broken("multiref", 2);
    for node in [2, 1] {
        stand.lab.remove_member(node).unwrap();
    }
    stand.lab.wait_led(1).unwrap();
    let flags = ["--no-learner"];
    assert_refused_with(&stand, &stand.name(1), &flags, "voter-beside-one", 0, 1);
}

/// A refusal changes nothing, so these checks share one broken member.
#[test]
fn missing_prerequisites_are_refused() {
    let stand = Stand::broken("multiref", 1);
    an_engine_that_cannot_be_reached(&stand);
    no_room_for_the_snapshot(&stand);
    a_helper_that_is_not_there_or_does_not_run(&stand);
    another_replacement_is_in_progress(&stand);
    another_container_lives_on_this_one(&stand);
    a_survivor_marked_corrupt(&stand);
}

/// Each check replaces the broken member's container. The last ones need none of its settings.
#[test]
fn unsuitable_containers_are_refused() {
    let stand = Stand::broken("multiref", 1);
    a_container_that_a_service_holds(&stand);
    a_container_of_a_compose_project(&stand);
    data_behind_a_symbolic_link(&stand);
    data_that_is_a_mount_point(&stand);
    stand.lab.run_etcd_with(1, &[]).unwrap();
    settings_in_a_shells_words(&stand);
    a_container_that_removes_itself(&stand);
    the_container_is_gone(&stand);
    a_stray_container_is_not_taken_for_the_member(&stand);
}

#[test]
fn containers_without_the_members_name_are_refused() {
    let stand = Stand::new();
    stand.lab.make_follower(1).unwrap();
    a_container_of_another_name(&stand);
    a_container_that_does_not_say_its_name(&stand);
}

fn an_engine_that_cannot_be_reached(stand: &Stand) {
    let before = stand.picture(0, 1);
    let others: Vec<String> = [0, 2]
        .iter()
        .flat_map(|node| {
            let node = stand.lab.node(*node);
            [
                "--docker-host".to_owned(),
                format!("{}={}", node.name, node.docker_host()),
            ]
        })
        .collect();
    let member = stand.lab.node(1).member_name();
    let mut words = vec!["node", &member, "--yes"];
    words.extend(others.iter().map(String::as_str));
    let output = stand.plain(&words);
    output.assert_exit(3, &["(node-unreachable)"]);
    // Where the machine is gone for good: the removal and the distribution's own join.
    for command in [
        "remove etcd-n2 --destroyed etcd-n2",
        "rke up",
        "kubeadm join",
    ] {
        assert!(output.stderr.contains(command), "{command}: {output:?}");
    }
    assert_eq!(before, stand.picture(0, 1));
}

fn the_container_is_gone(stand: &Stand) {
    stand
        .lab
        .node(1)
        .docker(["rm", "--force", "etcd"])
        .succeed();
    let before = stand.picture(0, 1);
    let output = stand.replace(&["node", &stand.lab.node(1).member_name(), "--yes"]);
    output.assert_exit(3, &["(process-absent)"]);
    output.assert_stderr("remove etcd-n2 --destroyed etcd-n2");
    assert_eq!(before, stand.picture(0, 1));
}

/// The member's container is gone, and another one that only looks like etcd is there.
fn a_stray_container_is_not_taken_for_the_member(stand: &Stand) {
    let image = stand.lab.image().to_owned();
    let node = stand.lab.node(1);
    let words = ["run", "--name", "etcd-backup", "--network", "none", &image];
    let stray = node.docker(words).arg("/usr/local/bin/etcd");
    stray.arg("--version").succeed();
    let name = node.member_name();
    let said = assert_refused(stand, &name, "node-unreachable", 0, 1);
    assert!(said.contains("\"etcd-backup\" (Exited (0)"), "{said}");
}

/// The same beside the member's own container, on a node that is named by an engine's flag.
#[test]
fn a_stray_container_does_not_hide_the_member() {
    let stand = Stand::broken("multiref", 1);
    let image = stand.lab.image().to_owned();
    let node = stand.lab.node(1);
    let words = ["create", "--name", "etcd-backup", &image];
    let stray = node.docker(words).arg("/usr/local/bin/etcd");
    stray.arg("--version").succeed();
    stand.replace(&["node", &stand.name(1), "--yes"]).good();
    stand.assert_whole();
}

pub fn a_database_held_by_another_process_is_put_back_as_it_was(stand: &Stand) {
    let before = stand.inspect(1, "etcd");
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    output.assert_exit(3, &["(data-in-use)"]);
    let after = stand.inspect(1, "etcd");
    assert_eq!(before["Id"], after["Id"]);
    assert_eq!(before["HostConfig"], after["HostConfig"]);
    assert_eq!(after["State"]["Running"], true);
    assert_eq!(stand.containers(1), ["etcd"]);
}

pub fn a_disk_that_became_read_only(stand: &Stand) {
    assert_refused(stand, &stand.name(1), "data-not-writable", 0, 1);
}

#[test]
fn wrong_names_and_flags_are_usage_in_one_line() {
    let mut stand = Stand::new();
    let output = stand.replace(&["plan", "nobody"]);
    output.assert_exit(2, &["\"nobody\""]);
    assert!(
        output.stderr.contains(&stand.name(0)),
        "the known names: {output:?}"
    );
    let output = stand.plain(&["plan", "x", "--context", "nowhere"]);
    output.assert_exit(2, &[]);
    stand.replace(&["resume"]).assert_exit(2, &[]);
    stand.lab.only_looked();
}

fn healthy(stand: &Stand) {
    stand.lab.wait_healthy(PATIENCE).unwrap();
}

/// The healthy member of the second node ends, and the others go on without an election.
fn stop_second(stand: &Stand) {
    stand.lab.make_follower(1).unwrap();
    stand.lab.node(1).stop_etcd().unwrap();
}

pub fn a_list_that_no_quorum_answers(stand: &Stand) {
    assert_refused(stand, &stand.name(1), "list-not-current", 0, 1);
}

#[test]
fn the_only_member() {
    let spec = LabSpec::named("replace-one").without_api().members(1);
    let mut spec = spec;
    spec.nodes = 1;
    let stand = Stand::of(spec);
    assert_refused(&stand, &stand.name(0), "single-member", 0, 0);
}

pub fn another_member_is_down(stand: &Stand) {
    let flags = ["--even-if-healthy"];
    let text = assert_refused_with(stand, &stand.name(2), &flags, "quorum-would-be-lost", 0, 1);
    assert!(text.contains(&stand.lab.node(1).member_name()), "{text}");
}

pub fn a_paused_process(stand: &Stand) {
    let text = assert_refused(stand, &stand.name(1), "process-paused", 0, 1);
    assert!(text.contains("replace restart "), "{text}");
}

/// How far a member's cluster has come, by the answer to a command.
fn revision(stand: &Stand, node: usize, words: &[&str]) -> u64 {
    let ctl = stand.lab.etcdctl_at(node);
    let answer = ctl.args(words).call(["-w", "json"]);
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
    answer["header"]["revision"].as_u64().unwrap()
}

/// Clients have written to the target while it was a cluster of its own.
#[test]
fn a_target_with_data_that_this_cluster_has_never_seen() {
    let stand = Stand::broken("foreign-single-member", 1);
    let here = revision(&stand, 0, &["get", "any"]);
    while revision(&stand, 1, &["put", "written", "elsewhere"]) <= here {}
    let text = assert_refused(&stand, &stand.name(1), "more-data-than-here", 0, 1);
    assert!(text.contains("--even-if-more-data"), "{text}");
}

/// The second node's etcd is made again under this name and ends before it can tell anybody.
fn renamed_and_stopped(stand: &Stand, name: &str) {
    stand.cut(1);
    stand.remake(1, |made| made.flag("name", name));
    stand.lab.node(1).stop_etcd().unwrap();
    stand.mend(1);
    stand.wait_listed_as(1, &stand.lab.node(1).member_name());
}

/// Its name is another one than the list has at its peer URL.
fn a_container_of_another_name(stand: &Stand) {
    renamed_and_stopped(stand, "somebody-else");
    let address = stand.lab.node(1).address.to_string();
    assert_refused(stand, &address, "not-the-member", 0, 1);
}

fn a_container_that_does_not_say_its_name(stand: &Stand) {
    renamed_and_stopped(stand, "");
    let address = stand.lab.node(1).address.to_string();
    assert_refused(stand, &address, "unknown-settings", 0, 1);
}

pub fn another_member_is_a_learner(stand: &Stand) {
    let flags = ["--even-if-healthy"];
    assert_refused_with(stand, &stand.name(2), &flags, "another-learner", 0, 0);
}

#[test]
fn two_members_of_one_name() {
    let stand = Stand::new();
    let taken = stand.lab.node(0).member_name();
    stand.remake(2, |made| {
        made.flag("name", &taken);
        let list = made
            .command
            .iter()
            .find_map(|w| w.strip_prefix("--initial-cluster="));
        let list = list.unwrap().replace(&format!("{taken}="), "gone=");
        let own = format!("{}=", stand.lab.node(2).member_name());
        let list = list.replace(&own, &format!("{taken}="));
        made.flag("initial-cluster", &list);
    });
    healthy(&stand);
    stand.lab.inject("multiref", 1);
    assert_refused(&stand, &stand.name(1), "duplicate-names", 0, 1);
}

#[test]
fn a_survivor_with_force_new_cluster() {
    let stand = Stand::broken("leftover-force-new-cluster", 0);
    stand.lab.inject("multiref", 1);
    let text = assert_refused(&stand, &stand.name(1), "survivor-force-new-cluster", 2, 1);
    assert!(text.contains("--unset-arg force-new-cluster"), "{text}");
}

fn another_replacement_is_in_progress(stand: &Stand) {
    let holder = r#"{"run":"theirs","who":"ann@there","since":"2026-11-22T10:00:00Z"}"#;
    let put = stand.lab.etcdctl_at(0);
    put.call(["put", "kubectl-etcd.io/replace/lock", holder]);
    let text = assert_refused(stand, &stand.name(1), "another-replace", 0, 1);
    assert!(text.contains("ann@there"), "{text}");
    stand
        .lab
        .etcdctl(&["del", "kubectl-etcd.io/replace/lock"])
        .unwrap();
    // The file beside the data is a lock, too.
    let file = stand
        .lab
        .node(1)
        .data_dir()
        .join(".kubectl-etcd-replace.lock");
    fs::write(&file, holder).unwrap();
    assert_refused(stand, &stand.name(1), "another-replace", 0, 1);
    fs::remove_file(file).unwrap();
}

#[test]
fn survivors_whose_data_differs() {
    let stand = Stand::broken("diverged-data", 0);
    stand.lab.inject("multiref", 1);
    let text = assert_refused(&stand, &stand.name(1), "hash-unequal", 0, 1);
    assert!(text.contains("snapshot save"), "{text}");
}

fn a_survivor_marked_corrupt(stand: &Stand) {
    stand.lab.raise_alarm(2, "CORRUPT").unwrap();
    let text = assert_refused(stand, &stand.name(1), "corrupt-survivor", 0, 1);
    let name = stand.lab.node(2).member_name();
    assert!(text.contains(&name), "{text}");
}

/// A file system of 64 kB for the snapshot: there is not even room for the beginning.
fn no_room_for_the_snapshot(stand: &Stand) {
    let folder = stand.user.file("small");
    fs::create_dir(&folder).unwrap();
    let mount = Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"])
        .arg(&folder)
        .status()
        .unwrap();
    assert!(mount.success());
    let flags = ["--snapshot-dir", folder.to_str().unwrap()];
    let before = stand.picture(0, 1);
    let output = stand.replace(&[&["node", &stand.name(1), "--yes"][..], &flags].concat());
    let unmounted = Command::new("umount").arg(&folder).status().unwrap();
    assert!(unmounted.success());
    output.assert_exit(3, &["(snapshot-no-room)"]);
    assert_eq!(before, stand.picture(0, 1));
}

/// An etcd that only the container's own mounts have: no other container can ask its version.
#[test]
fn an_image_whose_version_cannot_be_read() {
    let stand = Stand::new();
    let program = stand.lab.node(1).host_path("/etc/own-etcd/etcd");
    fs::create_dir_all(program.parent().unwrap()).unwrap();
    let wrapper = "#!/bin/sh\n[ \"$1\" != --version ] && exec /usr/local/bin/etcd \"$@\"\n";
    fs::write(&program, wrapper).unwrap();
    lab::Run::new("chmod").arg("+x").call([&program]);
    stand.remake(1, |made| {
        made.options(["--volume", "/etc/own-etcd:/own"]);
        "/own/etcd".clone_into(&mut made.command[0]);
    });
    healthy(&stand);
    stand.lab.inject("multiref", 1);
    let text = assert_refused(&stand, &stand.name(1), "image-version-unknown", 0, 1);
    assert!(text.contains("--trust-image-version"), "{text}");
}

fn a_helper_that_is_not_there_or_does_not_run(stand: &Stand) {
    let flags = ["--helper-binary", "/nowhere/helper"];
    assert_refused_with(stand, &stand.name(1), &flags, "no-helper", 0, 1);
    let file = stand.user.file("helper");
    fs::write(&file, "no program").unwrap();
    let flags = ["--helper-binary", file.to_str().unwrap()];
    assert_refused_with(stand, &stand.name(1), &flags, "helper-failed", 0, 1);
}

fn data_behind_a_symbolic_link(stand: &Stand) {
    stand.lab.run_etcd_with(1, &[]).unwrap();
    stand.lab.node(1).stop_etcd().unwrap();
    let data = stand.lab.node(1).data_dir();
    fs::rename(data.join("member"), data.join("elsewhere")).unwrap();
    std::os::unix::fs::symlink("elsewhere", data.join("member")).unwrap();
    assert_refused(stand, &stand.name(1), "data-symlink", 0, 1);
    fs::remove_file(data.join("member")).unwrap();
    fs::rename(data.join("elsewhere"), data.join("member")).unwrap();
}

fn data_that_is_a_mount_point(stand: &Stand) {
    stand.remake(1, |made| {
        made.options([
            "--volume",
            "/var/lib/etcd/member:/var/lib/rancher/etcd/member",
        ]);
    });
    assert_refused(stand, &stand.name(1), "data-mount-point", 0, 1);
}

/// Its file is in the image, so to speak: a container made again would not have it.
#[test]
fn settings_in_a_file_of_the_containers_own_layer() {
    let stand = Stand::new();
    stand.remake_with_settings_file(1, "/etc/etcd-layer/etcd.yaml", |made| {
        // Mounted where the words do not say; the copy that counts is put into the layer below.
        made.command = vec![
            "/usr/local/bin/etcd".to_owned(),
            "--config-file=/etcd.yaml".to_owned(),
        ];
    });
    let file = stand.lab.node(1).host_path("/etc/etcd-layer/etcd.yaml");
    let copy = stand.lab.node(1).docker(["cp"]);
    copy.arg(&file).arg("etcd:/etcd.yaml").succeed();
    stand.lab.node(1).docker(["restart", "etcd"]).succeed();
    healthy(&stand);
    stop_second(&stand);
    let text = assert_refused(&stand, &stand.name(1), "config-file", 0, 1);
    assert!(text.contains("own layer"), "{text}");
}

fn settings_in_a_shells_words(stand: &Stand) {
    stand.remake(1, |made| {
        let words = made.command.join(" ");
        made.command = vec!["sh".to_owned(), "-c".to_owned(), format!("exec {words}")];
    });
    assert_refused(stand, &stand.name(1), "config-file", 0, 1);
}

pub fn a_full_disk(stand: &Stand) {
    let text = assert_refused(stand, &stand.name(1), "no-room", 0, 1);
    assert!(text.contains("--even-if-no-room"), "{text}");
}

fn a_container_that_removes_itself(stand: &Stand) {
    stand.remake(1, |made| {
        let at = made
            .options
            .iter()
            .position(|word| word == "--restart")
            .unwrap();
        made.options.drain(at..at + 2);
        made.options(["--rm"]);
        // It would be gone at once.
        made.command = ["/usr/local/bin/etcd", "--name=x"]
            .map(str::to_owned)
            .to_vec();
        made.flag("name", &stand.lab.node(1).member_name());
        made.flag("initial-advertise-peer-urls", &stand.lab.node(1).peer_url());
        made.flag(
            "initial-cluster",
            &format!(
                "{}={}",
                stand.lab.node(1).member_name(),
                stand.lab.node(1).peer_url()
            ),
        );
        made.flag("data-dir", "/other");
    });
    assert_refused_with(
        stand,
        &stand.name(1),
        &["--even-if-healthy"],
        "auto-remove",
        0,
        1,
    );
}

fn a_container_that_a_service_holds(stand: &Stand) {
    stand.remake_held(1);
    let text = assert_refused(stand, &stand.name(1), "held-by-a-service", 0, 1);
    assert!(text.contains(" --even-if-held --"), "{text}");
    assert!(text.contains("systemctl stop etcd"), "{text}");
}

fn a_container_of_a_compose_project(stand: &Stand) {
    stand.remake(1, |made| {
        made.options(["--label", "com.docker.compose.project=shop"]);
    });
    let text = assert_refused(stand, &stand.name(1), "compose-project", 0, 1);
    assert!(text.contains("\"shop\""), "{text}");
}

fn another_container_lives_on_this_one(stand: &Stand) {
    let image = stand.lab.image().to_owned();
    let run = stand
        .lab
        .node(1)
        .docker(["create", "--name", "beside", "--network", "none"]);
    run.args(["--volumes-from", "etcd"])
        .arg(image)
        .arg("idle")
        .succeed();
    let text = assert_refused(stand, &stand.name(1), "referring-containers", 0, 1);
    assert!(text.contains("\"beside\" (its volumes)"), "{text}");
}

pub fn a_certificate_that_has_expired(stand: &Stand) {
    let flags = ["--even-if-healthy"];
    let text = assert_refused_with(stand, &stand.name(1), &flags, "certificate-address", 0, 0);
    assert!(text.contains("--even-if-certificate"), "{text}");
}

/// A constructed observation stands in for the lab, where a working learner catches up at once.
#[test]
fn a_learner_is_promoted_only_when_it_has_caught_up() {
    use diagnosis::blockers::Candidate;
    use diagnosis::testing::{answered, cluster, member_mut, status};
    use diagnosis::view::{ClusterView, Target};

    for (index, is_refused) in [(1, true), (status(1).raft_index, false)] {
        let (mut observation, mut progress) = (cluster(3), status(3));
        progress.is_learner = true;
        progress.raft_index = index;
        progress.raft_applied_index = index;
        let learner = member_mut(&mut observation, 3);
        learner.listed.as_mut().unwrap().is_learner = true;
        learner.status = answered(progress);
        let target = Target::new(learner.listed.as_ref(), None);
        let blockers = Candidate::new(ClusterView::new(&observation), target).promotion_blockers();
        let ids: Vec<_> = blockers.iter().map(|it| it.id.as_str()).collect();
        assert_eq!(ids.contains(&"learner-not-ready"), is_refused, "{ids:?}");
    }
}

/// What a test of this suite cannot see, and why.
const NOT_HERE: &[(&str, &str)] = &[
    (
        "downgrade-enabled",
        "it needs etcd 3.6, so a unit test of `operations` covers it",
    ),
    (
        "no-right",
        "told by its words in kubeadm/rights.rs: the first helper pod is that of the look, which has no ids",
    ),
    ("not-admitted", "the same"),
    (
        "unsafe-removal",
        "no package has etcd 3.6; it has a unit test",
    ),
    (
        "not-ours-to-change",
        "no lab has a member that RKE2, k3s or an operator looks after: see node/not_ours.rs",
    ),
];

#[test]
fn every_refusal_has_its_test() {
    let sources = lab::Run::new("find")
        .dir(env!("CARGO_MANIFEST_DIR"))
        .call("clusters incidents/scripts -type f -exec cat {} +".split(' '));
    // The ids from `TooLate` on belong to `rollback` and `cleanup`.
    for id in RefusalId::ALL.iter().filter(|id| **id < RefusalId::TooLate) {
        let excused = NOT_HERE.iter().any(|(excused, _)| *excused == id.as_str());
        let tested = sources.contains(&format!("\"{id}\"")) || sources.contains(&format!("({id})"));
        assert!(tested || excused, "{id}");
    }
}
