// SPDX-License-Identifier: Apache-2.0

//! Runs the command, and serves its result with real etcd.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lab::Output;
use serde_json::{Value, json};

use crate::db::etcd::{Etcd, binaries};
use crate::db::http::b64;
use crate::salvage::client::State;

/// Runs `salvage` with only the etcd of `release` in its PATH, or with none.
pub fn salvage(release: Option<&str>, inputs: &[PathBuf], file: &Path, flags: &[&str]) -> Output {
    let etcd = release.map(|release| binaries(release).etcd);
    let path = etcd.as_deref().and_then(Path::parent);
    Output::of(
        Command::new(lab::program!("kubectl-etcd_replace"))
            .env_clear()
            .env(
                "PATH",
                path.map_or(OsStr::new("/nonexistent"), Path::as_os_str),
            )
            // The replay must not take this for its own setting.
            .env("ETCD_DATA_DIR", &inputs[0])
            .arg("salvage")
            .args(inputs)
            .arg(file)
            .args(flags),
    )
}

/// Restores a snapshot with the tool of `release`, and returns the data directory.
pub fn restore(release: &str, snapshot: &Path, flags: &[&str]) -> PathBuf {
    let (binaries, data) = (binaries(release), snapshot.with_extension("restored"));
    let done = Command::new(binaries.etcdutl.unwrap_or(binaries.etcdctl))
        .args(["snapshot", "restore", "--name=m1"])
        .arg("--initial-cluster=m1=http://localhost:2380")
        .arg(snapshot)
        .arg("--data-dir")
        .arg(&data)
        .args(flags)
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{stderr}");
    data
}

pub fn start_restored(release: &str, snapshot: &Path) -> Etcd {
    let flags = [
        "--heartbeat-interval=10",
        "--election-timeout=100",
        "--unsafe-no-fsync",
    ];
    Etcd::start(release, &restore(release, snapshot, &[]), &flags)
}

/// The keys that etcd serves. The lease of each must exist, or the key would never expire.
pub fn served(etcd: &Etcd) -> State {
    let all = json!({ "key": b64([0]), "range_end": b64([0]) });
    let answer = etcd.call("/v3/kv/range", &all);
    let leases = etcd.call("/v3/lease/leases", &json!({}))["leases"].take();
    let leases: Vec<_> = lab::items_if_any(&leases).map(|l| &l["ID"]).collect();
    let bytes = |field: &Value| STANDARD.decode(field.as_str().unwrap_or_default()).unwrap();
    let pairs = lab::items_if_any(&answer["kvs"]).map(|kv| {
        assert!(kv.get("lease").is_none_or(|lease| leases.contains(&lease)));
        let key = String::from_utf8_lossy(&bytes(&kv["key"])).into_owned();
        (key, kv["value"].as_str().unwrap_or_default().into())
    });
    pairs.collect()
}
