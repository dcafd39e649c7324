// SPDX-License-Identifier: Apache-2.0

//! Members that were restored or forced without the others.

use model::{ClusterId, HashKv, Observation, Probe, ProbeErrorKind, ResponseHeader};
use planner::{RefusalId, Remedy};

use crate::blockers::Candidate;
use crate::report::Subject;
use crate::testing::*;
use crate::view::{ClusterView, Target};

fn set_header(observation: &mut Observation, index: usize, change: impl Fn(&mut ResponseHeader)) {
    let member = member_mut(observation, index);
    for read in [&mut member.linearizable_read, &mut member.serializable_read] {
        if let Probe::Answered { value, .. } = read {
            change(&mut value.header);
        }
    }
    if let Probe::Answered { value, .. } = &mut member.status {
        change(&mut value.header);
    }
    if let Probe::Answered { value, .. } = &mut member.hash_kv {
        change(&mut value.header);
    }
}

/// Members whose hashes are equal at every revision that they have in common.
fn with_revisions(revisions: [i64; 3]) -> Observation {
    let mut observation = cluster(3);
    for (index, own) in (1..).zip(revisions) {
        set_header(&mut observation, index, |header| header.revision = own);
        let member = member_mut(&mut observation, index);
        let hash = *member.hash_kv.value().unwrap();
        let reached = revisions.into_iter().filter(|revision| *revision <= own);
        member.history_hashes = reached
            .map(|revision| HashKv { revision, ..hash })
            .collect();
    }
    observation
}

fn first_restored_at(url: &str) -> Observation {
    let mut observation = with_revisions([995, 1000, 1000]);
    set_header(&mut observation, 1, |header| {
        header.cluster_id = ClusterId(7)
    });
    let mut entry = listed(1);
    entry.peer_urls = vec![url.to_owned()];
    member_mut(&mut observation, 1).member_list = answered(vec![entry]);
    observation
}

/// Each choice as "arguments: loss".
fn choices(remedy: &Remedy) -> Vec<String> {
    let describe = |choice: &planner::Choice| {
        let command = choice.commands[0].trim_start_matches("kubectl etcd-replace ");
        format!(
            "{}: {}",
            command.split(" --docker").next().unwrap(),
            choice.loses.as_ref().unwrap()
        )
    };
    remedy.choices.iter().map(describe).collect()
}

fn blockers(observation: &Observation, index: usize) -> Vec<RefusalId> {
    let candidate = Candidate::new(
        ClusterView::new(observation),
        Target::new(Some(&listed(index)), None),
    );
    candidate.blockers().iter().map(|it| it.id).collect()
}

#[test]
fn a_partial_restore_offers_both_results() {
    let observation = first_restored_at("http://localhost:2380");
    assert_eq!(blockers(&observation, 1), []);
    assert_eq!(
        choices(&findings(observation)[0].remedy),
        [
            "node etcd-n1: no write to a key",
            "recover --source etcd-n1: 5 later revisions on etcd-n2, etcd-n3"
        ]
    );
}

#[test]
fn a_choice_is_called_lossless_only_with_equal_hashes_of_the_current_data() {
    let changes: [fn(&mut HashKv); 3] = [
        |hash| hash.hash += 1,
        |hash| hash.compact_revision += 1,
        |hash| hash.header.revision += 1,
    ];
    for change in changes {
        let mut observation = first_restored_at("http://localhost:2380");
        change(&mut member_mut(&mut observation, 1).history_hashes[0]);
        let remedy = findings(observation).remove(0).remedy;
        assert!(!remedy.text.contains("every write"));
        assert_eq!(
            choices(&remedy)[0],
            "node etcd-n1: any writes that are only on etcd-n1 (revision 995)"
        );
    }
}

#[test]
fn a_member_of_a_second_cluster_on_the_same_nodes_is_not_replaced() {
    let mut observation = first_restored_at("https://10.0.0.1:2380");
    let mut third = listed(3);
    third.peer_urls = vec!["https://10.0.0.3:12380".to_owned()];
    member_mut(&mut observation, 1).member_list = answered(vec![listed(1), listed(2), third]);
    assert!(blockers(&observation, 1).contains(&RefusalId::NotTheMember));
}

