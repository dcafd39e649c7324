// SPDX-License-Identifier: Apache-2.0

//! What the files prove about deleted objects, against a record of what etcd served just before each deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use etcd_api::{Compare, CompareOp, Dialer, Endpoint, EtcdClient, GetOptions, Txn, TxnOp};
use etcd_files::contents::Location;
use futures_util::future::join_all;
use kube_objects::remains::{End, Remains, Search, Trace};
use kube_objects::{Object, Pattern, Selection};
use lab::PATIENCE;
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use recreation::remains::{Evidence, Resolved, resolve};
use recreation::{Content, Filter, Instance, Moments, Window};

const SEED: u64 = 116;
const ROUNDS: usize = 10;
const LANES: usize = 20;
/// With the rounds and the lanes, this makes 10,000 objects.
const NEW_OBJECTS: usize = 50;

#[derive(Default)]
struct Record {
    /// Each revision that etcd has served, with its value.
    stored: Vec<(i64, Vec<u8>)>,
    exists: bool,
    /// For each deletion, how many of `stored` came before it.
    deletions: Vec<usize>,
}

/// A client of its own keys, which writes as an API server does and often comes too late.
struct Lane {
    number: usize,
    random: fastrand::Rng,
    records: BTreeMap<String, Record>,
    lease: i64,
}

fn write(key: &str, revision: i64, value: Option<Vec<u8>>) -> Txn {
    let operation = value.map_or(TxnOp::delete(key, None), |it| TxnOp::put(key, it, None));
    Txn::new()
        .when([Compare::mod_revision(key, CompareOp::Equal, revision)])
        .and_then([operation])
        .or_else([TxnOp::get(key, None)])
}

