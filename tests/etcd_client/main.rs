// SPDX-License-Identifier: Apache-2.0

//! Our etcd client compared with the `etcd-client` crate, for every RPC we use, against real servers.
//!
//! Reads must return the same values. A change made by one client must be visible to the other, and a
//! rejected request must give both the same message.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use etcd_api::wire::{
    Compare, CompareUnion, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use etcd_api::{Dialer, Endpoint, EtcdClient, EtcdError};
use lab::loopback::EtcdProcesses;
use lab::setup::{EtcdBinaries, EtcdRelease, ReferenceClient};
use lab::{PATIENCE, Run};
use model::{ListedMember, MemberId};
use net::{Pem, TlsMaterial};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

#[tokio::test]
async fn both_clients_agree_on_etcd_3_4() {
    compare(&EtcdRelease::default()).await;
}

#[tokio::test]
async fn both_clients_agree_on_the_newest_etcd() {
    compare(&EtcdRelease::Sid).await;
}

async fn compare(release: &EtcdRelease) {
    net::install_crypto();
    let mut cluster = EtcdProcesses::start(release, 1).unwrap();
    let mut first = Clients::connect(&cluster, 0).await;
    first.keys().await;
    first.transactions().await;
    first.leases().await;
    first.hashes().await;
    first.snapshots(EtcdBinaries::of(release).unwrap()).await;
    first.alarms().await;
    first.membership(&mut cluster).await;
    first.authentication(&cluster).await;
}

/// Repeats a step that depends on etcd's background work.
async fn eventually<T, E: Debug>(mut step: impl AsyncFnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match step().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn put(key: &str, value: &[u8], lease: i64) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.into(),
        lease,
    }
}

/// Both clients, connected to the same member.
struct Clients {
    ours: EtcdClient,
    reference: ReferenceClient,
}

impl Clients {
    async fn connect(cluster: &EtcdProcesses, index: usize) -> Self {
        let (url, files) = (&cluster.endpoints()[index], cluster.client_files());
        let reference = ReferenceClient::connect(url, &files).unwrap();
        let [ca, cert, key] = files.map(|file| Some(Pem::load("test", &file).unwrap()));
        let tls = net::client_config(&TlsMaterial {
            ca,
            cert,
            key,
            insecure: false,
        })
        .unwrap();
        let (dialer, endpoint) = (
            Dialer::new(Arc::new(tls), PATIENCE),
            Endpoint::parse(url, true).unwrap(),
        );
        let ours =
            eventually(async || EtcdClient::connect(&dialer, &endpoint, PATIENCE).await).await;
        Self { ours, reference }
    }

    #[track_caller]
    fn theirs(&mut self, call: &[&str]) -> Value {
        self.reference.call(call).unwrap()
    }

    #[track_caller]
    fn same_error<T: Debug>(&mut self, ours: Result<T, EtcdError>, call: &[&str]) {
        let Err(EtcdError::Server { message, .. }) = ours else {
            panic!("{call:?}: {ours:?}")
        };
        assert_eq!(Err(message), self.reference.call(call));
    }

    /// Compares the keys that start with `prefix`, and returns how many there are.
    async fn same_range(&mut self, prefix: &str, limit: i64) -> i64 {
        let end = format!("{prefix}~");
        let request = RangeRequest {
            key: prefix.into(),
            range_end: end.clone().into(),
            limit,
            ..RangeRequest::default()
        };
        let range = self.ours.range(request).await.unwrap();
        let kvs = range.kvs.iter().map(|kv| {
            json!([
                kv.key,
                kv.value,
                kv.create_revision,
                kv.mod_revision,
                kv.version,
                kv.lease
            ])
        });
        let ours =
            json!({ "kvs": kvs.collect::<Value>(), "more": range.more, "count": range.count });
        assert_eq!(
            ours,
            self.theirs(&["range", prefix, &end, &limit.to_string()])
        );
        range.count
    }

    async fn same_status(&mut self) -> Value {
        // The sizes change when etcd commits, so ours is taken between two equal readings.
        eventually(async || {
            let before = self.theirs(&["status"]);
            let ours = json!(self.ours.status().await.unwrap());
            if before != self.theirs(&["status"]) {
                return Err("the status keeps changing");
            }
            assert_eq!(ours, before);
            Ok(ours)
        })
        .await
    }

