// SPDX-License-Identifier: Apache-2.0
//! The programs that the plugins run on a node. Shell scripts really run, on the node's directory. Anything else
//! that is not listed here ends the simulation, so that no answer is made up.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::process::Command;

use incidents::script::{Control, Node, Release};

use crate::simulation::clock;
use crate::simulation::etcd::{Pid, restore_snapshot};
use crate::simulation::node::{ETCD, ETCDCTL, ETCDUTL, UNIT_FILE, address};
use crate::simulation::results::Input;
use crate::simulation::workstation::keeping_quorum;
use crate::simulation::world::{TICK, World, world};

const NOT_ACTIVE: usize = 3;
const NOT_INSTALLED: usize = 127;
/// The shell runs these functions instead of the programs, and the simulation then carries out the calls.
const RECORD_CALLS: &str =
    r#"systemctl() { echo systemctl "$@" >>"$CALLS"; }; kill() { echo kill "$@" >>"$CALLS"; }; "#;

#[derive(Clone, Default)]
pub struct Output {
    pub code: usize,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl Output {
    pub fn of(stdout: impl Into<Vec<u8>>) -> Self {
        Self {
            stdout: stdout.into(),
            ..Self::default()
        }
    }

    pub fn failed(code: usize, stderr: impl Into<Vec<u8>>) -> Self {
        Self {
            code,
            stdout: Vec::new(),
            stderr: stderr.into(),
        }
    }
}

/// Puts `root` before each absolute path in a word or a script, so that no program sees the host's files.
pub fn below_root(text: &str, root: &Path) -> String {
    let mut result = String::new();
    for (at, character) in text.char_indices() {
        let rest = &text[at..];
        let is_path = character == '/'
            && (at == 0 || text[..at].ends_with([' ', '"', '\'', '=', '>', '\n']))
            && rest[1..].starts_with(|c: char| c.is_ascii_lowercase());
        if is_path
            && !["/dev/null", "/proc/self/fd/0", "/registry"]
                .iter()
                .any(|it| rest.starts_with(it))
        {
            result += root.to_str().unwrap();
        }
        result.push(character);
    }
    result
}

/// Runs a real program on the files below `root`.
pub fn run_real(command: &mut Command, arguments: &[&str], input: &[u8], root: &Path) -> Output {
    let mut stdin: File = crate::simulation::streams::memory_file();
    stdin.write_all(input).unwrap();
    stdin.rewind().unwrap();
    command.args(arguments.iter().map(|it| below_root(it, root)));
    let output = command.env("LC_ALL", "C").stdin(stdin).output().unwrap();
    let on_node = |bytes: Vec<u8>| {
        String::from_utf8_lossy(&bytes)
            .replace(root.to_str().unwrap(), "")
            .into_bytes()
    };
    Output {
        code: output.status.code().unwrap() as usize,
        stdout: on_node(output.stdout),
        stderr: on_node(output.stderr),
    }
}

fn flags(arguments: &[&str]) -> BTreeMap<String, String> {
    let words = arguments.iter().filter_map(|it| it.strip_prefix("--"));
    let pairs = words.map(|it| it.split_once('=').unwrap_or((it, "true")));
    pairs
        .map(|(flag, value)| (flag.to_owned(), value.to_owned()))
        .collect()
}

pub async fn run(node: Node, mut words: &[&str]) -> Output {
    while let [first, rest @ ..] = words
        && (["/usr/bin/env", "env", "-i", "sudo", "unshare", "--net"].contains(first)
            || first.contains('='))
    {
        words = rest;
    }
    match words {
        ["/bin/sh", "-c", script, _directory, command @ ..] if script.starts_with("cd ") => {
            Box::pin(run(node, command)).await
        }
        [ETCD, arguments @ ..] if arguments.len() > 1 => run_etcd(node, arguments).await,
        ["systemctl", "restart", ..] => {
            world().run(node, &["systemctl", "stop", "etcd"]);
            let output = world().run(node, &["systemctl", "start", "etcd"]);
            while world().service_pid(node).is_some() && !world().is_ready(node) {
                tokio::time::sleep(TICK).await;
            }
            output
        }
        _ => world().run(node, words),
    }
}

/// Runs until it fails, or until the caller drops it.
async fn run_etcd(node: Node, arguments: &[&str]) -> Output {
    struct Process(Pid);
    impl Drop for Process {
        fn drop(&mut self) {
            world().kill(self.0);
        }
    }
    let settings = world().machine(node).settings_with(flags(arguments));
    let spawned = world().spawn(settings, &mut Vec::new());
    let exit = match spawned {
        Ok(pid) => {
            let _process = Process(pid);
            world().lone_servers.insert(node, pid);
            loop {
                tokio::time::sleep(TICK).await;
                if let Some(exit) = world().network.servers.get_mut(&pid).unwrap().exit.take() {
                    break exit;
                }
            }
        }
        Err(exit) => exit,
    };
    Output::failed(exit.status.into(), exit.lines.join("\n"))
}

impl World {
    pub fn run(&mut self, node: Node, words: &[&str]) -> Output {
        let machine = self.machine(node);
        let (version, root) = (machine.release.version(), machine.root.clone());
        match *words {
            ["systemctl", ref arguments @ ..] => self.systemctl(node, arguments),
            ["kill", signal, pid] => {
                match signal {
                    "-CONT" => self.set_frozen(Pid(pid.parse().unwrap()), false),
                    _ => drop(self.control(node, Control::Kill)),
                }
                Output::default()
            }
            ["journalctl", ..] => {
                let line = |(at, text): &(_, String)| match words.contains(&"--output=short-iso") {
                    true => format!(
                        "{} {node} etcd[1]: {text}\n",
                        clock::timestamp(*at).strftime("%FT%T+0000")
                    ),
                    false => format!("{text}\n"),
                };
                let count = words
                    .iter()
                    .find_map(|it| it.trim_start_matches("--lines=").parse().ok());
                let skipped = machine.journal.len().saturating_sub(count.unwrap());
                Output::of(String::from_iter(
                    machine.journal[skipped..].iter().map(line),
                ))
            }
            // The kernel's log is empty, and the journal has no line of a supervisor.
            ["sh", "-c", script, ..] if script.contains("journalctl") => Output::default(),
            ["sh", "-c", script, ref arguments @ ..]
                if script.contains("systemctl") || script.contains("kill -") =>
            {
                let calls = root.join("calls");
                let script = format!("{RECORD_CALLS}{script}");
                let arguments = [&["-c", &script], arguments].concat();
                let output = run_real(
                    Command::new("/bin/sh").env("CALLS", &calls),
                    &arguments,
                    &[],
                    &root,
                );
                machine.note_changes();
                for call in fs::read_to_string(&calls).unwrap_or_default().lines() {
                    self.run(node, &Vec::from_iter(call.split(' ')));
                }
                let _ = fs::remove_file(calls);
                output
            }
            ["sh", "-c", script, ..] => {
                let input = if script.contains("member") {
                    Input::Names
                } else {
                    Input::Nothing
                };
                let run = || run_real(&mut Command::new("/bin/sh"), &words[1..], &[], &root);
                machine.results.get_or_run(words.join(" "), input, run)
            }
            ["mkdir", "-p", ref arguments @ ..] => {
                for path in arguments.iter().filter(|it| it.starts_with('/')) {
                    fs::create_dir_all(machine.path(path)).unwrap();
                }
                machine.results.note_change();
                Output::default()
            }
            ["grep", "-rlE", ..] => Output::of(format!("{UNIT_FILE}\n")),
            ["getent", "ahosts", name] => match (0..self.machines.len())
                .map(Node)
                .find(|it| it.to_string() == name)
            {
                Some(found) => Output::of(format!("{} STREAM\n", address(found))),
                None => Output::failed(2, ""),
            },
            ["ip", "-oneline", "address", "show"] => Output::of(format!(
                "1: lo inet 127.0.0.1/8 scope host lo\n2: eth0 inet {}/24 scope global eth0\n",
                address(node)
            )),
            ["df", ..] => Output::of(
                "Size Avail Inodes IFree Mounted\n100000000000 90000000000 1000000 900000 /\n",
            ),
            // These look for files of another owner, for large files and for peers that no list names.
            ["true"] | ["find" | "ss", ..] | ["timeout", _, "du", ..] => Output::default(),
            ["systemd-analyze", "condition", ..] => match machine.assertions_hold() {
                true => Output::of("Asserts succeeded.\n"),
                false => Output::failed(1, "Asserts failed.\n"),
            },
            ["kubelet", ..] => Output::failed(NOT_INSTALLED, ""),
            [ETCD, "--version"] => Output::of(format!("etcd Version: {version}\n")),
            [ETCD, "--help"] => Output::default(),
            [ETCDCTL | ETCDUTL, "version"] => Output::of(format!("etcdctl version: {version}\n")),
            [ETCDCTL, "snapshot", "restore", ..] if machine.release >= Release::V3_6 => {
                Output::failed(1, "Error: unknown flag")
            }
            [ETCDCTL | ETCDUTL, "snapshot", "restore", "--help"] => {
                Output::of(match machine.release {
                    Release::V3_4_23 => "--initial-cluster-token",
                    _ => "--initial-cluster-token --bump-revision",
                })
            }
            [
                ETCDCTL | ETCDUTL,
                "snapshot",
                "restore",
                snapshot,
                ref arguments @ ..,
            ] => {
                let result = restore_snapshot(
                    &machine.path(snapshot),
                    &machine.settings_with(flags(arguments)),
                );
                machine.note_changes();
                result.map_or_else(|error| Output::failed(1, error), |()| Output::default())
            }
            _ => panic!("the simulated node has no program for {words:?}"),
        }
    }

