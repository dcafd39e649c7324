// SPDX-License-Identifier: Apache-2.0

//! Tests `--aside-dir` with real files and the real helper, interrupted before and after each request.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use async_trait::async_trait;
use node_helper::Outcome;
use planner::RefusalId;

use super::{
    AsideDir, DataPaths, copy_to_aside_dir, inspect, list_copies, remove_aside, remove_copied,
    set_aside,
};
use crate::transport::HelperRunner;
use crate::{NodeError, ProgressCallback};

const STAMP: &str = "20261122T101530Z";
const NEVER_STOP: ProgressCallback<'_> = &|_, _| true;

/// The binary is written before any process starts. It cannot be executed while a forked child has it
/// open for writing.
fn helper_binary() -> &'static Path {
    static PROGRAM: OnceLock<(tempfile::TempDir, PathBuf)> = OnceLock::new();
    let (_, path) = PROGRAM.get_or_init(|| {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("helper");
        let here = node_helper::Architecture::from_name(std::env::consts::ARCH).unwrap();
        let mut options = fs::OpenOptions::new();
        let file = options.create_new(true).write(true).mode(0o755);
        let mut file = file.open(&path).unwrap();
        std::io::Write::write_all(&mut file, node_helper::binary(here).unwrap()).unwrap();
        (folder, path)
    });
    path
}

/// The request at which the tool is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KillPoint {
    Before(usize),
    After(usize),
    Never,
}

/// Runs the helper locally. Its lock holder is a child process, so that other tests are not affected.
struct TestRunner {
    content: String,
    kill_point: KillPoint,
    requests: Cell<usize>,
    holder: RefCell<Option<Child>>,
}

impl TestRunner {
    fn killed_error() -> NodeError {
        NodeError::unexpected("here", "dead")
    }

    fn kill_lock_holder(&self) {
        if let Some(mut child) = self.holder.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }
}

impl Drop for TestRunner {
    fn drop(&mut self) {
        self.kill_lock_holder();
    }
}

#[async_trait(?Send)]
impl HelperRunner for TestRunner {
    fn description(&self) -> &str {
        "here"
    }

    async fn send(&self, command: node_helper::Command) -> Result<Vec<Outcome>, NodeError> {
        let (args, content) = (command.words(), command.input());
        let number = self.requests.replace(self.requests.get() + 1);
        if self.kill_point == KillPoint::Before(number) {
            return Err(Self::killed_error());
        }
        fs::write(&self.content, content.unwrap_or_default()).unwrap();
        let stdin = File::open(&self.content).unwrap();
        let output = Command::new(helper_binary())
            .args(args)
            .stdin(stdin)
            .output()
            .unwrap();
        if self.kill_point == KillPoint::After(number) {
            return Err(Self::killed_error());
        }
        Ok(node_helper::parse(&String::from_utf8(output.stdout).unwrap()).unwrap())
    }

    async fn program_version(&self, _: &str) -> Result<String, NodeError> {
        Ok(String::new())
    }

    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        let mut command = Command::new(helper_binary());
        let mut child = command
            .args(["lock", database])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        stdout.read_line(&mut line).unwrap();
        self.holder.replace(Some(child));
        Ok(node_helper::parse(&line).unwrap())
    }

    async fn is_database_locked_by_us(&self) -> Result<bool, NodeError> {
        Ok(self.holder.borrow().is_some())
    }

    async fn stop_lock_holder(&self) -> Result<(), NodeError> {
        self.kill_lock_holder();
        Ok(())
    }
}

/// A member with a separate WAL directory, and a directory for the copy.
struct Fixture {
    folder: tempfile::TempDir,
    paths: DataPaths,
    /// The original contents, by their path in the copy.
    files: Vec<(String, Vec<u8>)>,
}

