// SPDX-License-Identifier: Apache-2.0

//! What a user sees in the cases that the seeded damage does not cover.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use lab::Output;

use crate::db::etcd::{db_of, number};
use crate::salvage::client::Client;
use crate::salvage::command::{salvage, served, start_restored};
use crate::salvage::recording::{
    BATCH_LIMIT, Cluster, PAGE_BYTES, copy_member, log_bytes, segments,
};

const RELEASE: &str = "3.5.16";
/// The last writes of a killed member. They do not fill a batch, so only its log has them.
const UNCOMMITTED: i64 = BATCH_LIMIT - 1;

/// The files of a killed member whose log was purged, and a backup that this log continues.
struct Killed {
    directory: tempfile::TempDir,
    client: Client,
}

impl Killed {
    fn new(last_act: impl FnOnce(&Cluster)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(RELEASE, 1, directory.path());
        let (etcd, mut client) = (&cluster.members[0], Client::new(7));
        (0..300).for_each(|_| client.create(etcd));
        cluster.fill_first_segment();
        client.steps(etcd, 20);
        etcd.save_snapshot(&directory.path().join("backup.db"));
        for _ in 0..2 {
            client.compact(etcd);
            client.steps(etcd, 150);
        }
        // A snapshot commits the pending changes, so the next batch starts empty.
        etcd.save_snapshot(&directory.path().join("commit.db"));
        (0..UNCOMMITTED).for_each(|_| client.create(etcd));
        last_act(&cluster);
        let data = cluster.directories[0].clone();
        drop(cluster);
        fs::remove_file(&segments(&data)[0]).unwrap();
        Self { directory, client }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn copy(&self, name: &str) -> PathBuf {
        copy_member(&self.path("m0"), &self.path(name), true);
        self.path(name)
    }

    /// Salvages without any flag, and expects every acknowledged write.
    fn assert_exact(&self, inputs: &[PathBuf]) -> Output {
        let file = inputs[0].with_extension("db");
        let ran = salvage(Some(RELEASE), inputs, &file, &[]);
        ran.assert_exit(0, &[]);
        let acknowledged = &self.client.acknowledged;
        // The rest of the claim depends on whether each key has a second copy.
        ran.assert_stdout("A complete tree was found.");
        let claim = format!("revision {}.", acknowledged.revision());
        let words: Vec<_> = ran.stdout.split_whitespace().collect();
        assert!(words.join(" ").contains(&claim), "{}", ran.stdout);
        assert!(served(&start_restored(RELEASE, &file)) == acknowledged.state_at(i64::MAX));
        ran
    }
}

fn overwrite(path: &Path, offset: u64, bytes: &[u8]) {
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(bytes, offset).unwrap();
}

/// Zeroes every page that contains `text`.
fn destroy(data: &Path, text: &[u8]) {
    let mut bytes = fs::read(db_of(data)).unwrap();
    for page in bytes.chunks_mut(PAGE_BYTES) {
        if page.windows(text.len()).any(|window| window == text) {
            page.fill(0);
        }
    }
    fs::write(db_of(data), bytes).unwrap();
}

#[test]
fn a_member_that_cannot_start_is_salvaged_and_a_loss_needs_consent() {
    let killed = Killed::new(|_| ());
    let acknowledged = &killed.client.acknowledged;

    let data = killed.copy("no-raft-snapshot");
    for path in lab::paths_in(data.join("member/snap")) {
        if path != db_of(&data) {
            fs::write(path, "").unwrap();
        }
    }
    overwrite(&db_of(&data), 0, &[0; 2 * PAGE_BYTES]);
    let before = fs::read(db_of(&data)).unwrap();
    let ran = killed.assert_exact(std::slice::from_ref(&data));
    ran.assert_stdout("  secrets\n");
    assert!(!ran.stdout.contains("acknowledged"), "{}", ran.stdout);
    assert!(before == fs::read(db_of(&data)).unwrap());
    let file = data.with_extension("db");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o77, 0);
    let again = salvage(Some(RELEASE), std::slice::from_ref(&data), &file, &[]);
    again.assert_exit(2, &["already exists"]);

    let file = killed.path("without-etcd.db");
    let ran = salvage(None, &[data], &file, &["-ojson", "--accept-data-loss"]);
    ran.assert_exit(0, &[]);
    let revision = acknowledged.revision() - UNCOMMITTED;
    assert_eq!(number(&ran.json()["revision"]), revision);
    assert_eq!(number(&ran.json()["writes_left_out"]), UNCOMMITTED);
    ran.assert_stderr("--etcd-binary");
    assert!(served(&start_restored(RELEASE, &file)) == acknowledged.state_at(revision));

