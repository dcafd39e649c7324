// SPDX-License-Identifier: Apache-2.0

//! Records a history on real etcd once, so that many kinds of damage can be tried on its files.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use lab::Output;
use tempfile::TempDir;

use crate::db::etcd::{Etcd, db_of};
use crate::salvage::bolt::Bolt;
use crate::salvage::client::{Client, State};
use crate::salvage::command::salvage;
use crate::salvage::recording::{Cluster, Cut, PAGE_BYTES, log_bytes, segments};

pub const ROOT: &str = "root:rootpw";
/// These keys are written first and never change.
pub const OLDEST: &str = "/registry/secrets/default/oldest";
pub const LARGE: &str = "/registry/configmaps/default/large";

pub fn releases() -> impl Iterator<Item = &'static str> {
    let all = ["3.5.16", "3.4.23"].into_iter();
    all.take(if lab::is_exhaustive() { 2 } else { 1 })
}

/// A running cluster and its operator.
pub struct Operator {
    pub cluster: Cluster,
    pub client: Client,
    release: &'static str,
    backups: Vec<PathBuf>,
    has_auth: bool,
    directory: TempDir,
}

impl Operator {
    pub fn start(release: &'static str, members: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::with_snapshot_count(release, members, directory.path(), 50);
        let (etcd, mut client) = (&cluster.members[0], Client::new(members as u64));
        client.create(etcd);
        client.delete_newest(etcd);
        client.create_fixed(etcd, OLDEST, b"oldest");
        client.create_fixed(etcd, LARGE, &[b'L'; 5 * PAGE_BYTES]);
        // These are enough for a tree of three levels.
        (0..260).for_each(|_| client.create(etcd));
        client.compact(etcd);
        Self {
            cluster,
            client,
            release,
            backups: Vec::new(),
            has_auth: false,
            directory,
        }
    }

    pub fn etcd(&self) -> &Etcd {
        &self.cluster.members[0]
    }

    pub fn work(&mut self) {
        let etcd = &self.cluster.members[0];
        self.client.steps(etcd, 40);
        self.client.compact(etcd);
        self.client.steps(etcd, 20);
    }

    pub fn back_up(&mut self) -> PathBuf {
        let path = self
            .directory
            .path()
            .join(format!("backup-{}.db", self.backups.len()));
        self.etcd().save_snapshot(&path);
        self.backups.push(path.clone());
        path
    }

    /// Also sends a deletion that etcd logs and then denies.
    pub fn enable_auth(&mut self) {
        self.etcd().etcdctl(&["user", "add", ROOT]);
        self.etcd().etcdctl(&["auth", "enable"]);
        let request = serde_json::json!({ "key": crate::db::http::b64(OLDEST) });
        crate::db::http::post(self.etcd().port, "/v3/kv/deleterange", &request).unwrap_err();
        self.has_auth = true;
    }

    /// Cuts the power during further writes.
    pub fn cut(mut self, compacts: bool) -> Recorded {
        let step: fn(&mut Client, &Etcd) = match self.has_auth {
            true => |client, etcd| client.create_as(etcd, ROOT),
            false => Client::step,
        };
        let cut = self
            .cluster
            .cut_with(&mut self.client, "cut", compacts, step);
        for member in &cut.members {
            // Reading 64 MB of preallocated space would take most of the time of each case.
            let last = File::options()
                .write(true)
                .open(segments(&member.directory).pop().unwrap());
            last.unwrap()
                .set_len(log_bytes(&member.directory).next_multiple_of(4096) + 65536)
                .unwrap();
        }
        Recorded {
            expected: cut.acknowledged.state_at(i64::MAX),
            cut,
            release: self.release,
            backups: self.backups,
            _directory: self.directory,
        }
    }
}

pub struct Recorded {
    pub release: &'static str,
    pub cut: Cut,
    pub expected: State,
    pub backups: Vec<PathBuf>,
    _directory: TempDir,
}

impl Recorded {
    pub fn database(&self, member: usize) -> Bolt<'_> {
        Bolt(self.cut.members[member].images.last().unwrap())
    }

    pub fn case(&self) -> Case<'_> {
        Case {
            recorded: self,
            inputs: Vec::new(),
            directory: tempfile::tempdir().unwrap(),
        }
    }

    /// A case with the files of the first member.
    pub fn damaged(&self, damage: impl FnOnce(&mut Vec<u8>)) -> Case<'_> {
        self.case().with_member(0, damage)
    }
}

pub fn lose_metas(bytes: &mut [u8]) {
    bytes[..2 * PAGE_BYTES].fill(0);
}

/// The damaged inputs of one salvage.
pub struct Case<'a> {
    recorded: &'a Recorded,
    pub inputs: Vec<PathBuf>,
    pub directory: TempDir,
}

impl Case<'_> {
    pub fn with_member(self, member: usize, damage: impl FnOnce(&mut Vec<u8>)) -> Self {
        let data = self.directory.path().join(format!("m{member}"));
        crate::db::etcd::copy_dir(&self.recorded.cut.members[member].directory, &data);
        let mut bytes = self.recorded.database(member).0.to_vec();
        damage(&mut bytes);
        fs::write(db_of(&data), bytes).unwrap();
        self.with(&data)
    }

    pub fn with(mut self, path: &Path) -> Self {
        self.inputs.push(path.to_owned());
        self
    }

    pub fn file(&self) -> PathBuf {
        self.directory.path().join("out.db")
    }

    pub fn result(&self) -> Vec<u8> {
        fs::read(self.file()).unwrap()
    }

    /// The content of the list `review` or `unconfirmed`.
    pub fn list(&self, name: &str) -> String {
        fs::read_to_string(self.file().with_extension(format!("db.{name}.txt"))).unwrap_or_default()
    }

    pub fn run_with(&self, etcd: Option<&str>, flags: &[&str]) -> Output {
        let _ = fs::remove_file(self.file());
        let ran = salvage(etcd, &self.inputs, &self.file(), flags);
        assert_eq!(self.file().exists(), ran.code == Some(0));
        ran
    }

    pub fn run(&self, flags: &[&str]) -> Output {
        self.run_with(Some(self.recorded.release), flags)
    }

    /// Whether the result has the cluster's authentication data. etcd 3.4 hashes a password again
    /// in a replay, with a new salt.
    pub fn has_same_auth(&self) -> bool {
        let auth = |bolt: Bolt<'_>| {
            let mut users = bolt.pairs("authUsers");
            if self.recorded.release.starts_with("3.4") {
                users.values_mut().for_each(|user| user.fill(0));
            }
            (
                bolt.pairs("auth").remove("authEnabled"),
                users,
                bolt.pairs("authRoles"),
            )
        };
        auth(Bolt(&self.result())) == auth(self.recorded.database(0))
    }

    #[track_caller]
    pub fn assert_exact(&self, flags: &[&str]) -> Output {
        let ran = self.run(flags);
        let report = format!("{}{}{}", ran.stdout, ran.stderr, self.list("review"));
        assert_eq!(ran.code, Some(0), "{report}");
        assert!(
            Bolt(&self.result()).state() == self.recorded.expected,
            "{report}"
        );
        assert!(self.has_same_auth(), "{report}");
        ran
    }
}

#[track_caller]
pub fn assert_refused(ran: &Output, reason: &str) {
    let text = format!("{}{}", ran.stdout, ran.stderr);
    let words: Vec<_> = text.split_whitespace().collect();
    assert!(
        ran.code == Some(3) && words.join(" ").contains(reason),
        "{text}"
    );
    assert!(!text.contains("No key is missing"), "{text}");
}
