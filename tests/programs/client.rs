// SPDX-License-Identifier: Apache-2.0

//! Our etcd client compared with etcd's JSON gateway and with etcdctl, for every RPC we use, against real servers.
//!
//! Reads must return the same values. A change made by one client must be visible to the other, and a
//! rejected request must give both the same message.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use etcd_api::{
    Compare, CompareOp, Dialer, Endpoint, EtcdClient, EtcdError, GetOptions, PutOptions, Txn, TxnOp,
};
use futures_util::TryStreamExt as _;
use lab::loopback::EtcdProcesses;
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Gateway, PATIENCE, Run};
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
    first.hashes(&cluster).await;
    first
        .snapshots(&cluster, EtcdBinaries::of(release).unwrap())
        .await;
    first.watches().await;
    first.alarms().await;
    first.membership(&mut cluster).await;
    first.authentication(&cluster).await;
    first.closed_connection(&mut cluster).await;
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

fn bytes(value: impl AsRef<[u8]>) -> String {
    BASE64_STANDARD.encode(value)
}

/// The gateway writes 64-bit numbers as strings, and omits zeros.
fn number(value: &Value) -> u64 {
    value.as_str().map_or(0, |text| text.parse().unwrap())
}

fn hex(value: &Value) -> String {
    format!("{:x}", number(value))
}

/// A field that the gateway omits if it has its default value.
fn or(value: &Value, default: Value) -> Value {
    if value.is_null() {
        default
    } else {
        value.clone()
    }
}

/// The header of a response, with the names of the plugins' JSON.
fn header(response: &Value) -> Value {
    let header = &response["header"];
    json!({
        "cluster_id": hex(&header["cluster_id"]),
        "member_id": hex(&header["member_id"]),
        "revision": number(&header["revision"]),
        "raft_term": number(&header["raft_term"]),
    })
}

