// SPDX-License-Identifier: Apache-2.0

//! Fills large databases with a real etcd.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use etcd_api::{Dialer, Endpoint, EtcdClient, Txn, TxnOp};
use lab::loopback::EtcdProcesses;
use lab::{Lab, PATIENCE, Run, until};
use serde_json::Value;
use tokio::runtime::Runtime;

use super::labs::LARGE_PATIENCE;
use super::{Harness, Outcome};

/// The database file in a data directory.
pub const DATABASE: &str = "member/snap/db";
/// [`Filler::fill`] writes this many keys in one transaction. At four to a page, they take 1 MB.
pub const KEYS_PER_MB: u64 = 1000;

/// Writes many keys quickly.
pub struct Filler {
    client: EtcdClient,
    runtime: Runtime,
}

impl Filler {
    /// `tls` is the CA, a client certificate and its key.
    pub fn connect(url: &str, tls: [PathBuf; 3]) -> Outcome<Self> {
        net::install_crypto();
        let [ca, cert, key] = tls.map(|path| net::Pem::load("file", &path));
        let tls = net::TlsMaterial {
            ca: Some(ca?),
            cert: Some(cert?),
            key: Some(key?),
            insecure: false,
        };
        let dialer = Dialer::new(Arc::new(net::client_config(&tls)?), PATIENCE);
        let (runtime, endpoint) = (Runtime::new()?, Endpoint::parse(url, true)?);
        let client = runtime.block_on(EtcdClient::connect(&dialer, &endpoint, PATIENCE))?;
        Ok(Self { client, runtime })
    }

    /// Writes the key and the value of each number in one transaction.
    pub fn put(&self, numbers: Range<u64>, entry: impl Fn(u64) -> (String, Vec<u8>)) -> Outcome {
        let puts = numbers
            .map(entry)
            .map(|(key, value)| TxnOp::put(key, value, None));
        let txn = Txn::new().and_then(Vec::from_iter(puts));
        // A member stalls now and then under this load.
        until("a write", PATIENCE, || {
            let result = self.runtime.block_on(self.client.txn(txn.clone()));
            result.map_err(|error| format!("{error:?}"))
        })?;
        Ok(())
    }

    /// Writes [`KEYS_PER_MB`] numbered keys for each of `megabytes`.
    pub fn fill(&self, megabytes: Range<u64>, entry: impl Fn(u64) -> (String, Vec<u8>)) -> Outcome {
        for megabyte in megabytes {
            self.put(megabyte * KEYS_PER_MB..(megabyte + 1) * KEYS_PER_MB, &entry)?;
        }
        Ok(())
    }
}

/// Starts plain etcd processes that have room for a large database and keep little of their log.
pub fn cluster(release: &str, members: usize, flags: &[&str]) -> Outcome<(EtcdProcesses, Filler)> {
    let usual = [
        "--quota-backend-bytes=8589934592",
        "--max-txn-ops=1000",
        "--snapshot-count=50",
        "--max-wals=1",
    ];
    let cluster = EtcdProcesses::start_with(&release.parse()?, members, &[&usual, flags].concat())?;
    let filler = Filler::connect(&cluster.endpoints()[0], cluster.client_files())?;
    Ok((cluster, filler))
}

/// Returns the directory `name` of the cache, which `write` fills on its first use.
pub fn cached(
    bench: &Harness,
    name: &str,
    write: impl FnOnce(&Path) -> Outcome,
) -> Outcome<PathBuf> {
    let directory = bench.cache.join(name);
    if !directory.exists() {
        bench.note(&format!("filling {directory:?}"));
        let partial = directory.with_extension("part");
        empty(&partial)?;
        write(&partial)?;
        fs::rename(partial, &directory)?;
    }
    Ok(directory)
}

/// Returns a data directory that is filled as a Kubernetes cluster would: with objects of 1 to
/// 4 KiB, a tenth of them changed again, and compacted once on the way.
pub fn filled(bench: &Harness, megabytes: u64) -> Outcome<PathBuf> {
    cached(bench, &megabytes.to_string(), |directory| {
        let data_dir = format!("--data-dir={}", directory.display());
        // Every later release can restore the files of the oldest one.
        let (etcd, filler) = cluster("3.4.23", 1, &[&data_dir])?;
        // A key and its value take 2,620 bytes on average, and a transaction has ten.
        let transactions = megabytes * 1_000_000 / 26_200;
        for index in 0..transactions {
            filler.put(10 * index + 1..10 * index + 11, pod)?;
            if index == transactions / 2 {
                let read: Value = etcd.etcdctl(0).args(["get", "x", "-wjson"]).ok()?.parse()?;
                let revision = read["header"]["revision"].to_string();
                etcd.etcdctl(0).args(["compact", &revision]).ok()?;
            }
        }
        drop(filler);
        // etcd holds the lock on its database until it has written everything.
        etcd.signal(0, "TERM")?;
        Ok(File::open(directory.join(DATABASE))?.lock()?)
    })
}

fn pod(number: u64) -> (String, Vec<u8>) {
    // Every tenth write changes an earlier object.
    let object = if number.is_multiple_of(10) {
        number / 20
    } else {
        number
    };
    let size = 1024 + object.wrapping_mul(2_654_435_761) % 3072;
    let key = format!("/registry/pods/ns-{}/pod-{object}", object % 50);
    (key, vec![(number % 251 + 1) as u8; size as usize])
}

/// Gives every member of a Docker lab the database of [`filled`].
pub fn restore(lab: &Lab, filled: &Path) -> Outcome {
    for node in lab.members() {
        let _ = node.stop_etcd();
        // An earlier round has left containers under other names.
        let earlier = node.docker(["ps", "--all", "--quiet", "--filter=name=etcd-before-"]);
        for id in earlier.ok()?.lines() {
            node.docker(["rm", "--force", id]).ok()?;
        }
        let data = node.data_dir();
        empty(&data)?;
        Run::new(&lab.binaries().etcdctl)
            .args(["snapshot", "restore", "--skip-hash-check"])
            .arg(filled.join(DATABASE))
            .args(["--name", &node.member_name()])
            .args(["--initial-cluster", &lab::initial_cluster(lab.members())])
            .args(["--initial-cluster-token", "etcd-cluster-1"])
            .args(["--initial-advertise-peer-urls", &node.peer_url()])
            .arg("--data-dir=restored")
            .dir(&data)
            .within(LARGE_PATIENCE)
            .ok()?;
        fs::rename(data.join("restored/member"), data.join("member"))?;
        fs::remove_dir(data.join("restored"))?;
    }
    for node in lab.members() {
        node.start_etcd()?;
    }
    Ok(lab.wait_healthy(LARGE_PATIENCE)?)
}

/// Makes `directory` an empty directory.
pub fn empty(directory: &Path) -> lab::Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory).map_err(lab::LabError::file("remove", directory))?;
    }
    fs::create_dir_all(directory).map_err(lab::LabError::file("create", directory))
}

pub fn megabytes_of(file: &Path) -> lab::Result<f64> {
    let metadata = fs::metadata(file).map_err(lab::LabError::file("read", file))?;
    Ok(metadata.len() as f64 / 1e6)
}
