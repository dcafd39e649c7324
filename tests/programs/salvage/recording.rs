// SPDX-License-Identifier: Apache-2.0

//! Runs a cluster, and keeps its files as a power cut would find them.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use lab::eventually;

use crate::db::etcd::{Etcd, binaries, db_of, free_port};
use crate::salvage::client::{Acknowledged, Client};

pub const PAGE_BYTES: usize = 4096;
/// How many of the last transactions a disk can lose pages of.
pub const TRANSACTIONS: usize = 20;
/// etcd commits as soon as this many changes are pending, before it answers the last request.
pub const BATCH_LIMIT: i64 = 3;

/// One member at the moment of the cut.
pub struct MemberCut {
    /// Its data directory, without the database and without the first segment of the log.
    pub directory: PathBuf,
    /// Its database before and after each of the last transactions.
    pub images: Vec<Vec<u8>>,
    /// The bytes of the log before those transactions.
    pub log_bytes_before: u64,
    /// The images before and after the compaction, if there was one.
    pub compaction: (usize, usize),
}

pub struct Cut {
    pub members: Vec<MemberCut>,
    pub acknowledged: Acknowledged,
}

pub struct Recording {
    pub quiet: Cut,
    /// A cut whose last transactions include a compaction.
    pub compacting: Cut,
    /// The first member's database from before the raft snapshots that were kept.
    pub old_database: Vec<u8>,
    _directory: tempfile::TempDir,
}

pub struct Cluster {
    release: &'static str,
    urls: Vec<String>,
    snapshot_count: u32,
    pub members: Vec<Etcd>,
    pub directories: Vec<PathBuf>,
}

impl Cluster {
    pub fn start(release: &'static str, size: usize, parent: &Path) -> Self {
        Self::with_snapshot_count(release, size, parent, 500)
    }

    pub fn with_snapshot_count(
        release: &'static str,
        size: usize,
        parent: &Path,
        snapshot_count: u32,
    ) -> Self {
        let mut cluster = Self {
            release,
            urls: (0..size)
                .map(|_| format!("http://127.0.0.1:{}", free_port()))
                .collect(),
            snapshot_count,
            members: Vec::new(),
            directories: (0..size).map(|n| parent.join(format!("m{n}"))).collect(),
        };
        cluster.restart();
        cluster
    }

    /// Restores a single member with its old name and address, so that it keeps its ids.
    pub fn restore(&mut self, snapshot: &Path) {
        self.members.clear();
        let (url, data) = (&self.urls[0], &self.directories[0]);
        let flags = [
            "--name=m0",
            &format!("--initial-cluster=m0={url}"),
            &format!("--initial-advertise-peer-urls={url}"),
        ];
        fs::rename(data, data.with_extension("replaced")).unwrap();
        fs::rename(
            crate::salvage::command::restore(self.release, snapshot, &flags),
            data,
        )
        .unwrap();
        self.restart();
    }

