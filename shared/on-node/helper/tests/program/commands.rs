// SPDX-License-Identifier: Apache-2.0

//! The helper's commands on real files. `tests/programs/helper_arm64.rs` runs these on the arm64 build too.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use node_helper::{Kind, Outcome, Reply as _, encode_arguments, frames, parse};

struct Fixture {
    folder: tempfile::TempDir,
    program: &'static Path,
}

/// Writes the binary once, before any test forks. A child that inherited the open file would make
/// execution fail with "text file busy".
fn program() -> &'static Path {
    static PROGRAM: OnceLock<(tempfile::TempDir, PathBuf)> = OnceLock::new();
    let (_, path) = PROGRAM.get_or_init(|| {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("helper");
        let bytes = super::helper();
        let mut file = fs::OpenOptions::new()
            .create_new(true)
            .write(true)
            .mode(0o755)
            .open(&path)
            .unwrap();
        file.write_all(&bytes).unwrap();
        (folder, path)
    });
    path
}

impl Fixture {
    fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            program: program(),
        }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    fn run(&self, words: &[&str]) -> (i32, Vec<Outcome>) {
        let output = Command::new(self.program).args(words).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        (output.status.code().unwrap(), parse(&text).unwrap())
    }
}

fn create_data_dir(fixture: &Fixture) -> String {
    let data = fixture.path("data");
    fs::create_dir_all(Path::new(&data).join("member/snap")).unwrap();
    fs::create_dir_all(Path::new(&data).join("member/wal")).unwrap();
    fs::write(Path::new(&data).join("member/snap/db"), vec![7; 200_000]).unwrap();
    fs::set_permissions(
        Path::new(&data).join("member/snap/db"),
        fs::Permissions::from_mode(0o640),
    )
    .unwrap();
    symlink("db", Path::new(&data).join("member/snap/link")).unwrap();
    data
}

#[test]
fn a_rename_never_replaces_anything() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let (from, to) = (format!("{data}/member"), format!("{data}/member.old"));
    fs::create_dir(&to).unwrap();
    let (code, lines) = fixture.run(&["rename", &from, &to]);
    assert_eq!(code, 1);
    assert!(
        matches!(&lines[..], [Outcome::Failed { tried, errno: 17, .. }] if tried == "rename"),
        "{lines:?}"
    );
    fs::remove_dir(&to).unwrap();
    let (code, lines) =
        fixture.run(&["rename", &from, &to, "--", "stat", &from, "--", "stat", &to]);
    assert_eq!(code, 0);
    assert!(matches!(&lines[1], Outcome::Stat(stat) if stat.kind == Kind::Absent));
    assert!(matches!(&lines[2], Outcome::Stat(stat) if stat.kind == Kind::Folder));
}

#[test]
fn a_request_runs_to_its_end_after_the_connection_is_lost() {
    let fixture = Fixture::new();
    let wait_for = |name: &str| {
        let exists = |_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            Path::new(&fixture.path(name)).exists()
        };
        assert!((0..6000).any(exists), "{name}");
    };
    let mut agent = Command::new(fixture.program)
        .args(["agent", "--requests"])
        .current_dir(&fixture.folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    // `read` returns when the agent has closed the socket.
    let script = ": >started; read line; echo output; : >finished";
    let words = encode_arguments(&["exec", "/bin/sh", "-c", script]).unwrap();
    let frame = [&frames::header(frames::START, 0, words.len())[..], &words].concat();
    agent.stdin.as_mut().unwrap().write_all(&frame).unwrap();
    wait_for("started");
    drop(agent.stdin.take());
    assert!(agent.wait().unwrap().success());
    wait_for("finished");
}

#[test]
fn an_executed_binary_does_not_inherit_the_environment() {
    let mut helper = Command::new(program());
    helper.args(["exec", "/usr/bin/env"]).env("ETCD_NAME", "n1");
    assert_eq!(
        helper.output().unwrap().stdout,
        b"ETCD_UNSUPPORTED_ARCH=arm64\n"
    );
}