impl Fixture {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let files = [
            ("member/snap/db", vec![7; 200_000]),
            ("member/snap/0-1.snap", b"snapshot".to_vec()),
            ("member/snap/empty", Vec::new()),
            ("wal/0.wal", vec![0; 100_000]),
        ];
        let files = files.map(|(name, bytes)| (name.to_owned(), bytes)).to_vec();
        for (name, bytes) in &files {
            let file = PathBuf::from(path("data")).join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, bytes).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
            let long_ago = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000_007);
            let opened = File::options().write(true).open(&file).unwrap();
            opened.set_modified(long_ago).unwrap();
        }
        fs::create_dir(path("there")).unwrap();
        let paths = DataPaths {
            data_dir: path("data"),
            wal_dir: Some(path("data/wal")),
            aside_dir: Some(AsideDir {
                helper_path: path("there"),
                node_path: "/mnt/b".to_owned(),
                source_data_dir: "/var/lib/etcd".to_owned(),
            }),
            ..DataPaths::default()
        };
        Self {
            folder,
            paths,
            files,
        }
    }

    fn runner(&self, kill_point: KillPoint) -> TestRunner {
        TestRunner {
            content: self.path("content"),
            kill_point,
            requests: Cell::new(0),
            holder: RefCell::new(None),
        }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    /// Runs the complete set-aside step.
    async fn move_data(&self, runner: &TestRunner) -> Result<Vec<(String, String)>, NodeError> {
        set_aside(runner, &self.paths, STAMP).await?;
        let copied = copy_to_aside_dir(runner, &self.paths, STAMP, NEVER_STOP).await?;
        remove_copied(runner, &self.paths, STAMP).await?;
        Ok(copied)
    }

    fn copy(&self, name: &str) -> String {
        self.path(&format!("there/etcd-before-{STAMP}/{name}"))
    }

    /// The current path of an original file.
    fn original(&self, name: &str) -> Option<PathBuf> {
        let (folder, rest) = name.split_once('/').unwrap();
        let paths = [folder.to_owned(), format!("{folder}.before-{STAMP}")];
        let mut paths = paths
            .iter()
            .map(|folder| PathBuf::from(self.path(&format!("data/{folder}/{rest}"))));
        paths.find(|path| path.exists())
    }

    /// Every file is intact, either in its original place or in a finished copy.
    fn assert_nothing_is_lost(&self, context: &str) {
        for (name, bytes) in &self.files {
            let path = self.original(name);
            let path = path.unwrap_or_else(|| PathBuf::from(self.copy(name)));
            assert!(
                fs::read(path).is_ok_and(|read| read == *bytes),
                "{context}: {name}"
            );
        }
    }

    fn assert_moved(&self, context: &str) {
        for (name, bytes) in &self.files {
            assert_eq!(self.original(name), None, "{context}: {name}");
            assert!(
                fs::read(self.copy(name)).unwrap() == *bytes,
                "{context}: {name}"
            );
            let metadata = fs::metadata(self.copy(name)).unwrap();
            assert_eq!(metadata.mode() & 0o7777, 0o640, "{context}: {name}");
            assert_eq!(metadata.mtime(), 1_000_000_007, "{context}: {name}");
        }
        let left = fs::read_dir(self.path("data")).unwrap().count();
        assert_eq!(left, 0, "{context}");
        assert_eq!(
            fs::read_dir(self.path("there")).unwrap().count(),
            1,
            "{context}"
        );
    }
}

/// One request inspects both directories, and their results must not be confused.
#[tokio::test]
async fn a_folder_on_the_datas_own_disk_is_refused() {
    let mut fixture = Fixture::new();
    let runner = fixture.runner(KillPoint::Never);
    let inspection = inspect(&runner, &fixture.paths).await.unwrap();
    let [obstacle] = &inspection.obstacles[..] else {
        panic!("{:?}", inspection.obstacles);
    };
    assert_eq!(obstacle.refusal, RefusalId::AsideDir);
    assert!(
        obstacle.sentence.contains("same file system"),
        "{obstacle:?}"
    );
    assert!(inspection.view.member_present && inspection.view.wal_present);
    assert!(inspection.view.aside.unwrap().copy_bytes > 300_000);

    fixture.paths.aside_dir.as_mut().unwrap().helper_path = fixture.path("nowhere");
    let inspection = inspect(&runner, &fixture.paths).await.unwrap();
    assert!(
        inspection.obstacles[0].sentence.contains("is not there"),
        "{:?}",
        inspection.obstacles
    );
    assert!(!Path::new(&fixture.path("nowhere")).exists());
}

