// SPDX-License-Identifier: Apache-2.0
//! The commands of the node helper. The real helper and the real inspector run those that work on files. Plain reads,
//! which are too many to start a process for each, and the commands about processes are answered here.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use incidents::script::{Disk, Node};
use machine::queries::{CheckStart, FindUnwritable, Query as _, RunTrial, TrialEnd};
use serde_json::{Value, json};

use crate::simulation::clock;
use crate::simulation::node::DATA_DIR;
use crate::simulation::programs::{self, Output, below_root, run_real};
use crate::simulation::results::Input;
use crate::simulation::streams::memory_file;
use crate::simulation::world::{World, world};

/// The id of the inspector that stays in memory.
pub const INSPECTOR_PID: u32 = 4_999_999;
const SIMULATED: [&str; 12] = [
    "cat",
    "counters",
    "data-end",
    "holders",
    "link",
    "list",
    "lock",
    "metadata",
    "processes",
    "real-path",
    "space",
    "version",
];

/// The commands of the real helper that change nothing.
const READS: [&str; 5] = ["stat", "tree", "read", "head", "probe"];

static HELPER: LazyLock<File> = LazyLock::new(|| {
    executable(
        &node_helper::HelperSource::default()
            .load_binary(std::env::consts::ARCH)
            .unwrap(),
    )
});
static INSPECTOR: LazyLock<File> = LazyLock::new(|| {
    machine::inspectors::provide(inspector::EMBEDDED);
    executable(machine::inspectors::binary(std::env::consts::ARCH).unwrap())
});

pub fn unpack_programs() {
    LazyLock::force(&HELPER);
    LazyLock::force(&INSPECTOR);
}

fn executable(binary: &[u8]) -> File {
    let mut file = memory_file();
    file.write_all(binary).unwrap();
    File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap()
}

fn command_for(program: &File) -> Command {
    Command::new(format!("/proc/self/fd/{}", program.as_raw_fd()))
}

pub fn is_inspector(program: &str) -> bool {
    program == format!("/proc/{INSPECTOR_PID}/exe")
}

fn is_real(command: &[&str]) -> bool {
    !SIMULATED.contains(&command[0]) && command[0] != "detach"
}

/// A name for what these words change on a node.
pub fn change_in<'a>(words: &[&'a str]) -> Option<&'a str> {
    match words {
        ["detach", ..] => Some("detach"),
        ["exec", command @ ..] => {
            let mut after = command.iter().skip_while(|it| **it != "systemctl");
            let verb = after.find(|it| ["start", "stop", "restart", "daemon-reload"].contains(it));
            let script = command
                .iter()
                .find(|it| it.contains("systemctl ") && !it.contains("journalctl"));
            verb.copied().or(script.map(|_| "script"))
        }
        _ => {
            let mut commands = words.split(|word| *word == "--");
            Some(commands.find(|it| is_real(it) && !READS.contains(&it[0]))?[0])
        }
    }
}

/// Runs a chain of commands, up to the first that fails.
pub async fn run(node: Node, words: &[&str], input: &[u8]) -> Output {
    match words {
        ["exec", program, arguments @ ..] if is_inspector(program) => {
            return world().inspect(node, arguments, input);
        }
        ["exec", command @ ..] => return programs::run(node, command).await,
        _ => {}
    }
    let commands = Vec::from_iter(words.split(|word| *word == "--"));
    let mut all = Output::default();
    for group in commands.chunk_by(|a, b| is_real(a) && is_real(b)) {
        let output = match is_real(group[0]) {
            true => world().run_real_helper(node, group, input),
            false => world().answer(node, group[0]),
        };
        all.stdout.extend(output.stdout);
        all.stderr.extend(output.stderr);
        all.code = output.code;
        if all.code != 0 {
            break;
        }
    }
    all
}

fn line(value: &Value) -> Vec<u8> {
    format!("{value}\n").into_bytes()
}

pub fn failure(command: &str, errno: i32) -> Value {
    json!({"did": command, "ok": false, "tried": command, "errno": errno})
}

impl World {
    fn run_real_helper(&mut self, node: Node, commands: &[&[&str]], input: &[u8]) -> Output {
        let machine = self.machine(node);
        let (words, root) = (commands.join(&"--"), machine.root.clone());
        let run = || run_real(&mut command_for(&HELPER), &words, input, &root);
        if commands.iter().all(|it| READS.contains(&it[0])) {
            return machine
                .results
                .get_or_run(words.join(" "), Input::Contents, run);
        }
        let needs_room = |it: &&[&str]| it[0] == "write" && it[1].starts_with(DATA_DIR);
        if machine.disk == Disk::Full && commands.iter().any(needs_room) {
            return Output {
                code: 1,
                ..Output::of(line(&failure(commands[0][0], libc::ENOSPC)))
            };
        }
        let output = run();
        machine.note_changes();
        output
    }

