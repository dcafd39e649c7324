// SPDX-License-Identifier: Apache-2.0

//! Tests that the local and the remote [`Machine`] give the same answers. The agent runs as a child
//! process here; `tests/clusters/ssh` covers ssh and sudo.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::fd::AsRawFd as _;
use std::process::Stdio;

use futures_util::future::join_all;
use node_helper::{HelperSource, frames};
use rustix::fs::{MemfdFlags, memfd_create};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, UnixListener};

use super::agent::Agent;
use super::remote::RemoteMachine;
use super::{HELPER_NAME, LocalMachine, Machine, NodeFiles as _, Socket};

async fn remote() -> RemoteMachine {
    let binary = HelperSource::default().load_binary(std::env::consts::ARCH);
    let mut file = File::from(memfd_create("agent", MemfdFlags::CLOEXEC).unwrap());
    file.write_all(&binary.unwrap()).unwrap();
    let mut child = tokio::process::Command::new(format!("/proc/self/fd/{}", file.as_raw_fd()))
        .arg("agent")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut stdout = child.stdout.take().unwrap();
    stdout
        .read_exact(&mut [0; frames::GREETING.len()])
        .await
        .unwrap();
    let agent = Agent::new(stdout, child.stdin.take().unwrap());
    RemoteMachine::new("the agent".to_owned(), agent, Some(child))
}

async fn machines() -> [Box<dyn Machine>; 2] {
    let local = LocalMachine::new(HelperSource::default());
    [Box::new(local), Box::new(remote().await)]
}

/// Larger than both flow-control windows.
fn large_payload() -> Vec<u8> {
    (0..=250).collect::<Vec<u8>>().repeat(20_000)
}

#[tokio::test]
async fn files_are_written_listed_and_read() {
    for machine in machines().await {
        let directory = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(&directory).unwrap().display().to_string();
        let (file, link) = (format!("{root}/a file"), format!("{root}/link"));
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert_eq!(
            machine.metadata(&link).await.unwrap_err().kind(),
            ErrorKind::NotFound
        );
        machine
            .call(&node_helper::Command::write(&file, large_payload()))
            .await
            .unwrap();
        assert!(machine.read_range(&link, 0, u64::MAX).await.unwrap() == large_payload());
        assert_eq!(machine.list(&root).await.unwrap(), ["a file", "link"]);
        assert_eq!(machine.real_path(&link).await.unwrap(), file);
        let metadata = machine.metadata(&link).await.unwrap();
        let modified = fs::metadata(&file).unwrap().modified().unwrap();
        assert!(metadata.is_file());
        assert_eq!(metadata.modified(), modified.try_into().unwrap());
        // There are more reads than channels.
        let reads = (0..250).map(|offset| machine.read_range(&file, offset, 2));
        for (read, offset) in join_all(reads).await.into_iter().zip(0..) {
            assert_eq!(read.unwrap(), [offset, offset + 1]);
        }
    }
}

#[tokio::test]
async fn commands_get_their_arguments_unchanged() {
    for machine in machines().await {
        let script = "cat; printf '%s|' \"$@\"; echo no >&2; exit 3";
        let output = machine
            .run(&["sh", "-c", script, "sh", "--", "", "$x y"])
            .await
            .unwrap();
        assert_eq!(output.stdout, b"--||$x y|");
        assert_eq!((output.code, &output.stderr[..]), (Some(3), &b"no\n"[..]));
        assert_eq!(
            machine.run(&["not-installed"]).await.unwrap().code,
            Some(127)
        );
    }
}

#[tokio::test]
async fn a_connection_that_is_not_read_does_not_block_the_others() {
    for machine in machines().await {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = Socket::Tcp("localhost", tcp.local_addr().unwrap().port());
        let mut stalled = machine.connect(socket).await.unwrap();
        let (mut server, _) = tcp.accept().await.unwrap();
        tokio::spawn(async move { server.write_all(&large_payload()).await });

        let directory = tempfile::tempdir().unwrap();
        let path = format!("{}/socket", directory.path().display());
        let unix = UnixListener::bind(&path).unwrap();
        let mut client = machine.connect(Socket::Unix(&path)).await.unwrap();
        let (mut server, _) = unix.accept().await.unwrap();
        let (sent, mut received) = (large_payload(), vec![0; large_payload().len()]);
        tokio::try_join!(client.write_all(&sent), server.read_exact(&mut received)).unwrap();
        assert!(received == sent);

        received.clear();
        stalled.read_to_end(&mut received).await.unwrap();
        assert!(received == sent);
    }
}

#[tokio::test]
async fn a_lost_connection_fails_every_call_and_keeps_the_database_locked() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display().to_string();
    let mut machine = remote().await;
    // The extra argument hides it from other tests, which end every lock holder they find.
    machine
        .detach_helper(&["lock", &path, "test"])
        .await
        .unwrap();
    let candidates = machine.process_ids(&[HELPER_NAME]).await.unwrap();
    machine._ssh.as_mut().unwrap().kill().await.unwrap();
    let error = machine.metadata("/").await.unwrap_err();
    let is_locked = file.as_file().try_lock().is_err();

    let holder = candidates.into_iter().find(|pid| {
        fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains(&path))
    });
    let holder = rustix::process::Pid::from_raw(holder.unwrap() as i32).unwrap();
    rustix::process::kill_process(holder, rustix::process::Signal::KILL).unwrap();
    assert!(is_locked);
    assert_eq!(error.to_string(), "the connection to the agent was lost");
    assert!(machine.check_connection().is_err());
}
