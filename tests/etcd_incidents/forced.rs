// SPDX-License-Identifier: Apache-2.0

//! The recovery that most guides teach: start one member with `--force-new-cluster`, and wipe the others.

use lab::setup::EtcdRelease;
use lab::{ServiceLab, Style, assert_contains, assert_lacks, eventually, printed_commands};

use crate::event::Event::{self, *};
use crate::event::Files;
use crate::ledger::stored;
use crate::site::{NODES, Site};

const WIPE_OTHERS: [Event; 2] = [Lose(1, Files::All), Lose(2, Files::All)];

/// The last write is in every database, but no log has recorded its commit. n1 is then forced, and restarted
/// without the flag.
fn forced(name: &str, release: EtcdRelease, afterwards: &[Event]) -> Site {
    let lab = ServiceLab::on_release(name, &[Style::Etcdadm; 3], release).unwrap();
    crash_and_force(Site::on(lab, &[Write, Write]), afterwards)
}

fn crash_and_force(mut site: Site, afterwards: &[Event]) -> Site {
    for node in NODES {
        site.shell(node, "systemctl kill -s STOP etcd");
    }
    for node in NODES {
        site.apply(Kill(node));
    }
    force(&site, 0);
    afterwards.iter().for_each(|event| site.apply(*event));
    site
}

fn force(site: &Site, node: usize) {
    site.shell(
        node,
        "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd/etcd.env; systemctl restart etcd
         sed -i /FORCE_NEW/d /etc/etcd/etcd.env; systemctl restart etcd",
    );
}

/// Checks that one answer ends the incident with three equal members and every write.
fn assert_one_answer(mut site: Site) {
    let keys = stored(&|| site.lab.etcdctl(0));
    let followed = site.repair_and_check(|_| 0);
    assert_eq!(followed.len(), 1, "{followed:?}");
    let kept = stored(&|| site.lab.etcdctl(2));
    assert!(keys.iter().all(|(key, value)| kept.get(key) == Some(value)));
}

fn a_join_is_refused_beforehand(name: &str, release: EtcdRelease) {
    let site = forced(name, release, &WIPE_OTHERS);
    let text = site.user.expect_replace(
        "node n2 --even-if-unsafe-learner --yes",
        3,
        &["(log-differs)", "Nothing was changed"],
    );
    assert_contains(
        printed_commands(&text).next().unwrap(),
        "recover --source n1",
    );
    assert_one_answer(site);
}

#[test]
fn on_etcd_3_4() {
    a_join_is_refused_beforehand("forced-34", EtcdRelease::Bookworm);
}

#[test]
fn on_etcd_3_5_16() {
    a_join_is_refused_beforehand("forced-35", EtcdRelease::Trixie);
}

/// This release takes the commit index from the database, so its log keeps the write.
#[test]
fn on_etcd_3_5_30() {
    let site = forced("forced-new", EtcdRelease::Sid, &WIPE_OTHERS);
    let text = site.user.expect_replace("node n2 --dry-run", 4, &[]);
    assert_lacks(&text, "log-differs");
    assert_one_answer(site);
}

/// No key shows the difference, so only the leader's files can.
#[test]
fn a_revoked_lease_does_not_return() {
    let lab = ServiceLab::on_release("forced-lease", &[Style::Etcdadm; 3], EtcdRelease::Trixie);
    let site = Site::on(lab.unwrap(), &[Write]);
    let granted = site.etcdctl(&["lease", "grant", "3600"]);
    site.etcdctl(&["lease", "revoke", granted.split(' ').nth(1).unwrap()]);
    let site = crash_and_force(site, &WIPE_OTHERS);
    site.user.expect_replace(
        "node n2 --even-if-unsafe-learner --yes",
        3,
        &["(log-differs)"],
    );
    assert_one_answer(site);
}

#[test]
fn a_learner_that_differs_is_withdrawn() {
    let site = forced("forced-unread", EtcdRelease::Trixie, &WIPE_OTHERS);
    site.shell(0, "systemctl stop ssh");
    site.user.expect_replace(
        "node n2 --even-if-unsafe-learner --yes",
        3,
        &["(log-differs)", "was stopped and removed"],
    );
    assert_eq!(site.lab.member_list(0).unwrap().len(), 1);
    site.shell(0, "systemctl start ssh");
    assert_one_answer(site);
}

#[test]
fn a_learner_that_was_added_by_hand_is_not_promoted() {
    let site = forced("forced-hand", EtcdRelease::Trixie, &WIPE_OTHERS);
    let url = site.lab.node(1).peer_url();
    site.etcdctl(&["member", "add", "n2", "--learner", "--peer-urls", &url]);
    site.shell(
        1,
        "sed -i -e 's/,n3=.*//' -e s/STATE=new/STATE=existing/ /etc/etcd/etcd.env; systemctl start etcd",
    );
    eventually("the learner's data", || {
        let read = ["get", "x", "--consistency=s"];
        site.lab.etcdctl(1).args(read).attempt()
    });
    site.user
        .expect_replace("node n2 --yes", 3, &["cannot be promoted", "(log-differs)"]);
    assert!(
        site.lab
            .member_list(0)
            .unwrap()
            .iter()
            .any(|it| it.is_learner)
    );
    assert_one_answer(site);
}

#[test]
fn the_others_keep_their_data() {
    assert_one_answer(forced("forced-kept", EtcdRelease::Trixie, &[]));
}

/// The settings of n1 are all that leads to n3, and its replacement rewrites them.
#[test]
fn a_repair_forgets_no_member() {
    let lab = ServiceLab::on_release("forced-forget", &[Style::Etcdadm; 3], EtcdRelease::Trixie);
    let mut site = Site::on(lab.unwrap(), &[Write, Kill(0), DestroyMeta(0), Start(0)]);
    site.shell(1, "systemctl stop etcd");
    site.apply(Kill(2));
    force(&site, 1);
    site.user.access = "--ssh n1".to_owned();
    let text = site
        .user
        .expect_replace("repair --yes --even-if-unsafe-learner", 3, &["n3"]);
    let answer = printed_commands(&text).find(|it| it.contains("--rejoin n3"));
    site.user
        .expect(&format!("{} --yes", answer.unwrap()), 0, &[]);
    assert_eq!(site.repair_and_check(|_| 0), [""; 0]);
}
