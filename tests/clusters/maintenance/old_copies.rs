// SPDX-License-Identifier: Apache-2.0

//! `repair` after an operator has copied old data directories back.

use crate::maintenance::data::Data;
use crate::scripts::systemd::Systemd as Site;

/// A plain `systemctl stop` sends SIGTERM first, on which etcd commits its database.
const KILL: &str = "mkdir -p /run/systemd/system/etcd.service.d; cd /run/systemd/system/etcd.service.d; \
    printf '[Service]\\nKillSignal=SIGKILL\\n' >kill.conf; systemctl daemon-reload; \
    systemctl stop etcd; rm kill.conf; systemctl daemon-reload";
const COPY: &str = "systemctl kill -s STOP etcd; cp -a /var/lib/etcd/member /var/lib/old; systemctl kill -s CONT etcd";
const COPY_BACK: &str = "rm -r /var/lib/etcd/member; cp -a /var/lib/old /var/lib/etcd/member";

fn on(site: &Site, nodes: &[usize], script: &str) {
    for node in nodes {
        site.lab.shell(*node, script).unwrap();
    }
}

/// Stops every member after one more write, and gives n1 and n2 their data from before it.
fn lose_last_write(site: &Site, wait_on_n3: &str) {
    on(site, &[0, 1], COPY);
    Data(&|| site.lab.etcdctl(2)).etcdctl(&["put", "/last", "1"]);
    on(site, &[2], wait_on_n3);
    on(site, &[2, 0, 1], KILL);
    on(site, &[0, 1], COPY_BACK);
}

#[test]
fn the_newest_log_is_part_of_the_first_quorum() {
    let site = crate::scripts::incident("newest-log", "cluster 3\nput 3")
        .site
        .platform;
    // This keeps the write out of the database, so that nothing shows that it was committed.
    on(
        &site,
        &[2],
        "echo ETCD_BACKEND_BATCH_INTERVAL=1h >>/etc/etcd/etcd.env; systemctl restart etcd",
    );
    site.lab.wait_healthy().unwrap();
    lose_last_write(&site, "true");
    site.user.expect(
        &site.user.replace("restart n1 n2 --yes"),
        3,
        &["n3 has the newest log", "restart n3 n1 n2"],
    );
    site.user.expect_replace("repair --yes", 0, &[]);
    site.lab.wait_healthy().unwrap();
    assert_eq!(Data(&|| site.lab.etcdctl(0)).keys("/last").len(), 1);
}

#[test]
fn a_database_that_is_ahead_is_neither_started_nor_set_aside() {
    let site = crate::scripts::incident("ahead", "cluster 3\nput 3")
        .site
        .platform;
    let (user, data) = (&site.user, Data(&|| site.lab.etcdctl(0)));
    lose_last_write(
        &site,
        "until grep -qa /last /var/lib/etcd/member/snap/db; do sleep 0.1; done; sleep 1",
    );
    on(&site, &[0, 1], "systemctl start --no-block etcd");
    data.etcdctl(&["get", "/last"]);

    on(&site, &[2], "mv /var/lib/etcd/member/wal /var/lib/wal");
    user.expect_replace("repair --yes", 3, &["(more-data-than-here)"]);
    on(&site, &[2], "mv /var/lib/wal /var/lib/etcd/member/wal");

    // The revisions are now equal, and n3's log does not record the commit of its last entry.
    data.etcdctl(&["put", "/other", "1"]);
    user.expect_replace("repair --yes", 3, &["Do not start n3"]);
    user.expect_replace("node n3 --yes", 3, &["(more-data-than-here)"]);
    assert_eq!(user.count("begun"), 0);
}