    async fn same_members(&mut self, returned: &[ListedMember]) {
        let theirs = self.theirs(&["member-list"]);
        assert_eq!(json!(returned), theirs);
        for linearizable in [false, true] {
            assert_eq!(
                json!(self.ours.member_list(linearizable).await.unwrap().1),
                theirs
            );
        }
    }

    async fn keys(&mut self) {
        self.theirs(&["put", "/k/ü", "first"]);
        self.theirs(&["put", "/k/large", &"x".repeat(100_000)]);
        self.theirs(&["put", "/k/ü", "second"]);
        self.ours.put(put("/k/empty", b"", 0)).await.unwrap();
        let written = self.ours.put(put("/k/ü", &[0, 255, 10], 0)).await.unwrap();
        assert_eq!(json!(written), self.theirs(&["read"]));
        assert_eq!(
            json!(self.ours.read(false).await.unwrap().header),
            self.theirs(&["read"])
        );
        assert_eq!(
            self.theirs(&["range", "/k/ü", "", "0"])["kvs"][0][1],
            json!([0, 255, 10])
        );
        assert_eq!(self.same_range("/k", 0).await, 3);
        self.same_range("/k", 1).await;
        self.same_error(self.ours.put(put("", b"", 0)).await, &["put", "", ""]);
    }

    async fn transactions(&mut self) {
        let ours = self.ours.clone();
        let txn = async |target, condition, operation| {
            let compare = vec![Compare {
                result: 0,
                target,
                key: "/lock".into(),
                union: Some(condition),
            }];
            let success = vec![RequestOp {
                request: Some(operation),
            }];
            ours.txn(TxnRequest {
                compare,
                success,
                failure: Vec::new(),
            })
            .await
            .unwrap()
            .succeeded
        };
        let write = || Operation::Put(put("/lock", b"ours", 0));
        let delete = || {
            Operation::DeleteRange(DeleteRangeRequest {
                key: "/lock".into(),
                range_end: Vec::new(),
            })
        };
        assert!(txn(1, CompareUnion::CreateRevision(0), write()).await);
        assert_eq!(self.theirs(&["create", "/lock"]), false);
        assert!(txn(3, CompareUnion::Value("ours".into()), delete()).await);
        assert_eq!(self.theirs(&["create", "/lock"]), true);
        assert!(!txn(1, CompareUnion::CreateRevision(0), write()).await);
        assert!(!txn(3, CompareUnion::Value("ours".into()), delete()).await);
        let revision = self.theirs(&["put", "/lock", "again"])["revision"]
            .as_i64()
            .unwrap();
        assert!(!txn(2, CompareUnion::ModRevision(revision - 1), delete()).await);
        assert!(txn(2, CompareUnion::ModRevision(revision), delete()).await);
        assert_eq!(self.same_range("/lock", 0).await, 0);
    }

    async fn leases(&mut self) {
        let lease = self
            .ours
            .lease_grant(Duration::from_secs(900))
            .await
            .unwrap();
        let id = lease.to_string();
        assert_eq!(self.theirs(&["lease-granted-ttl", &id]), 900);
        assert_eq!(
            self.ours.lease_keep_alive(lease).await.unwrap(),
            self.theirs(&["lease-keep-alive", &id])
        );
        self.ours.put(put("/leased", b"", lease)).await.unwrap();
        assert_eq!(self.same_range("/leased", 0).await, 1);
        self.ours.lease_revoke(lease).await.unwrap();
        assert_eq!(self.same_range("/leased", 0).await, 0);
        assert!(self.ours.lease_keep_alive(lease).await.unwrap() <= 0);
        self.same_error(self.ours.lease_revoke(lease).await, &["lease-revoke", &id]);
    }

    async fn hashes(&mut self) {
        self.theirs(&["compact", "3"]);
        for revision in [0, 5] {
            let ours = self.ours.hash_kv(revision).await.unwrap();
            assert_eq!(
                json!(ours),
                self.theirs(&["hash-kv", &revision.to_string()])
            );
        }
        for revision in [2, 9999] {
            self.same_error(
                self.ours.hash_kv(revision).await,
                &["hash-kv", &revision.to_string()],
            );
        }
    }