#[track_caller]
fn message<T: Debug>(ours: Result<T, EtcdError>) -> String {
    match ours {
        Err(EtcdError::Server { message, .. }) => message,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn same_error_as_etcdctl<T: Debug>(ours: Result<T, EtcdError>, etcdctl: Run) {
    lab::assert_contains(&etcdctl.attempt().unwrap_err(), &message(ours));
}

/// Both clients, connected to the same member.
struct Clients {
    ours: EtcdClient,
    gateway: Gateway,
}

impl Clients {
    async fn connect(cluster: &EtcdProcesses, index: usize) -> Self {
        let (url, files) = (&cluster.endpoints()[index], cluster.client_files());
        let gateway = Gateway {
            url: url.clone(),
            tls: files.clone(),
        };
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
        eventually(async || gateway.call("maintenance/status", &json!({}))).await;
        Self { ours, gateway }
    }

    #[track_caller]
    fn theirs(&self, path: &str, request: Value) -> Value {
        self.gateway.call(path, &request).unwrap()
    }

    #[track_caller]
    fn their_put(&self, key: &str, value: &str) -> u64 {
        let response = self.theirs("kv/put", json!({"key": bytes(key), "value": bytes(value)}));
        number(&response["header"]["revision"])
    }

    #[track_caller]
    fn same_error<T: Debug>(&self, ours: Result<T, EtcdError>, path: &str, request: Value) {
        assert_eq!(Err(message(ours)), self.gateway.call(path, &request));
    }

    /// Compares the keys that start with `prefix`, and returns how many there are.
    async fn same_range(&self, prefix: &str, limit: i64) -> i64 {
        let end = format!("{prefix}~");
        let options = GetOptions::new().with_range(&end[..]).with_limit(limit);
        let ours = self.ours.range(prefix, options).await.unwrap();
        let request = json!({"key": bytes(prefix), "range_end": bytes(end), "limit": limit});
        let theirs = self.theirs("kv/range", request);
        let our_pairs = ours.kvs.iter().map(|kv| {
            let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            json!([bytes(&kv.key), bytes(&kv.value), numbers])
        });
        let their_pairs = lab::items_if_any(&theirs["kvs"]).map(|kv| {
            let numbers = ["create_revision", "mod_revision", "version", "lease"];
            json!([
                kv["key"],
                or(&kv["value"], json!("")),
                numbers.map(|it| number(&kv[it]))
            ])
        });
        assert_eq!(Value::from_iter(our_pairs), Value::from_iter(their_pairs));
        assert_eq!(ours.more, theirs["more"] == true);
        assert_eq!(ours.count.cast_unsigned(), number(&theirs["count"]));
        ours.count
    }

    async fn same_status(&self) -> Value {
        // The sizes change when etcd commits, so ours is taken between two equal readings.
        eventually(async || {
            let theirs = self.theirs("maintenance/status", json!({}));
            let ours = json!(self.ours.status().await.unwrap());
            if theirs != self.theirs("maintenance/status", json!({})) {
                return Err("the status keeps changing");
            }
            let expected = json!({
                "header": header(&theirs),
                "version": theirs["version"],
                "db_size_bytes": number(&theirs["dbSize"]),
                "db_size_in_use_bytes": number(&theirs["dbSizeInUse"]),
                "db_size_quota_bytes": number(&theirs["dbSizeQuota"]),
                "storage_version": or(&theirs["storageVersion"], json!("")),
                "leader": hex(&theirs["leader"]),
                "raft_index": number(&theirs["raftIndex"]),
                "raft_term": number(&theirs["raftTerm"]),
                "raft_applied_index": number(&theirs["raftAppliedIndex"]),
                "errors": or(&theirs["errors"], json!([])),
                "is_learner": theirs["isLearner"] == true,
            });
            assert_eq!(ours, expected);
            Ok(ours)
        })
        .await
    }

    async fn same_members(&self, returned: &[ListedMember]) {
        let list = self.theirs("cluster/member/list", json!({}));
        let theirs = Value::from_iter(lab::items(&list["members"]).map(|member| {
            json!({
                "id": hex(&member["ID"]),
                "name": or(&member["name"], json!("")),
                "peer_urls": member["peerURLs"],
                "client_urls": or(&member["clientURLs"], json!([])),
                "is_learner": member["isLearner"] == true,
            })
        }));
        assert_eq!(json!(returned), theirs);
        for linearizable in [false, true] {
            assert_eq!(
                json!(self.ours.member_list(linearizable).await.unwrap().1),
                theirs
            );
        }
    }

    async fn keys(&self) {
        self.their_put("/k/ü", "first");
        self.their_put("/k/large", &"x".repeat(100_000));
        self.their_put("/k/ü", "second");
        self.ours.put("/k/empty".into(), Vec::new()).await.unwrap();
        let written = self.ours.put("/k/ü".into(), vec![0, 255, 10]).await;
        let theirs = self.theirs("kv/range", json!({"key": bytes("/k/ü")}));
        assert_eq!(theirs["kvs"][0]["value"], bytes([0, 255, 10]));
        assert_eq!(json!(written.unwrap()), header(&theirs));
        let read = self.ours.read(false).await.unwrap();
        assert_eq!(json!(read.header), header(&theirs));
        assert_eq!(self.same_range("/k", 0).await, 3);
        self.same_range("/k", 1).await;
        let rejected = self.ours.put(Vec::new(), Vec::new()).await;
        self.same_error(rejected, "kv/put", json!({}));

        // This is more than tonic accepts by default.
        for number in 0..5 {
            self.their_put(&format!("/big/{number}"), &"x".repeat(1 << 20));
        }
        assert_eq!(self.same_range("/big", 0).await, 5);
    }

    async fn transactions(&self) {
        let txn = async |condition, operation| {
            let txn = Txn::new().when([condition]).and_then([operation]);
            self.ours.txn(txn).await.unwrap()
        };
        let is_missing = || Compare::create_revision("/lock", CompareOp::Equal, 0);
        let is_ours = || Compare::value("/lock", CompareOp::Equal, "ours");
        let write = || TxnOp::put("/lock", "ours", None);
        let delete = || TxnOp::delete("/lock", None);
        assert!(txn(is_missing(), write()).await);
        assert_eq!(self.same_range("/lock", 0).await, 1);
        assert!(txn(is_ours(), delete()).await);
        assert_eq!(self.same_range("/lock", 0).await, 0);
        self.their_put("/lock", "theirs");
        assert!(!txn(is_missing(), write()).await);
        assert!(!txn(is_ours(), delete()).await);
        assert_eq!(self.ours.value("/lock").await.unwrap().unwrap(), b"theirs");
    }

    async fn leases(&self) {
        let ttl = Duration::from_secs(900);
        let lease = self.ours.lease_grant(ttl).await.unwrap();
        let id = json!({"ID": lease.to_string()});
        let theirs = self.theirs("lease/timetolive", id.clone());
        assert_eq!(number(&theirs["grantedTTL"]), 900);
        self.ours.lease_keep_alive(lease).await.unwrap();
        let put = TxnOp::put("/leased", "", Some(PutOptions::new().with_lease(lease)));
        self.ours.txn(Txn::new().and_then([put])).await.unwrap();
        assert_eq!(self.same_range("/leased", 0).await, 1);
        self.ours.lease_revoke(lease).await.unwrap();
        assert_eq!(self.same_range("/leased", 0).await, 0);
        let renewal = self.ours.lease_keep_alive(lease).await;
        assert_eq!(message(renewal), "lease not found");
        self.same_error(self.ours.lease_revoke(lease).await, "lease/revoke", id);
    }

    /// The gateway of etcd 3.4 has no path for HashKV.
    async fn hashes(&self, cluster: &EtcdProcesses) {
        self.ours.compact(3).await.unwrap();
        self.ours.defragment().await.unwrap();
        let etcdctl = |revision: i64| {
            let flag = format!("--rev={revision}");
            cluster
                .etcdctl(0)
                .args(["endpoint", "hashkv", "-wjson", &flag])
        };
        for revision in [0, 5] {
            let ours = self.ours.hash_kv(revision).await.unwrap();
            let theirs: Value = etcdctl(revision).succeed().parse().unwrap();
            assert_eq!(theirs[0]["HashKV"]["hash"], ours.hash);
            assert_eq!(theirs[0]["HashKV"]["compact_revision"], 3);
            assert_eq!(ours.compact_revision, 3);
        }
        for revision in [2, 9999] {
            same_error_as_etcdctl(self.ours.hash_kv(revision).await, etcdctl(revision));
        }
    }

    async fn snapshots(&self, cluster: &EtcdProcesses, binaries: EtcdBinaries) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        // From 3.5 on, each snapshot commits a transaction, so only the contents can be equal.
        let tool = binaries.etcdutl.unwrap_or(binaries.etcdctl);
        let contents = || Run::new(&tool).call(["snapshot", "status", "-wjson", path]);
        eventually(async || {
            cluster.etcdctl(0).call(["snapshot", "save", path]);
            let theirs = contents();
            let mut stream = self.ours.snapshot().await.unwrap();
            let (mut bytes, mut total) = (Vec::new(), None);
            while let Some((blob, left)) = stream.next().await.unwrap() {
                total.get_or_insert(blob.len() as u64 + left);
                bytes.extend(blob);
            }
            let (database, checksum) = bytes.split_at(bytes.len() - 32);
            assert_eq!(&Sha256::digest(database)[..], checksum);
            assert_eq!(total, Some(database.len() as u64));
            std::fs::write(path, bytes).unwrap();
            let ours = contents();
            (ours == theirs).then_some(()).ok_or((ours, theirs))
        })
        .await;
    }

    async fn watches(&self) {
        let revision = self.their_put("/watched", "value").cast_signed();
        let mut watch = self.ours.watch_all(revision).await.unwrap();
        let mut events = Vec::new();
        while events.is_empty() {
            events = watch.try_next().await.unwrap().unwrap().events;
        }
        let pair = events.remove(0).kv.unwrap();
        assert_eq!(
            (&pair.key[..], pair.mod_revision),
            (&b"/watched"[..], revision)
        );
    }

    async fn alarms(&self) {
        let leader = self.ours.status().await.unwrap().leader;
        for kind in ["NOSPACE", "CORRUPT"] {
            let raise =
                json!({"action": "ACTIVATE", "memberID": leader.0.to_string(), "alarm": kind});
            self.theirs("maintenance/alarm", raise);
            let alarms = self.ours.alarms().await.unwrap();
            assert_eq!(json!(alarms), json!([{"member_id": leader, "kind": kind}]));
            lab::assert_contains(&self.same_status().await["errors"].to_string(), kind);
            let rejected = self.ours.put("/k".into(), Vec::new()).await;
            self.same_error(rejected, "kv/put", json!({"key": bytes("/k")}));
            assert_eq!(self.ours.disarm(alarms[0]).await.unwrap(), alarms);
            assert!(self.theirs("maintenance/alarm", json!({}))["alarms"].is_null());
        }
    }

    async fn membership(&self, cluster: &mut EtcdProcesses) {
        let first = self.ours.status().await.unwrap().leader;
        let url = cluster.prepare_member().unwrap();
        let (added, members) = self.ours.member_add(vec![url.clone()], true).await.unwrap();
        let id = added.id.0.to_string();
        assert!(added.is_learner && members.contains(&added));
        self.same_members(&members).await;
        // An added member's id depends on its URL and the second, so repeating `url` can give either of two errors.
        let taken = &members.iter().find(|it| it.id == first).unwrap().peer_urls;
        let rejected = self.ours.member_add(taken.clone(), true).await;
        let request = json!({"peerURLs": taken, "isLearner": true});
        self.same_error(rejected, "cluster/member/add", request);
        let rejected = self.ours.member_promote(added.id).await;
        self.same_error(rejected, "cluster/member/promote", json!({"ID": id}));
        let (rejected, transfer) = (
            self.ours.move_leader(added.id).await,
            "maintenance/transfer-leadership",
        );
        self.same_error(rejected, transfer, json!({"targetID": id}));

        cluster.join(1).unwrap();
        let second = Self::connect(cluster, 1).await;
        assert_eq!(second.same_status().await["is_learner"], true);
        // A learner serves only serializable reads, which shows that the flag is sent.
        let theirs = second.theirs("kv/range", json!({"key": bytes("x"), "serializable": true}));
        assert_eq!(
            json!(second.ours.read(true).await.unwrap().header),
            header(&theirs)
        );
        second.same_error(
            second.ours.read(false).await,
            "kv/range",
            json!({"key": bytes("x")}),
        );

        let members = eventually(async || self.ours.member_promote(added.id).await).await;
        assert!(members.iter().all(|member| !member.is_learner));
        self.same_members(&members).await;
        cluster.wait_healthy().unwrap();
        self.ours.move_leader(added.id).await.unwrap();
        assert_eq!(self.same_status().await["leader"], added.id.to_string());
        cluster.wait_healthy().unwrap();
        second.theirs(transfer, json!({"targetID": first.0.to_string()}));
        self.member_list_without_a_quorum(cluster).await;
        let members = eventually(async || self.ours.member_remove(added.id).await).await;
        assert_eq!(members.len(), 1);
        self.same_members(&members).await;
        let rejected = self.ours.member_remove(MemberId(1)).await;
        self.same_error(rejected, "cluster/member/remove", json!({"ID": "1"}));
    }

    /// Only the linearizable list needs a quorum, which shows that its flag is sent. etcd 3.4 ignores the flag.
    async fn member_list_without_a_quorum(&self, cluster: &EtcdProcesses) {
        let ignores_flag = self
            .ours
            .status()
            .await
            .unwrap()
            .version
            .starts_with("3.4.");
        cluster.signal(1, "STOP").unwrap();
        self.ours.member_list(false).await.unwrap();
        let impatient = self.ours.with_timeout(Duration::from_secs(2));
        assert_eq!(impatient.member_list(true).await.is_ok(), ignores_flag);
        cluster.signal(1, "CONT").unwrap();
        cluster.wait_healthy().unwrap();
    }

    /// With authentication, the gateway rejects every client certificate that has a name.
    async fn authentication(&mut self, cluster: &EtcdProcesses) {
        for command in [
            "user add root:secret",
            "role add root",
            "user grant-role root root",
            "auth enable",
        ] {
            cluster.etcdctl(0).call(command.split(' '));
        }
        let get = || cluster.etcdctl(0).args(["get", "health"]);
        same_error_as_etcdctl(self.ours.read(false).await, get());
        let rejected = self.ours.authenticate("root", "wrong").await;
        same_error_as_etcdctl(rejected, get().arg("--user=root:wrong"));
        let anonymous = self.ours.clone();
        self.ours.authenticate("root", "secret").await.unwrap();
        assert!(anonymous.value("/lock").await.is_err());
        for client in [&self.ours, &anonymous.with_token_of(&self.ours)] {
            assert_eq!(client.value("/lock").await.unwrap().unwrap(), b"theirs");
            assert_eq!(client.member_list(true).await.unwrap().1.len(), 1);
            client.snapshot().await.unwrap().next().await.unwrap();
        }
    }

    /// A lost connection must never look like an answer from etcd, because the call may have had its effect.
    async fn closed_connection(&self, cluster: &mut EtcdProcesses) {
        cluster.kill(0);
        for _ in 0..3 {
            let errors = [
                self.ours.status().await.unwrap_err(),
                self.ours.member_list(true).await.unwrap_err(),
            ];
            for error in errors {
                assert!(matches!(error, EtcdError::Broken { .. }), "{error:?}");
            }
        }
    }
}