#[test]
fn a_member_of_a_cluster_on_other_nodes_is_only_replaced_by_choice() {
    let observation = first_restored_at("https://10.9.9.9:2380");
    assert_eq!(blockers(&observation, 1), [RefusalId::NotTheMember]);
    let plan = crate::rules::assess(observation.clone()).plan;
    assert_eq!(plan.automatic_steps(), []);
    assert_eq!(
        choices(&plan.steps[0].remedy),
        ["node etcd-n1: any writes that only etcd-n1 has"]
    );

    // A cluster that works with further members may need this one for its quorum.
    let mut observation = observation;
    let member = member_mut(&mut observation, 1);
    let mut list = member.member_list.value().unwrap().clone();
    list.push(listed(7));
    member.member_list = answered(list);
    assert_eq!(blockers(&observation, 1), [RefusalId::NotTheMember]);
    assert!(!format!("{:?}", findings(observation)).contains("etcd-replace"));
}

#[test]
fn equal_hashes_at_an_old_revision_make_no_majority() {
    let mut observation = with_revisions([1000, 1005, 1100]);
    for index in 1..=3 {
        assert!(blockers(&observation, index).contains(&RefusalId::HashUnequal));
    }
    let found = findings(observation.clone());
    assert_eq!((found.len(), &found[0].subject), (1, &Subject::Cluster));
    assert_contains(&found[0].remedy.text, "The data of etcd-n3 includes");
    assert_eq!(
        choices(&found[0].remedy)[..2],
        [
            "recover --source etcd-n3: no write to a key",
            "recover --source etcd-n2: 95 later revisions on etcd-n3"
        ]
    );

    // A write changes the hash at the lowest revision only on the first member.
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 1).hash_kv {
        value.hash += 1;
    }
    assert!(
        findings(observation.clone())[0]
            .cause
            .starts_with("no majority")
    );

    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::Refused);
    let remedy = findings(observation).remove(0).remedy;
    assert!(remedy.choices.is_empty() && remedy.commands[0].contains("recover --dry-run"));
}

#[test]
fn a_member_that_is_one_write_ahead_is_not_replaced_without_consent() {
    let observation = with_revisions([1000, 1000, 1001]);
    assert_eq!(blockers(&observation, 3), [RefusalId::MoreDataThanHere]);
    assert_eq!(
        choices(&findings(observation)[0].remedy)[0],
        "recover --source etcd-n3: no write to a key"
    );
}

#[test]
fn members_that_agree_are_asked_for_no_further_hash() {
    assert_eq!(ClusterView::new(&cluster(3)).hashes_to_request(), []);
}

#[test]
fn a_member_that_was_restored_with_another_token_is_recognized_by_its_log() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Other);
    let line = format!(
        "2026-11-22 07:59:58.000000 E | rafthttp: request cluster ID mismatch (got {CLUSTER} want 377139b5dd260e8e)"
    );
    set_log(member, &[&line, &line]);
    let choices = choices(&findings(observation)[0].remedy);
    assert!(choices[0].starts_with("node etcd-n2: any writes"));
    assert!(choices[1].starts_with("recover --source etcd-n2 --overwrite: any writes"));
}

#[test]
fn slow_requests_before_a_kill_do_not_hide_the_start_command() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = model::ProcessState::Exited;
    let line = r#"2026-11-22 07:59:58.000000 W | etcdserver: request "put" with result "size:5" took too long (104.8ms) to execute"#;
    set_log(member, &[line; 10]);
    let remedy = findings(observation).remove(0).remedy;
    assert_contains(&remedy.commands.concat(), " restart etcd-n2");
}

#[test]
fn the_choice_that_gives_up_the_most_histories_comes_last() {
    let mut observation = with_revisions([1000, 1002, 1001]);
    let newest = &mut member_mut(&mut observation, 2).history_hashes;
    // No other member has reached the highest revision, so a check does not request its hash.
    newest.retain(|hash| hash.revision != 1002);
    newest[1].hash += 1;
    let offered = choices(&findings(observation)[0].remedy);
    assert_eq!(
        Vec::from_iter(offered.iter().filter_map(|it| it.split(':').next())),
        [2, 3, 1].map(|index| format!("recover --source etcd-n{index}"))
    );
}