    fn systemctl(&mut self, node: Node, arguments: &[&str]) -> Output {
        let is_ready = self.is_ready(node);
        let machine = self.machine(node);
        match *arguments {
            ["show", ..] if arguments.contains(&"etcd.service") || arguments.contains(&"etcd") => {
                Output::of(machine.show(is_ready))
            }
            ["show", .., unit] => Output::of(format!("Id={unit}\nLoadState=not-found\n")),
            ["cat", _] => Output::of(fs::read(machine.path(UNIT_FILE)).unwrap()),
            ["is-enabled", ..] => Output::of("enabled\n"),
            ["status", ..] if !is_ready => Output::failed(NOT_ACTIVE, ""),
            ["show-environment" | "reset-failed" | "status", ..] => Output::default(),
            ["daemon-reload"] => {
                machine.drop_ins = machine.drop_ins_on_disk();
                Output::default()
            }
            ["start", ..] => match self.control(node, Control::Start) {
                true => Output::default(),
                false => Output::failed(1, "Assertion failed on job for etcd.service."),
            },
            ["stop", ..] => {
                keeping_quorum(self, &format!("stopping {node}"), |it| {
                    it.control(node, Control::Stop)
                });
                Output::default()
            }
            _ => panic!("the simulated systemctl does not support {arguments:?}"),
        }
    }
}