#[tokio::test]
async fn data_is_removed_after_its_copy_is_verified() {
    let fixture = Fixture::new();
    let runner = fixture.runner(KillPoint::Never);
    let copied = fixture.move_data(&runner).await.unwrap();
    fixture.assert_moved("at once");
    let copy = format!("/mnt/b/etcd-before-{STAMP}/member");
    assert_eq!(
        copied[0],
        (fixture.path(&format!("data/member.before-{STAMP}")), copy)
    );
    assert!(runner.holder.borrow().is_none(), "the room is free");

    // The copy can be removed by name, and another member's copy is not listed.
    let found = list_copies(&runner, &fixture.paths).await.unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].name, format!("/mnt/b/etcd-before-{STAMP}"));
    let mut others = fixture.paths.clone();
    others.aside_dir.as_mut().unwrap().source_data_dir = "/var/lib/etcd-2".to_owned();
    assert_eq!(list_copies(&runner, &others).await.unwrap(), []);
    remove_aside(&runner, &found[0].inner_path).await.unwrap();
    assert_eq!(list_copies(&runner, &fixture.paths).await.unwrap(), []);
}

#[tokio::test]
async fn a_move_killed_at_any_request_loses_nothing_and_resumes() {
    for number in 0.. {
        let mut was_killed = false;
        for kill_point in [KillPoint::Before(number), KillPoint::After(number)] {
            let context = format!("{kill_point:?}");
            let fixture = Fixture::new();
            let move_until = async |point: KillPoint| {
                let runner = fixture.runner(point);
                fixture.move_data(&runner).await
            };
            was_killed = move_until(kill_point).await.is_err();
            fixture.assert_nothing_is_lost(&context);
            move_until(KillPoint::Never).await.unwrap();
            fixture.assert_moved(&context);
        }
        if !was_killed {
            assert!(number > 10, "only {number} requests");
            return;
        }
    }
}

#[tokio::test]
async fn the_original_is_kept_if_the_copy_differs() {
    let fixture = Fixture::new();
    let runner = fixture.runner(KillPoint::Never);
    set_aside(&runner, &fixture.paths, STAMP).await.unwrap();
    copy_to_aside_dir(&runner, &fixture.paths, STAMP, NEVER_STOP)
        .await
        .unwrap();
    let copy = fixture.copy("member/snap/db");
    let mut bytes = fs::read(&copy).unwrap();
    bytes[150_000] ^= 1;
    fs::write(&copy, bytes).unwrap();
    let error = fixture.move_data(&runner).await.unwrap_err().to_string();
    assert!(error.contains("differs from its original"), "{error}");
    fixture.assert_nothing_is_lost("differs");

    // A file that was created after the copy also stays.
    fs::remove_file(&copy).unwrap();
    let error = fixture.move_data(&runner).await.unwrap_err().to_string();
    assert!(error.contains("No such file"), "{error}");
    fixture.assert_nothing_is_lost("not copied");
}

#[tokio::test]
async fn copying_stops_on_interruption_or_a_locked_database() {
    let fixture = Fixture::new();
    let runner = fixture.runner(KillPoint::Never);
    set_aside(&runner, &fixture.paths, STAMP).await.unwrap();
    let stopped = copy_to_aside_dir(&runner, &fixture.paths, STAMP, &|_, _| false).await;
    assert!(matches!(stopped, Err(NodeError::Stopped)), "{stopped:?}");
    fixture.assert_nothing_is_lost("stopped");

    runner.kill_lock_holder();
    let held = File::open(fixture.original("member/snap/db").unwrap()).unwrap();
    held.try_lock().unwrap();
    let error = fixture.move_data(&runner).await.unwrap_err().to_string();
    assert!(error.ends_with("(data-in-use)"), "{error}");
    held.unlock().unwrap();
    fixture.move_data(&runner).await.unwrap();
    fixture.assert_moved("after all");
}
