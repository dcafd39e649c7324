// SPDX-License-Identifier: Apache-2.0

//! Archives, directories and addresses, as `db`, `diff` and `top` receive them. The system's own tools pack the files.

use std::fs;

use lab::{Output, User};
use tempfile::TempDir;

use crate::{HEALTH, fixture};

const READERS: [&[&str]; 3] = [&["db"], &["top"], &["diff", "s.db"]];

/// A directory with the sound snapshot `s.db`, in which `script` has run.
fn directory_after(script: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::copy(
        fixture("etcd-3.5.1-snapshot.db"),
        directory.path().join("s.db"),
    )
    .unwrap();
    shell(&directory, script);
    directory
}

fn shell(directory: &TempDir, script: &str) {
    let mut shell = std::process::Command::new("sh");
    Output::of(shell.args(["-ec", script]).current_dir(directory)).assert_exit(0, &[]);
}

fn read(directory: &TempDir, command: &[&str], name: &str) -> Output {
    let user = User::default();
    Output::of(
        user.command(HEALTH)
            .args(command)
            .arg(name)
            .current_dir(directory),
    )
}

#[test]
fn a_snapshot_is_read_from_a_tar_file_and_from_its_directory() {
    let directory = directory_after(
        "tar -cf s.tar s.db; tar -czf s.tgz s.db; tar -cJf s.txz s.db; xz -k s.db; mkdir one; cp s.tgz one; echo sum > one/sum",
    );
    for command in READERS {
        let plain = read(&directory, command, "s.db").code.unwrap();
        for name in ["s.tar", "s.tgz", "s.txz", "s.db.xz", "one"] {
            read(&directory, command, name).assert_exit(plain, &[]);
        }
        read(&directory, command, ".").assert_exit(1, &["may be backups"]);
    }
}

#[test]
fn a_packed_data_directory_is_refused_with_a_command_that_unpacks_it() {
    let directory =
        directory_after("mkdir -p member/snap; cp s.db member/snap/db; tar -czf \"it's\" member");
    for command in READERS {
        read(&directory, command, "it's").assert_exit(1, &["holds a data directory"]);
    }
    let refusal = read(&directory, &["db"], "it's").stderr;
    shell(&directory, refusal.split('`').nth(1).unwrap());
    assert!(
        directory
            .path()
            .join("it's.unpacked/member/snap/db")
            .is_file()
    );
}

#[test]
fn what_cannot_be_read_is_named() {
    let directory = directory_after(r"printf '\050\265\057\375' > packed");
    for command in READERS {
        read(&directory, command, "packed")
            .assert_exit(1, &["compressed with zstd", "zstd -d < packed"]);
        read(&directory, command, "s3://b/k").assert_exit(1, &["aws s3 cp s3://b/k ."]);
    }
}

#[test]
fn an_address_in_place_of_a_file_is_not_repeated_with_its_password() {
    let directory = directory_after("");
    for command in READERS
        .into_iter()
        .chain([&["logs"][..], &["-o", "json", "--kubeconfig"]])
    {
        for address in ["https://me:hunter2@host/x", "me:it's \"hunter2\"@host"] {
            let ran = read(&directory, command, address);
            let output = ran.stdout + &ran.stderr;
            assert!(
                output.contains("me:…@host") && !output.contains("hunter2"),
                "{command:?}: {output}"
            );
        }
    }
}
