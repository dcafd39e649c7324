// SPDX-License-Identifier: Apache-2.0

//! Implements [`Machine`] for the local host.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::Stdio;

use async_trait::async_trait;
use base::log;
use etcd_api::Stream;
use node_helper::HelperSource;
use rustix::fs::{MemfdFlags, memfd_create};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio::process::Command;
use tokio::sync::OnceCell;

use super::interface::{CommandOutput, HELPER_NAME, Machine, Socket};
use crate::{Link, Metadata, NodeFiles};

/// The machine that this program runs on, with the rights of its user.
pub struct LocalMachine {
    root: PathBuf,
    source: HelperSource,
    /// An in-memory file with the node helper's binary.
    helper: OnceCell<File>,
}

impl LocalMachine {
    /// Creates the machine. The helper is loaded from `source` when it is first needed.
    pub fn new(source: HelperSource) -> Self {
        Self {
            root: PathBuf::from("/"),
            source,
            helper: OnceCell::new(),
        }
    }

    /// Creates a machine for tests whose files, including `/proc`, are below `root`.
    pub fn with_root(root: &std::path::Path) -> Self {
        Self {
            root: root.to_owned(),
            ..Self::new(HelperSource::default())
        }
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Prepares to run the helper from memory, because every directory may be read-only or `noexec`.
    async fn helper_command(&self, arguments: &[&str]) -> io::Result<Command> {
        let load = async || {
            let binary = self.source.load_binary(std::env::consts::ARCH);
            executable_file(&binary.map_err(io::Error::other)?)
        };
        let file = self.helper.get_or_try_init(load).await?;
        let mut command = Command::new(format!("/proc/self/fd/{}", file.as_raw_fd()));
        command.arg0(HELPER_NAME).args(arguments);
        command.env_clear().current_dir("/");
        Ok(command)
    }
}

#[async_trait]
impl NodeFiles for LocalMachine {
    fn name(&self) -> &str {
        "this machine"
    }

    fn is_local(&self) -> bool {
        true
    }

    fn check_connection(&self) -> io::Result<()> {
        Ok(())
    }

    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.path(path))?;
        file.seek(SeekFrom::Start(offset))?;
        let mut bytes = Vec::new();
        file.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    async fn metadata(&self, path: &str) -> io::Result<Metadata> {
        let stat = fs::metadata(self.path(path))?;
        Ok(Metadata {
            size_bytes: stat.len(),
            mode: stat.mode(),
            modified_seconds: stat.mtime(),
            modified_nanoseconds: stat.mtime_nsec().try_into().unwrap_or_default(),
            changed_seconds: stat.ctime(),
        })
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = fs::read_dir(self.path(directory))?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect::<io::Result<Vec<_>>>()?;
        names.sort();
        Ok(names)
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        Ok(fs::canonicalize(self.path(path))?.display().to_string())
    }

    fn link(&self) -> Link {
        Link::default()
    }
}

#[async_trait]
impl Machine for LocalMachine {
    async fn process_ids(&self, programs: &[&str]) -> io::Result<Vec<u32>> {
        let mut ids = Vec::new();
        for name in self.list("/proc").await? {
            let Ok(pid) = name.parse() else { continue };
            let command = <dyn Machine>::process_strings(self, pid, "cmdline").await;
            let program = command.first().and_then(|path| path.rsplit('/').next());
            if program.is_some_and(|program| programs.contains(&program)) {
                ids.push(pid);
            }
        }
        ids.sort_unstable();
        Ok(ids)
    }

    async fn run(&self, command: &[&str]) -> io::Result<CommandOutput> {
        let mut env = Command::new("/usr/bin/env");
        output(
            env.arg("LC_ALL=C").args(command).stdin(Stdio::null()),
            command,
        )
        .await
    }

    async fn connect(&self, socket: Socket<'_>) -> io::Result<Box<dyn Stream>> {
        Ok(match socket {
            Socket::Tcp(host, port) => {
                let stream = TcpStream::connect((host, port)).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
            Socket::Unix(path) => Box::new(UnixStream::connect(self.path(path)).await?),
        })
    }

    fn uncached(&self) -> &dyn Machine {
        self
    }

    async fn start_query(
        &self,
        before: node_helper::Command,
        name: &str,
        line: String,
    ) -> io::Result<CommandOutput> {
        // The inspector runs from its input. A query can hold a token, so it is no argument either.
        let binary = crate::inspectors::binary_for(self)
            .await
            .map_err(io::Error::other)?;
        let command =
            node_helper::Command::exec(&[node_helper::INPUT, name, &binary.len().to_string()]);
        self.run_helper(&before.then(command.with_input([binary, line.as_bytes()].concat())))
            .await
    }

    async fn run_helper(&self, command: &node_helper::Command) -> io::Result<CommandOutput> {
        let (arguments, input) = (&command.words()[..], command.input().unwrap_or_default());
        let mut stdin = File::from(memfd_create("input", MemfdFlags::CLOEXEC)?);
        stdin.write_all(input)?;
        stdin.rewind()?;
        // The input can be a program, for which `buffer` makes an executable file.
        let length = input.len().to_string();
        let mut command = self
            .helper_command(&[&["buffer", &length, "--"], arguments].concat())
            .await?;
        output(command.stdin(stdin), arguments).await
    }

    async fn detach_helper(&self, arguments: &[&str]) -> io::Result<String> {
        let mut command = self.helper_command(arguments).await?;
        // A process group of its own keeps Ctrl-C away from it.
        command.process_group(0);
        command.stdin(Stdio::null()).stderr(Stdio::null());
        let mut line = String::new();
        if let Some(stdout) = command.stdout(Stdio::piped()).spawn()?.stdout {
            let what = log::command(self.name(), arguments);
            log::timed(what, BufReader::new(stdout).read_line(&mut line)).await?;
        }
        Ok(line)
    }
}

/// Kernels before 6.3 reject EXEC. With vm.memfd_noexec, the value 1 requires it, and 2 forbids it.
fn executable_file(program: &[u8]) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags, StatVfsMountFlags};
    let on_disk = |directory| {
        let file = rustix::fs::open(
            directory,
            OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC,
            Mode::RWXU,
        )
        .ok()?;
        (!rustix::fs::fstatvfs(&file)
            .ok()?
            .f_flag
            .contains(StatVfsMountFlags::NOEXEC))
        .then_some(file)
    };
    let mut file = File::from(
        match memfd_create(HELPER_NAME, MemfdFlags::CLOEXEC | MemfdFlags::EXEC) {
            Err(rustix::io::Errno::ACCESS) => ["/run", "/dev/shm", "/var/lib", "/root", "/tmp"]
                .into_iter()
                .find_map(on_disk)
                .ok_or_else(|| {
                    io::Error::other(
                        "vm.memfd_noexec is 2, and no temporary directory allows executables",
                    )
                })?,
            created => created.or_else(|_| memfd_create(HELPER_NAME, MemfdFlags::CLOEXEC))?,
        },
    );
    file.write_all(program)?;
    // A file on a disk cannot be executed while it is open for writing.
    File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

async fn output(command: &mut Command, words: &[&str]) -> io::Result<CommandOutput> {
    let timer = log::Timer::start(log::command("this machine", words));
    let output = command.kill_on_drop(true).output().await?;
    timer.end(output.status);
    Ok(CommandOutput {
        code: output.status.code(),
        stdout: output.stdout,
        stderr: output.stderr,
    })
}