#[test]
fn connect_bridges_a_connection_and_reports_a_refusal() {
    use std::io::Read as _;
    let fixture = Fixture::new();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let mut child = Command::new(fixture.program)
        .args(["connect", "127.0.0.1", &port])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut server, _) = listener.accept().unwrap();
    drop(listener);
    // This exceeds the pipe and socket buffers in both directions.
    let bytes: Vec<u8> = (0..2_000_000_u32).map(|n| n as u8).collect();
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| stdin.write_all(&bytes).unwrap());
        scope.spawn(|| {
            let mut echo = vec![0; bytes.len()];
            server.read_exact(&mut echo).unwrap();
            server.write_all(&echo).unwrap();
        });
        let mut back = vec![0; bytes.len()];
        stdout.read_exact(&mut back).unwrap();
        assert!(back == bytes);
    });
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    let outcomes = parse(&String::from_utf8(output.stderr).unwrap()).unwrap();
    assert!(
        matches!(&outcomes[..], [Outcome::Connect { .. }]),
        "{outcomes:?}"
    );

    let refused = Command::new(fixture.program)
        .args(["connect", "127.0.0.1", &port])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert_eq!(refused.status.code(), Some(1));
    assert!(refused.stdout.is_empty());
    let outcomes = parse(&String::from_utf8(refused.stderr).unwrap()).unwrap();
    assert!(
        matches!(&outcomes[..], [Outcome::Failed { errno: 111, .. }]),
        "{outcomes:?}"
    );
}

#[test]
fn lock_holders_are_found_by_command_line_and_killed() {
    use std::os::unix::process::CommandExt as _;
    let fixture = Fixture::new();
    let db = fixture.path("db");
    fs::write(&db, "x").unwrap();
    // Use a unique program name, because other tests also hold locks.
    let name = format!("holder-{}", std::process::id());
    let mut holder = Command::new(fixture.program)
        .arg0(&name)
        .args(["lock", &db])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(holder.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    let found = |words: &[&str]| match fixture.run(words) {
        (0, lines) => match lines[..] {
            [Outcome::Holders { found }] => found,
            _ => panic!("{lines:?}"),
        },
        failed => panic!("{failed:?}"),
    };
    assert_eq!(found(&["holders", "/another", &name]), 1);
    assert_eq!(found(&["holders", "/another", "--end"]), 0);
    assert_eq!(fixture.run(&["lock", &db, "--test"]).0, 1, "it still holds");
    assert_eq!(found(&["holders", &name, "--end"]), 1);
    assert_eq!(fixture.run(&["lock", &db, "--test"]).0, 0);
    assert!(!holder.wait().unwrap().success());
    assert_eq!(found(&["holders", &name]), 0);
}

#[test]
fn the_lock_is_exclusive_and_ends_with_its_holder() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let db = format!("{data}/member/snap/db");
    let mut holder = Command::new(fixture.program)
        .args(["lock", &db])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    std::io::BufRead::read_line(
        &mut std::io::BufReader::new(holder.stdout.as_mut().unwrap()),
        &mut first,
    )
    .unwrap();
    assert!(first.contains("\"held\":true"), "{first}");
    let (code, lines) = fixture.run(&["lock", &db, "--test"]);
    assert_eq!(code, 1);
    assert!(
        matches!(
            &lines[..],
            [Outcome::Failed {
                held_by_another: true,
                ..
            }]
        ),
        "{lines:?}"
    );
    holder.kill().unwrap();
    holder.wait().unwrap();
    assert_eq!(fixture.run(&["lock", &db, "--test"]).0, 0);
}

#[test]
fn a_probe_leaves_nothing_and_sees_a_folder_that_cannot_be_written() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    assert_eq!(fixture.run(&["probe", &data]).0, 0);
    let names: Vec<_> = fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names, ["member"]);
    let (code, lines) = fixture.run(&["probe", "/proc"]);
    assert_eq!(code, 1);
    assert!(
        matches!(&lines[..], [Outcome::Failed { tried, .. }] if tried == "create"),
        "{lines:?}"
    );
}

/// Data that is moved into memory would be lost at the next reboot.
#[test]
fn space_detects_a_file_system_in_memory() {
    let is_in_memory = |folder: &str| match &Fixture::new().run(&["space", folder]).1[..] {
        [Outcome::Space { in_memory, .. }] => *in_memory,
        other => panic!("{other:?}"),
    };
    assert!(is_in_memory("/dev/shm"));
    assert!(!is_in_memory(env!("CARGO_MANIFEST_DIR")));
}

#[test]
fn a_written_file_is_whole_and_reads_back() {
    let fixture = Fixture::new();
    let (source, target) = (fixture.path("source"), fixture.path("target"));
    let content: Vec<u8> = (0..=255).cycle().take(5000).collect();
    fs::write(&source, &content).unwrap();
    assert_eq!(
        fixture
            .run(&[
                "write", &target, "--from", &source, "--mode", "640", "--new"
            ])
            .0,
        0
    );
    assert_eq!(fs::metadata(&target).unwrap().mode() & 0o7777, 0o640);
    let (code, lines) = fixture.run(&["read", &target]);
    assert_eq!(code, 0);
    assert_eq!(lines.content(&target), Some(content));
    assert_eq!(
        fixture
            .run(&["write", &target, "--from", &source, "--new"])
            .0,
        1,
        "--new never replaces"
    );
    assert_eq!(fixture.run(&["write", &target, "--from", &source]).0, 0);
    assert_eq!(
        fs::metadata(&target).unwrap().mode() & 0o7777,
        0o640,
        "the mode of what it replaces is kept"
    );
}