impl Lane {
    fn value(&mut self) -> Vec<u8> {
        let (id, padding) = (
            self.random.u64(..),
            "x".repeat(1 << self.random.usize(6..14)),
        );
        format!(r#"{{"apiVersion":"v1","id":"{id}","padding":"{padding}"}}"#).into()
    }

    async fn send(
        &mut self,
        client: &EtcdClient,
        key: &str,
        revision: i64,
        value: Option<Vec<u8>>,
    ) {
        client.txn(write(key, revision, value)).await.unwrap();
        let served = client
            .range(key, GetOptions::new())
            .await
            .unwrap()
            .kvs
            .pop();
        let record = self.records.entry(key.to_owned()).or_default();
        if record.exists && served.is_none() {
            record.deletions.push(record.stored.len());
        }
        record.exists = served.is_some();
        record
            .stored
            .extend(served.map(|it| (it.mod_revision, it.value)));
        record.stored.dedup();
    }

    async fn renew(&mut self, client: &EtcdClient) {
        let key = format!("/registry/leases/kube-system/lane-{}", self.number);
        client
            .txn(write(&key, self.lease, Some(Vec::new())))
            .await
            .unwrap();
        self.lease = client.range(key, GetOptions::new()).await.unwrap().kvs[0].mod_revision;
    }

    async fn round(&mut self, client: &EtcdClient, is_last: bool) {
        for _ in 0..NEW_OBJECTS {
            self.renew(client).await;
            let key = format!(
                "/registry/configmaps/shop/{}-{}",
                self.number,
                self.records.len()
            );
            let value = self.value();
            self.send(client, &key, 0, Some(value)).await;
            for _ in 0..3 {
                // Most requests concern recent objects, so that some others grow older than the log.
                let count = self.records.len();
                let is_recent = self.random.bool();
                let back = if is_recent { count.min(5) } else { count };
                let key = format!(
                    "/registry/configmaps/shop/{}-{}",
                    self.number,
                    count - 1 - self.random.usize(..back)
                );
                let stored = &self.records[&key].stored;
                let revision = match self.random.u8(..10) {
                    0..2 => 0,
                    2..4 => stored[self.random.usize(..stored.len())].0,
                    _ => stored.last().unwrap().0,
                };
                let value = (revision == 0 || self.random.u8(..3) > 0).then(|| self.value());
                // An API server reads an object before it deletes it, so it cannot delete one that is long gone.
                if value.is_some() || self.records[&key].exists || is_recent {
                    self.send(client, &key, revision, value).await;
                }
            }
        }
        let living = self.records.iter().filter(|it| is_last && it.1.exists);
        for (key, revision) in
            Vec::from_iter(living.map(|(key, it)| (key.clone(), it.stored.last().unwrap().0)))
        {
            self.send(client, &key, revision, None).await;
        }
    }
}

async fn connect(cluster: &EtcdProcesses, member: usize) -> EtcdClient {
    let [ca, cert, key] = cluster
        .client_files()
        .map(|it| Some(net::Pem::load("file", &it).unwrap()));
    let tls = net::client_config(&net::TlsMaterial {
        ca,
        cert,
        key,
        insecure: false,
    })
    .unwrap();
    let endpoint = Endpoint::parse(&cluster.endpoints()[member], true).unwrap();
    EtcdClient::connect(&Dialer::new(Arc::new(tls), PATIENCE), &endpoint, PATIENCE)
        .await
        .unwrap()
}

/// The leader logs updates that no follower gets, and the next leader replaces them. A start also purges old logs.
async fn lose_entries(cluster: &mut EtcdProcesses, lanes: &mut [Lane]) -> EtcdClient {
    let mut leader = 0;
    loop {
        let status = connect(cluster, leader).await.status().await.unwrap();
        if status.leader == status.header.member_id {
            break;
        }
        leader = (leader + 1) % 3;
    }
    let client = connect(cluster, leader)
        .await
        .with_timeout(Duration::from_millis(500));
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.iter().for_each(|it| cluster.kill(*it));
    let mut writes = Vec::new();
    for lane in lanes.iter_mut() {
        let value = lane.value();
        let (key, record) = lane.records.iter().rfind(|it| it.1.exists).unwrap();
        writes.push(client.txn(write(key, record.stored.last().unwrap().0, Some(value))));
    }
    assert!(join_all(writes).await.iter().all(Result::is_err));
    cluster.kill(leader);
    followers.iter().for_each(|it| cluster.join(*it).unwrap());
    lab::eventually("a new leader", || {
        cluster
            .etcdctl(followers[0])
            .args(["put", "/led", ""])
            .attempt()
            .map_err(|it| it.to_string())
    });
    cluster.join(leader).unwrap();
    cluster.wait_healthy().unwrap();
    connect(cluster, leader).await
}

fn describe(trace: &Trace, record: &Record, remains: &Remains) -> String {
    let lives = trace.lives.iter().map(|life| {
        let versions = life
            .versions
            .iter()
            .map(|it| (it.revision, it.until, it.value.is_some()));
        (Vec::from_iter(versions), life.end)
    });
    let revisions = Vec::from_iter(record.stored.iter().map(|it| it.0));
    format!(
        "it had {revisions:?}, and {:?} has {:?}",
        remains.log,
        Vec::from_iter(lives)
    )
}

/// Each deletion of a name is in a moment of its own, whose window selects that deletion alone.
fn check_moments(found: &[Resolved<'_>]) {
    for lives in found.chunk_by(|a, b| a.trace.key == b.trace.key) {
        let all = Vec::from_iter(lives.iter().map(|it| {
            let content = it
                .value
                .and_then(Object::parse)
                .map_or(Content::NameOnly, Content::Object);
            Instance::new(it.trace.key.clone(), content).deleted(it.deletion)
        }));
        let key = &all[0].key;
        let filter = Filter {
            selection: &Selection(vec![key.clone().into()]),
            labels: None,
            living: &BTreeSet::new(),
        };
        let within = |window| Moments::of(&all, &filter, window, &|_| Some(false));
        let moments = within(Window::default());
        assert_eq!(moments.obvious().is_none(), all.len() > 1, "{key}");
        for (number, moment) in moments.all.iter().enumerate() {
            assert_eq!(
                within(moment.window).obvious().unwrap().members[key],
                number,
                "{key}"
            );
        }
    }
}

/// Returns how many of the deleted objects have which evidence, and where the log begins.
fn check(cluster: &EtcdProcesses, member: usize, lanes: &[Lane]) -> (BTreeMap<String, usize>, u64) {
    let selection = Selection(vec![Pattern {
        namespace: Some("shop".to_owned()),
        ..Pattern::default()
    }]);
    let search = Search::Deleted {
        selection: selection.clone(),
        since: None,
    };
    let remains = Remains::read(
        &Location::Path(cluster.log(member).with_extension("")),
        &search,
    )
    .unwrap();
    let found = resolve(&remains, &selection, &|_, it| Object::parse(it));
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    for deletion in &found {
        by_key
            .entry(&deletion.trace.etcd_key)
            .or_default()
            .push(deletion);
    }
    let mut counts = BTreeMap::new();
    let mut count = |name: String| *counts.entry(name).or_default() += 1;
    for (key, record) in lanes.iter().flat_map(|it| &it.records) {
        let mut found = by_key.remove(key).unwrap_or_default();
        // Unlike an API server, a lane does not repeat a deletion that has failed. `undelete` sees that the object exists.
        let living = &record.stored[record.deletions.last().copied().unwrap_or(0)..];
        found.pop_if(|last| {
            let revision = last
                .trace
                .lives
                .last()
                .unwrap()
                .versions
                .last()
                .unwrap()
                .revision;
            living.iter().any(|it| Some(it.0) == revision)
                && last.trace.lives.last().unwrap().end != End::Open
        });
        // The log has the latest deletions.
        let mut open = &record.deletions[..];
        for (number, deletion) in found.iter().rev().enumerate() {
            let is_its = |it: &(i64, Vec<u8>)| deletion.value == Some(&it.1);
            let trace = || describe(deletion.trace, record, &remains);
            match deletion.evidence {
                Evidence::Last => {
                    let own = open.iter().rposition(|it| is_its(&record.stored[it - 1]));
                    let is_in_turn =
                        own.is_some_and(|it| it + number + 1 == record.deletions.len());
                    assert!(
                        is_in_turn,
                        "{key} had another value at its deletion {number} from the end, on member {member}: {}",
                        trace()
                    );
                    open = &open[..own.unwrap()];
                    if number > 0 {
                        count("Earlier".to_owned());
                    }
                }
                Evidence::Older => assert!(
                    record.stored.iter().any(is_its),
                    "{key} never had this value"
                ),
                Evidence::NameOnly => {}
            }
        }
        if !record.exists {
            count(
                found
                    .last()
                    .map_or("Missed".to_owned(), |it| format!("{:?}", it.evidence)),
            );
        }
    }
    check_moments(&found);
    (counts, remains.log.unwrap().first_index)
}

#[tokio::test]
async fn no_value_is_wrongly_called_the_last() {
    net::install_crypto();
    let flags = [
        "--max-wals=2",
        "--snapshot-count=500",
        "--election-timeout=1500",
    ];
    let mut cluster = EtcdProcesses::start_with(&EtcdRelease::Sid, 3, &flags).unwrap();
    let lane = |number| Lane {
        number,
        random: fastrand::Rng::with_seed(SEED + number as u64),
        records: BTreeMap::new(),
        lease: 0,
    };
    let mut lanes = Vec::from_iter((0..LANES).map(lane));
    let (mut client, mut last) = (connect(&cluster, 0).await, Default::default());
    for round in 1..=ROUNDS {
        join_all(
            lanes
                .iter_mut()
                .map(|it| it.round(&client, round == ROUNDS)),
        )
        .await;
        for _ in 0..16 {
            client
                .put(b"/filler".to_vec(), vec![0; 1 << 20])
                .await
                .unwrap();
        }
        client
            .compact(client.status().await.unwrap().header.revision)
            .await
            .unwrap();
        if round % 3 == 0 {
            client = lose_entries(&mut cluster, &mut lanes).await;
        }
        for member in 0..3 {
            // This read waits until the member has applied everything.
            connect(&cluster, member).await.value("/led").await.unwrap();
            last = check(&cluster, member, &lanes);
        }
        println!("round {round}: {last:?}");
    }
    let (mut counts, first_index): (BTreeMap<String, usize>, u64) = last;
    let earlier = counts.remove("Earlier");
    assert!(
        earlier > Some(100),
        "{earlier:?} earlier deletions of a name were proved"
    );
    assert_eq!(counts.values().sum::<usize>(), ROUNDS * LANES * NEW_OBJECTS);
    assert!(first_index > 1, "the log was never purged");
    assert!(counts["Last"] > 3000, "{counts:?}");
}