    async fn snapshots(&mut self, binaries: EtcdBinaries) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        // From 3.5 on, each snapshot commits a transaction, so only the contents can be equal.
        let tool = binaries.etcdutl.unwrap_or(binaries.etcdctl);
        let contents = || Run::new(&tool).call(["snapshot", "status", "-wjson", path]);
        eventually(async || {
            let theirs = (self.theirs(&["snapshot", path]), contents());
            let mut stream = self.ours.snapshot().await.unwrap();
            let (mut bytes, mut remaining) = (Vec::new(), Vec::new());
            while let Some((blob, left)) = stream.next().await.unwrap() {
                bytes.extend(blob);
                remaining.push(left);
            }
            let (database, checksum) = bytes.split_at(bytes.len() - 32);
            assert_eq!(&Sha256::digest(database)[..], checksum);
            std::fs::write(path, bytes).unwrap();
            let ours = (json!(remaining), contents());
            (ours == theirs).then_some(()).ok_or((ours, theirs))
        })
        .await;
    }

    async fn alarms(&mut self) {
        let status = self.same_status().await;
        for kind in ["NOSPACE", "CORRUPT"] {
            self.theirs(&["raise-alarm", kind, status["leader"].as_str().unwrap()]);
            let alarms = self.ours.alarms().await.unwrap();
            assert_eq!(json!(alarms), self.theirs(&["alarms"]));
            assert!(
                self.same_status().await["errors"]
                    .to_string()
                    .contains(kind)
            );
            self.same_error(self.ours.put(put("/k", b"", 0)).await, &["put", "/k", ""]);
            assert_eq!(self.ours.disarm(alarms[0]).await.unwrap(), alarms);
            assert_eq!(self.theirs(&["alarms"]), json!([]));
        }
    }

    async fn membership(&mut self, cluster: &mut EtcdProcesses) {
        let first = self.ours.status().await.unwrap().leader;
        let url = cluster.prepare_member().unwrap();
        let (added, members) = self.ours.member_add(vec![url.clone()], true).await.unwrap();
        let id = added.id.to_string();
        assert!(added.is_learner && members.contains(&added));
        self.same_members(&members).await;
        // An added member's id depends on its URL and the second, so repeating `url` can give either of two errors.
        let taken = &members.iter().find(|it| it.id == first).unwrap().peer_urls[0];
        self.same_error(
            self.ours.member_add(vec![taken.clone()], true).await,
            &["member-add", taken],
        );
        self.same_error(
            self.ours.member_promote(added.id).await,
            &["member-promote", &id],
        );
        self.same_error(self.ours.move_leader(added.id).await, &["move-leader", &id]);

        cluster.join(1).unwrap();
        let mut second = Self::connect(cluster, 1).await;
        assert_eq!(second.same_status().await["is_learner"], true);
        // A learner serves only serializable reads, which shows that the flag is sent.
        assert_eq!(
            json!(second.ours.read(true).await.unwrap().header),
            second.theirs(&["read", "serializable"])
        );
        second.same_error(second.ours.read(false).await, &["read"]);

        let members = eventually(async || self.ours.member_promote(added.id).await).await;
        assert!(members.iter().all(|member| !member.is_learner));
        self.same_members(&members).await;
        cluster.wait_healthy().unwrap();
        self.ours.move_leader(added.id).await.unwrap();
        assert_eq!(self.same_status().await["leader"], id);
        cluster.wait_healthy().unwrap();
        second.theirs(&["move-leader", &first.to_string()]);
        let members = eventually(async || self.ours.member_remove(added.id).await).await;
        assert_eq!(members.len(), 1);
        self.same_members(&members).await;
        self.same_error(
            self.ours.member_remove(MemberId(1)).await,
            &["member-remove", "1"],
        );
    }

    async fn authentication(&mut self, cluster: &EtcdProcesses) {
        for command in [
            "user add root:secret",
            "role add root",
            "user grant-role root root",
            "auth enable",
        ] {
            cluster.etcdctl(0).call(command.split(' '));
        }
        self.same_error(self.ours.read(false).await, &["read"]);
        let rejected = self.ours.authenticate("root", "wrong").await;
        self.same_error(rejected, &["authenticate", "root", "wrong"]);
        self.ours.authenticate("root", "secret").await.unwrap();
        self.theirs(&["authenticate", "root", "secret"]);
        assert_eq!(self.same_range("/k", 0).await, 3);
    }
}