#[test]
fn special_characters_in_names_are_escaped() {
    let fixture = Fixture::new();
    let odd = fixture.path("a\"b\\c\nd\u{1}é");
    fs::write(&odd, "x").unwrap();
    let (code, lines) = fixture.run(&["stat", &odd]);
    assert_eq!(code, 0);
    assert!(matches!(&lines[..], [Outcome::Stat(stat)] if stat.path == odd));
}

#[test]
fn an_unknown_command_is_usage_and_runs_nothing_after_it() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let (code, lines) = fixture.run(&["remove", &data, "--", "probe", &data]);
    assert_eq!((code, lines), (2, vec![Outcome::Usage]));
}

#[test]
fn exec_succeeds_without_leaking_variables() {
    let fixture = Fixture::new();
    let output = Command::new(fixture.program)
        .args(["exec", "/usr/bin/env"])
        .env("ETCD_NAME", "leaks")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success());
    assert!(!text.contains("leaks"), "{text}");
}

#[test]
fn release_removes_only_the_tools_own_files() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let (code, lines) = fixture.run(&["release", &format!("{data}/member/snap/db")]);
    assert_eq!(code, 1, "{lines:?}");
    assert!(Path::new(&data).join("member/snap/db").exists());
    let lock_file = format!("{data}/.kubectl-etcd-replace.lock");
    fs::write(&lock_file, "x").unwrap();
    let (code, lines) = fixture.run(&["release", &lock_file, "--", "release", &lock_file]);
    assert_eq!(code, 0);
    assert!(
        matches!(
            &lines[..],
            [
                Outcome::Release {
                    was_there: true,
                    ..
                },
                Outcome::Release {
                    was_there: false,
                    ..
                }
            ]
        ),
        "{lines:?}"
    );
}

#[test]
fn remove_aside_accepts_only_set_aside_names() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let member = format!("{data}/member");
    for name in ["member", "member.before-", "member.before-2026112xT101530Z"] {
        let path = format!("{data}/{name}");
        assert_eq!(fixture.run(&["remove-aside", &path]).0, 1, "{name}");
    }
    let aside = format!("{data}/member.before-20261122T101530Z");
    assert_eq!(fixture.run(&["rename", &member, &aside]).0, 0);
    let (code, lines) = fixture.run(&["remove-aside", &aside]);
    assert_eq!(code, 0, "{lines:?}");
    assert!(!Path::new(&aside).exists());
    assert!(Path::new(&data).exists());
}

#[test]
fn head_reads_the_first_segment_and_tolerates_a_missing_directory() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let wal = format!("{data}/member/wal");
    for (name, byte) in [("1.wal", 1), ("0.wal", 7), ("00.tmp", 9)] {
        fs::write(format!("{wal}/{name}"), vec![byte; 100_000]).unwrap();
    }
    let missing = format!("{data}/nowhere");
    let (code, lines) = fixture.run(&[
        "head", &wal, ".wal", "--", "head", &missing, ".wal", "--", "stat", &data,
    ]);
    assert_eq!(code, 0);
    assert_eq!(lines.content(&wal), Some(vec![7; 65536]));
    assert_eq!(lines.content(&missing), None);
    // A failure is reported, and the next command still runs.
    let file = format!("{wal}/1.wal");
    let (code, lines) = fixture.run(&["head", &file, ".wal", "--", "stat", &data]);
    assert_eq!(code, 0);
    assert!(
        matches!(&lines[0], Outcome::Failed { errno: 20, .. }),
        "{lines:?}"
    );
    assert!(matches!(&lines[1], Outcome::Stat(_)), "{lines:?}");
}

#[test]
fn if_there_tolerates_a_missing_path() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let missing = format!("{data}/nowhere");
    let words = [
        "read",
        &missing,
        "--if-there",
        "--",
        "tree",
        &missing,
        "--if-there",
    ];
    let (code, lines) = fixture.run(&words);
    assert_eq!(code, 0);
    assert!(
        matches!(&lines[0], Outcome::Read { absent: true, .. }),
        "{lines:?}"
    );
    assert!(
        matches!(&lines[1], Outcome::Tree { entries: 0, .. }),
        "{lines:?}"
    );
    let (code, _) = fixture.run(&["read", &missing]);
    assert_eq!(code, 1);
    // --flat counts only the directory's direct entries.
    let (_, lines) = fixture.run(&["tree", &data, "--flat"]);
    let last = lines.last();
    assert!(
        matches!(last, Some(Outcome::Tree { entries: 1, .. })),
        "{last:?}"
    );
}