    let data = killed.copy("bad-checksum");
    let segment = segments(&data).pop().unwrap();
    let log = fs::read(&segment).unwrap();
    let middle = log_bytes(&data) as usize / 2;
    let key = log[middle..]
        .windows(9)
        .position(|text| text == b"/registry");
    overwrite(&segment, (middle + key.unwrap()) as u64, b"x");
    killed.assert_exact(&[data]);

    // The oldest objects never change, so the purged log has nothing about them.
    let data = killed.copy("lost-key");
    destroy(&data, b"/default/object-20\x10");
    let file = killed.path("refused.db");
    let ran = salvage(Some(RELEASE), std::slice::from_ref(&data), &file, &[]);
    assert!(ran.code == Some(3) && !file.exists(), "{}", ran.stdout);
    ran.assert_stdout("Keys may be missing");
    ran.assert_stderr("--accept-data-loss");
    killed.assert_exact(&[data, killed.path("backup.db")]);

    // The log still has the newest objects.
    let data = killed.copy("from-log");
    let state = acknowledged.state_at(i64::MAX);
    let compacted = acknowledged.state_at(330);
    let mut keys = compacted
        .keys()
        .filter(|key| state.get(*key) == compacted.get(*key));
    let older = acknowledged.state_at(301);
    let key = keys
        .find(|key| older.get(*key) != compacted.get(*key))
        .unwrap();
    destroy(&data, format!("{key}\x10").as_bytes());
    let file = killed.path("accepted.db");
    let ran = salvage(
        Some(RELEASE),
        &[data],
        &file,
        &["--accept-data-loss", "-ojson"],
    );
    let review = fs::read_to_string(ran.json()["review_file"].as_str().unwrap()).unwrap();
    assert!(review.contains(&format!("{key}\twas taken")), "{review}");
    assert!(served(&start_restored(RELEASE, &file))[key] == state[key]);

    let names = fs::read_dir(killed.path("")).unwrap().flatten();
    let mut names = names.map(|entry| entry.file_name().into_string().unwrap());
    assert_eq!(names.find(|name| name.starts_with(".salvage")), None);
}

#[test]
fn authentication_stays_on_and_is_never_dropped_and_clusters_are_not_mixed() {
    let killed = Killed::new(|cluster| {
        let etcd = &cluster.members[0];
        etcd.etcdctl(&["user", "add", "root:s3cret"]);
        etcd.etcdctl(&["auth", "enable"]);
        etcd.etcdctl(&["--user=root:s3cret", "put", "last", "write"]);
    });
    let data = killed.copy("auth");
    overwrite(&db_of(&data), 0, &[0; 2 * PAGE_BYTES]);
    let file = killed.path("auth.db");
    let ran = salvage(Some(RELEASE), std::slice::from_ref(&data), &file, &[]);
    ran.assert_exit(0, &[]);
    let restored = crate::salvage::command::restore(RELEASE, &file, &[]);
    let report = db_report::inspect(&restored, &Default::default(), &|_| ()).unwrap();
    let state = report.database.unwrap().state.unwrap();
    assert!(state.identity.auth_is_enabled);
    let keys = killed.client.acknowledged.state_at(i64::MAX).len() as u64;
    assert_eq!(state.content.unwrap().live_keys, keys + 1);

    let refused = |inputs: &[PathBuf], reason: &str| {
        let file = killed.path("refused.db");
        let ran = salvage(Some(RELEASE), inputs, &file, &["--accept-data-loss"]);
        let words: Vec<_> = ran.stderr.split_whitespace().collect();
        assert!(words.join(" ").contains(reason), "{}", ran.stderr);
        assert!(ran.code == Some(3) && !file.exists());
    };
    destroy(&data, b"authUsers");
    refused(&[data], "authentication data");

    let other = tempfile::tempdir().unwrap();
    let stranger = Cluster::start(RELEASE, 1, other.path());
    let snapshot = other.path().join("stranger.db");
    stranger.members[0].save_snapshot(&snapshot);
    let directory = stranger.directories[0].clone();
    drop(stranger);
    refused(&[killed.path("m0"), directory], "different clusters");
    refused(&[killed.path("m0"), snapshot], "different clusters");
}