    /// Kills the running members, and starts all of them.
    pub fn restart(&mut self) {
        self.members.clear();
        let (release, urls, directories, size) =
            (self.release, &self.urls, &self.directories, self.urls.len());
        let peers = urls
            .iter()
            .enumerate()
            .map(|(n, url)| format!("m{n}={url}"));
        let peers = peers.collect::<Vec<_>>().join(",");
        let start = |n: usize| {
            let flags: [&str; 10] = [
                &format!("--name=m{n}"),
                &format!("--listen-peer-urls={}", urls[n]),
                &format!("--initial-advertise-peer-urls={}", urls[n]),
                &format!("--initial-cluster={peers}"),
                // etcd commits by count instead of by time, so the files do not change between requests.
                &format!("--backend-batch-limit={BATCH_LIMIT}"),
                "--backend-batch-interval=1h",
                &format!("--snapshot-count={}", self.snapshot_count),
                "--bcrypt-cost=4",
                "--unsafe-no-fsync",
                // A busy machine must not cause elections.
                if size > 1 {
                    "--election-timeout=4000"
                } else {
                    "--election-timeout=500"
                },
            ];
            Etcd::start(release, &directories[n], &flags)
        };
        let members = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..size).map(|n| scope.spawn(move || start(n))).collect();
            threads.into_iter().map(|t| t.join().unwrap()).collect()
        });
        self.members = members;
    }

    /// Fills the first segment of each log with large requests that etcd logs and then rejects.
    pub fn fill_first_segment(&self) {
        let padding = self.directories[0].with_file_name("padding");
        fs::write(&padding, vec![b'x'; 2_000_000]).unwrap();
        while self.directories.iter().any(|data| segments(data).len() < 2) {
            let done = Command::new(binaries(self.release).etcdctl)
                .arg(format!("--endpoints=127.0.0.1:{}", self.members[0].port))
                .args([
                    "--command-timeout=60s",
                    "put",
                    "padding",
                    "--lease=7fffffff",
                ])
                .stdin(File::open(&padding).unwrap())
                .output();
            let error = String::from_utf8(done.unwrap().stderr).unwrap();
            assert!(error.contains("lease not found"), "{error}");
        }
    }

    pub fn wait_until_applied(&self) {
        // A single member applies a request before it answers.
        if self.members.len() == 1 {
            return;
        }
        let index = |etcd: &Etcd, name: &str| etcd.status()[name].take();
        let last = index(&self.members[0], "raftIndex");
        for member in &self.members[1..] {
            eventually("the member to apply its log", || {
                let applied = index(member, "raftAppliedIndex");
                lab::require(applied == last, applied.to_string())
            });
        }
    }

    /// Makes requests until each member has committed enough transactions, and copies the files.
    pub fn cut(&self, client: &mut Client, name: &str, compacts: bool) -> Cut {
        self.cut_with(client, name, compacts, Client::step)
    }

    pub fn cut_with(
        &self,
        client: &mut Client,
        name: &str,
        compacts: bool,
        step: fn(&mut Client, &Etcd),
    ) -> Cut {
        self.wait_until_applied();
        let begin = |data: &PathBuf| MemberCut {
            directory: data.with_extension(name),
            images: vec![fs::read(db_of(data)).unwrap()],
            log_bytes_before: log_bytes(data),
            compaction: (0, 0),
        };
        let mut members: Vec<_> = self.directories.iter().map(begin).collect();
        let mut has_compacted = !compacts;
        while members[0].images.len() <= TRANSACTIONS {
            let compacts = !has_compacted && members[0].images.len() >= TRANSACTIONS / 2;
            match compacts {
                true => client.compact(&self.members[0]),
                false => step(client, &self.members[0]),
            }
            self.wait_until_applied();
            has_compacted |= compacts;
            for (member, data) in members.iter_mut().zip(&self.directories) {
                let mut metas = [0; 2 * PAGE_BYTES];
                File::open(db_of(data))
                    .unwrap()
                    .read_exact(&mut metas)
                    .unwrap();
                let before = member.images.len() - 1;
                if !member.images[before].starts_with(&metas) {
                    member.images.push(fs::read(db_of(data)).unwrap());
                }
                if compacts {
                    member.compaction = (before, member.images.len() - 1);
                }
            }
        }
        for (member, data) in members.iter().zip(&self.directories) {
            copy_member(data, &member.directory, false);
            if let [first, _, ..] = &segments(&member.directory)[..] {
                fs::remove_file(first).unwrap();
            }
        }
        let acknowledged = client.acknowledged.clone();
        Cut {
            members,
            acknowledged,
        }
    }
}

impl Recording {
    /// Three members, with conflicts, leases, a compaction every 500 requests and a burst of
    /// short-lived objects. A long recording has about 1,650 keys and keeps about 4,000 log entries.
    pub fn new(release: &'static str, seed: u64, is_long: bool) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(release, 3, directory.path());
        let (etcd, mut client) = (&cluster.members[0], Client::new(seed));
        let (objects, burst, rounds) = if is_long {
            (1500, 700, 5)
        } else {
            (300, 50, 1)
        };
        (0..objects).for_each(|_| client.create(etcd));
        let run = |client: &mut Client, rounds: usize| {
            for _ in 0..rounds {
                client.steps(etcd, 250);
                client.compact(etcd);
                client.steps(etcd, 250);
            }
        };
        run(&mut client, 1);
        cluster.fill_first_segment();
        client.steps(etcd, 30);
        let old_database = fs::read(db_of(&cluster.directories[0])).unwrap();
        (0..burst).for_each(|_| client.create(etcd));
        (0..burst).for_each(|_| client.delete_newest(etcd));
        run(&mut client, rounds);
        let quiet = cluster.cut(&mut client, "quiet", false);
        client.steps(etcd, 100);
        Self {
            compacting: cluster.cut(&mut client, "compacting", true),
            quiet,
            old_database,
            _directory: directory,
        }
    }
}

/// The segments of a member's log, in order.
pub fn segments(data: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = lab::paths_in(data.join("member/wal")).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == "wal"));
    paths.sort();
    paths
}

/// The used bytes of the last segment.
pub fn log_bytes(data: &Path) -> u64 {
    let report = db_report::check_wal(&data.join("member/wal"), None, &|_| ()).unwrap();
    report.segments.last().unwrap().used_bytes
}

/// Copies a data directory. Only the last segment can change, so the others are linked.
pub fn copy_member(from: &Path, to: &Path, with_database: bool) {
    for name in ["member/snap", "member/wal"] {
        fs::create_dir_all(to.join(name)).unwrap();
    }
    let copy_of = |path: &Path| to.join(path.strip_prefix(from).unwrap());
    for path in lab::paths_in(from.join("member/snap")) {
        if with_database || path != db_of(from) {
            fs::copy(&path, copy_of(&path)).unwrap();
        }
    }
    let mut segments = segments(from);
    let last = segments.pop().unwrap();
    for path in segments {
        fs::hard_link(&path, copy_of(&path)).unwrap();
    }
    let mut copy = File::create(copy_of(&last)).unwrap();
    std::io::copy(
        &mut File::open(&last).unwrap().take(log_bytes(from)),
        &mut copy,
    )
    .unwrap();
    copy.set_len(fs::metadata(&last).unwrap().len()).unwrap();
}