#[test]
fn a_file_is_copied_in_parts_and_compared() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let (db, copy) = (format!("{data}/member/snap/db"), fixture.path("copy"));
    let content: Vec<u8> = (0..200_000_u32).map(|n| (n / 7) as u8).collect();
    fs::write(&db, &content).unwrap();
    for (offset, length) in [("0", "70000"), ("70000", "130000"), ("0", "70000")] {
        let words = ["copy-part", &db, &copy, offset, length];
        let (code, lines) = fixture.run(&words);
        assert_eq!(code, 0, "{lines:?}");
    }
    assert!(fs::read(&copy).unwrap() == content);
    let same = |length: &str| fixture.run(&["same", &db, &copy, "0", length]);
    assert_eq!(same("200000").0, 0);
    assert_eq!(fixture.run(&["copy-part", &db, &copy, "200000", "1"]).0, 1);

    let (code, _) = fixture.run(&["like", &db, &copy]);
    assert_eq!(code, 0);
    let (a, b) = (fs::metadata(&db).unwrap(), fs::metadata(&copy).unwrap());
    assert_eq!(
        (a.mode(), a.uid(), a.mtime(), a.mtime_nsec()),
        (b.mode(), b.uid(), b.mtime(), b.mtime_nsec())
    );

    let directory = format!("{data}/member");
    for (path, mode) in [(&copy, 0o600), (&directory, 0o700)] {
        fs::set_permissions(&data, fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!(fixture.run(&["like", &data, path, "--private"]).0, 0);
        assert_eq!(fs::metadata(path).unwrap().mode() & 0o777, mode);
    }

    // A flipped bit matters only within the range, but a different size always does.
    let mut wrong = content.clone();
    wrong[150_000] ^= 1;
    fs::write(&copy, &wrong).unwrap();
    assert_eq!(same("150000").0, 0);
    let (code, lines) = same("200000");
    assert_eq!(code, 1);
    assert!(
        matches!(&lines[..], [Outcome::Failed { tried, path, .. }] if tried == "compare" && *path == copy),
        "{lines:?}"
    );
    wrong = content;
    wrong.push(0);
    fs::write(&copy, &wrong).unwrap();
    assert_eq!(same("5").0, 1);
    // Symbolic links are not followed.
    let link = format!("{data}/member/snap/link");
    assert_eq!(fixture.run(&["copy-part", &link, &copy, "0", "1"]).0, 1);
}

#[test]
fn remove_copied_requires_a_matching_copy() {
    let fixture = Fixture::new();
    let data = create_data_dir(&fixture);
    let (aside, copy) = (
        format!("{data}/member.before-20261122T101530Z"),
        fixture.path("copy"),
    );
    let removed = |from: &str, to: &str| fixture.run(&["remove-copied", from, to]).0 == 0;
    let words = ["-a", &format!("{data}/member"), &copy];
    let copied = Command::new("cp").args(words).status().unwrap();
    assert!(copied.success());
    let in_use = format!("{data}/member/snap/db");
    let copied_db = format!("{copy}/snap/db");
    assert!(!removed(&in_use, &copied_db), "it was not set aside");
    assert_eq!(
        fixture
            .run(&["rename", &format!("{data}/member"), &aside])
            .0,
        0
    );
    let db = format!("{aside}/snap/db");
    assert!(!removed(&db, &db), "no copy of itself");
    assert!(!removed(&db, &format!("{copy}/snap/other")), "no copy");
    assert!(!removed(&db, &format!("{copy}/snap")), "another thing");
    assert!(!removed(&aside, &copy), "it is not empty");
    assert!(Path::new(&db).exists());
    assert!(removed(&db, &copied_db));
    assert!(removed(&db, &copied_db), "it is gone already");
    assert!(!Path::new(&db).exists());
    assert!(Path::new(&copied_db).exists());
}

#[test]
fn copies_are_removed_by_their_name() {
    let fixture = Fixture::new();
    for name in [
        "etcd-before-",
        "my-etcd-before-20261122T101530Z",
        "etcd.partial",
    ] {
        fs::create_dir(fixture.path(name)).unwrap();
        assert_eq!(
            fixture.run(&["remove-aside", &fixture.path(name)]).0,
            1,
            "{name}"
        );
    }
    for ending in ["", ".partial"] {
        let copy = fixture.path(&format!("etcd-before-20261122T101530Z{ending}"));
        fs::create_dir_all(Path::new(&copy).join("member/snap")).unwrap();
        assert_eq!(fixture.run(&["remove-aside", &copy]).0, 0);
        assert!(!Path::new(&copy).exists());
    }
}