    fn inspect(&mut self, node: Node, arguments: &[&str], input: &[u8]) -> Output {
        let machine = self.machine(node);
        let mut input = String::from_utf8_lossy(input).into_owned();
        match arguments[0] {
            // The settings of a simulated member are always valid, and so are its permissions.
            RunTrial::NAME => {
                let RunTrial { trial } = serde_json::from_str(&input).unwrap();
                let reached = format!("{} {}", trial.goals[0], machine.release.version());
                return Output::of(json!(TrialEnd::Reached(reached)).to_string());
            }
            FindUnwritable::NAME => return Output::of("null"),
            // A simulated database keeps no older transaction, and does not change during the check.
            CheckStart::NAME => {
                let query = serde_json::from_str(&input).unwrap();
                input = json!(CheckStart {
                    pinned: None,
                    ..query
                })
                .to_string();
            }
            _ => {}
        }
        let input = below_root(&input, &machine.root);
        let run = || {
            run_real(
                &mut command_for(&INSPECTOR),
                arguments,
                input.as_bytes(),
                &machine.root,
            )
        };
        machine
            .results
            .get_or_run(format!("{arguments:?}{input}"), Input::Contents, run)
    }

    fn answer(&mut self, node: Node, command: &[&str]) -> Output {
        let pid = self.service_pid(node);
        let machine = self.machine(node);
        let succeeded = |mut value: Value| {
            value["ok"] = true.into();
            Output::of(line(&value))
        };
        let failed = |value: Value| Output {
            code: 1,
            ..Output::of(line(&value))
        };
        match *command {
            ["version"] => succeeded(
                json!({"did": "version", "protocol": 1, "architecture": std::env::consts::ARCH}),
            ),
            ["processes", ref programs @ ..] => {
                let found = pid.filter(|_| programs.contains(&"etcd"));
                Output::of(found.map(|it| format!("{}\0", it.0)).unwrap_or_default())
            }
            ["space", path] if !machine.path(path).exists() => {
                failed(failure("space", libc::ENOENT))
            }
            ["space", path] => succeeded(
                json!({"did": "space", "path": path, "free_bytes": 90_000_000_000_u64,
                "total_bytes": 100_000_000_000_u64, "free_inodes": 900_000, "read_only": false}),
            ),
            ["holders", ..] => {
                let found = u8::from(machine.locked_inode.is_some());
                machine.locked_inode.take_if(|_| command.contains(&"--end"));
                succeeded(json!({"did": "holders", "found": found}))
            }
            ["lock", path, "--test"] | ["detach", _, "lock", path] => {
                let Ok(file) = machine.path(path).metadata() else {
                    return failed(failure("lock", libc::ENOENT));
                };
                if machine.locked_inode == Some(file.ino())
                    || (pid.is_some() && path.ends_with("/member/snap/db"))
                {
                    let mut held = failure("lock", libc::EWOULDBLOCK);
                    held["held_by_another"] = true.into();
                    return failed(held);
                }
                if command[0] == "detach" {
                    machine.locked_inode = Some(file.ino());
                }
                succeeded(json!({"did": "lock", "path": path}))
            }
            ["counters" | "link", ..] => {
                Output::failed(1, line(&failure(command[0], libc::ENOSYS)))
            }
            [name, path, ref arguments @ ..] => {
                let on_host = if path == "/proc/self/exe" {
                    path.into()
                } else {
                    machine.path(path)
                };
                match read(name, &on_host, arguments, &machine.root) {
                    Ok(bytes) => Output::of(bytes),
                    Err(error) => {
                        Output::failed(1, line(&failure(name, error.raw_os_error().unwrap())))
                    }
                }
            }
            _ => panic!("the simulated helper does not support {command:?}"),
        }
    }
}

fn read(command: &str, path: &Path, arguments: &[&str], root: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match (command, arguments) {
        ("cat", [offset, limit]) => {
            let mut file = File::open(path)?;
            io::Seek::seek(&mut file, io::SeekFrom::Start(offset.parse().unwrap()))?;
            file.take(limit.parse().unwrap()).read_to_end(&mut bytes)?;
        }
        ("list", []) => {
            for entry in fs::read_dir(path)? {
                bytes.extend(entry?.file_name().as_encoded_bytes());
                bytes.push(0);
            }
        }
        ("metadata", []) => {
            let file = path.metadata()?;
            let time = jiff::Timestamp::try_from(file.modified()?)
                .unwrap()
                .min(clock::timestamp(clock::now()));
            bytes = line(
                &json!({"mode": file.mode(), "size_bytes": file.len(), "modified_seconds": time.as_second(),
                "modified_nanoseconds": time.subsec_nanosecond(), "changed_seconds": time.as_second()}),
            );
        }
        ("real-path", []) => {
            let real = path.canonicalize()?;
            bytes = format!("/{}", real.strip_prefix(root).unwrap().display()).into_bytes();
        }
        ("data-end", []) => bytes.extend(path.metadata()?.len().to_le_bytes()),
        _ => panic!("the simulated helper does not support {command} {arguments:?}"),
    }
    Ok(bytes)
}
