// SPDX-License-Identifier: Apache-2.0
//! A node: a directory that stands for its root, and the state of systemd's unit for etcd.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use incidents::script::{Cluster, Disk, Node, Release};

use crate::simulation::clock;
use crate::simulation::etcd::{Pid, Settings};
use crate::simulation::results::Results;

pub const DATA_DIR: &str = "/var/lib/etcd";
pub const SETTINGS_FILE: &str = "/etc/etcd/etcd.env";
pub const UNIT_FILE: &str = "/etc/systemd/system/etcd.service";
pub const ETCD: &str = "/usr/bin/etcd";
pub const ETCDCTL: &str = "/usr/bin/etcdctl";
pub const ETCDUTL: &str = "/usr/bin/etcdutl";

#[derive(Clone, Copy, PartialEq)]
pub enum UnitState {
    Inactive,
    Running(Pid),
    /// It has failed, and systemd starts it again at this time.
    Restarting(Duration),
}

pub struct Machine {
    pub node: Node,
    pub release: Release,
    pub root: PathBuf,
    pub state: UnitState,
    pub restarts: u32,
    pub started_at: Option<Duration>,
    /// The time and the status of the last exit.
    pub exited: Option<(Duration, u8)>,
    /// The paths and texts of the drop-ins, as of the last `daemon-reload`.
    pub drop_ins: BTreeMap<String, String>,
    pub journal: Vec<(Duration, String)>,
    /// The inode on which a node helper holds the database's lock.
    pub locked_inode: Option<u64>,
    /// The disk of the data directory. The helper cannot write to a full one, but etcd has reserved room.
    pub disk: Disk,
    /// Counts the times that all ssh connections have ended.
    pub dropped_logins: u32,
    pub results: Results,
}

pub fn address(node: Node) -> String {
    format!("10.0.0.{}", node.0 + 1)
}

pub fn peer_url(node: Node) -> String {
    format!("http://{}:2380", address(node))
}

pub fn initial_cluster(nodes: impl IntoIterator<Item = Node>) -> String {
    Vec::from_iter(nodes.into_iter().map(|it| format!("{it}={}", peer_url(it)))).join(",")
}

impl Machine {
    /// Installs etcd as etcdadm does, but without TLS.
    pub fn install(node: Node, cluster: Cluster, root: PathBuf) -> Self {
        let machine = Self {
            node,
            release: cluster.release_on(node),
            root,
            state: UnitState::Inactive,
            restarts: 0,
            started_at: None,
            exited: None,
            drop_ins: BTreeMap::new(),
            journal: Vec::new(),
            locked_inode: None,
            disk: Disk::Free,
            dropped_logins: 0,
            results: Results::default(),
        };
        let (client, peer) = (format!("http://{}:2379", address(node)), peer_url(node));
        let mut settings = format!(
            "ETCD_NAME={node}\nETCD_DATA_DIR={DATA_DIR}\nETCD_LISTEN_CLIENT_URLS={client},http://127.0.0.1:2379\n\
             ETCD_ADVERTISE_CLIENT_URLS={client}\nETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n\
             ETCD_INITIAL_CLUSTER={}\nETCD_INITIAL_CLUSTER_STATE=new\n",
            initial_cluster(cluster.nodes())
        );
        settings.extend(
            cluster
                .snapshot_count
                .map(|it| format!("ETCD_SNAPSHOT_COUNT={it}\n")),
        );
        machine.write(SETTINGS_FILE, &settings);
        machine.write(
            UNIT_FILE,
            &format!("[Service]\nType=notify\nEnvironmentFile={SETTINGS_FILE}\nExecStart={ETCD}\nRestart=on-failure\nRestartSec=5s\n\n\
                      [Install]\nWantedBy=multi-user.target\n"),
        );
        machine.write("/proc/sys/kernel/hostname", &format!("{node}\n"));
        machine.write("/proc/self/mounts", "/dev/sda / ext4 rw 0 0\n");
        let offline_tool = (machine.release >= Release::V3_6).then_some(ETCDUTL);
        for program in [ETCD, ETCDCTL].into_iter().chain(offline_tool) {
            machine.write(program, "\x7fELF");
            fs::set_permissions(machine.path(program), fs::Permissions::from_mode(0o755)).unwrap();
        }
        for directory in [DATA_DIR, "/run/systemd/system"] {
            fs::create_dir_all(machine.path(directory)).unwrap();
        }
        machine
    }

    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    fn write(&self, path: &str, text: &str) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), text).unwrap();
    }

    pub fn log(&mut self, lines: impl IntoIterator<Item = String>) {
        self.journal
            .extend(lines.into_iter().map(|line| (clock::now(), line)));
    }

    /// Must follow every change to the files that etcd has not made.
    pub fn note_changes(&mut self) {
        self.results.note_change();
        for directory in ["/etc", DATA_DIR] {
            use_simulated_times(&self.path(directory));
        }
    }

    pub fn is_database_locked(&self) -> bool {
        let database = self.path(DATA_DIR).join("member/snap/db");
        database
            .metadata()
            .is_ok_and(|it| Some(it.ino()) == self.locked_inode)
    }

    pub fn drop_ins_on_disk(&self) -> BTreeMap<String, String> {
        let (directory, mut found) = (format!("{UNIT_FILE}.d"), BTreeMap::new());
        for entry in fs::read_dir(self.path(&directory))
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = format!("{directory}/{}", entry.file_name().display());
            if path.ends_with(".conf") {
                found.insert(path, fs::read_to_string(entry.path()).unwrap());
            }
        }
        found
    }

    fn directives<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let lines = self.drop_ins.values().flat_map(|text| text.lines());
        lines.filter_map(move |line| line.strip_prefix(name))
    }

    pub fn assertions_hold(&self) -> bool {
        self.directives("AssertPathExists=!")
            .all(|path| !self.path(path).exists())
    }

    fn environment_files(&self) -> impl Iterator<Item = &str> {
        [SETTINGS_FILE]
            .into_iter()
            .chain(self.directives("EnvironmentFile="))
    }

    /// What the next start would use.
    pub fn settings(&self) -> Settings {
        let mut flags = BTreeMap::new();
        let mut texts = Vec::from_iter(self.directives("Environment=").map(str::to_owned));
        for path in self.environment_files() {
            texts.push(fs::read_to_string(self.path(path)).unwrap_or_default());
        }
        for text in texts {
            for (name, value) in text
                .lines()
                .filter_map(|it| it.strip_prefix("ETCD_")?.split_once('='))
            {
                flags.insert(
                    name.to_lowercase().replace('_', "-"),
                    value.trim_matches('"').to_owned(),
                );
            }
        }
        flags.retain(|_, value| !value.is_empty());
        self.settings_with(flags)
    }

    pub fn settings_with(&self, flags: BTreeMap<String, String>) -> Settings {
        Settings {
            node: self.node,
            release: self.release,
            root: self.root.clone(),
            flags,
        }
    }

    /// Creates the files of the unit's process in `/proc`.
    pub fn add_process(&self, Pid(pid): Pid, settings: &Settings) {
        let mut environment = String::new();
        for (flag, value) in &settings.flags {
            environment += &format!("ETCD_{}={value}\0", flag.to_uppercase().replace('-', "_"));
        }
        for (name, text) in [
            ("cmdline", format!("{ETCD}\0")),
            ("environ", environment),
            ("cgroup", "0::/system.slice/etcd.service\n".to_owned()),
            (
                "maps",
                format!("7f00-7f80 r--s 00000000 08:00 1 {DATA_DIR}/member/snap/db\n"),
            ),
        ] {
            self.write(&format!("/proc/{pid}/{name}"), &text);
        }
        self.set_process_state(Pid(pid), 'S');
        for (name, target) in [("root", "/"), ("cwd", "/"), ("exe", ETCD)] {
            symlink(self.path(target), self.path(&format!("/proc/{pid}/{name}"))).unwrap();
        }
    }

    pub fn set_process_state(&self, Pid(pid): Pid, state: char) {
        self.write(
            &format!("/proc/{pid}/stat"),
            &format!("{pid} (etcd) {state} 1\n"),
        );
        self.write(
            &format!("/proc/{pid}/status"),
            &format!("State:\t{state}\n"),
        );
    }

    /// The output of `systemctl show`.
    pub fn show(&self, is_ready: bool) -> String {
        let (active, detail, pid) = match self.state {
            UnitState::Inactive => ("inactive", "dead", 0),
            UnitState::Running(Pid(pid)) if is_ready => ("active", "running", pid),
            UnitState::Running(Pid(pid)) => ("activating", "start", pid),
            UnitState::Restarting(_) => ("activating", "auto-restart", 0),
        };
        let time = |at: Option<Duration>| {
            let time = at.map(|at| clock::timestamp(at).strftime("%a %F %T UTC").to_string());
            time.unwrap_or_default()
        };
        let status = self.exited.map_or(0, |(_, status)| status);
        let needs_reload = self.drop_ins != self.drop_ins_on_disk();
        let mut text = format!(
            "Id=etcd.service\nNames=etcd.service\nLoadState=loaded\nType=notify\nRestart=on-failure\nTransient=no\n\
             UnitFileState=enabled\nWantedBy=multi-user.target\nFragmentPath={UNIT_FILE}\n\
             ExecStart={{ path={ETCD} ; argv[]={ETCD} ; ignore_errors=no ; pid={pid} ; code=(null) ; status=0/0 }}\n\
             ActiveState={active}\nSubState={detail}\nMainPID={pid}\nExecMainStatus={status}\n"
        );
        for (name, value) in [
            (
                "DropInPaths",
                Vec::from_iter(self.drop_ins.keys().cloned()).join(" "),
            ),
            (
                "NeedDaemonReload",
                if needs_reload { "yes" } else { "no" }.to_owned(),
            ),
            (
                "Environment",
                Vec::from_iter(self.directives("Environment=")).join(" "),
            ),
            ("NRestarts", self.restarts.to_string()),
            (
                "Result",
                if status == 0 { "success" } else { "exit-code" }.to_owned(),
            ),
            ("ExecMainCode", u8::from(self.exited.is_some()).to_string()),
            ("ExecMainStartTimestamp", time(self.started_at)),
            (
                "ActiveEnterTimestamp",
                time(self.started_at.filter(|_| is_ready)),
            ),
            ("ExecMainExitTimestamp", time(self.exited.map(|(at, _)| at))),
        ] {
            text += &format!("{name}={value}\n");
        }
        for path in self.environment_files() {
            text += &format!("EnvironmentFiles={path} (ignore_errors=no)\n");
        }
        text
    }
}

/// Gives the current simulated time to the files that the kernel has stamped with the real one, which is later.
pub fn use_simulated_times(directory: &Path) {
    let now = clock::system_time(clock::now());
    for entry in walkdir::WalkDir::new(directory).into_iter().flatten() {
        let is_real = entry
            .metadata()
            .is_ok_and(|it| it.modified().unwrap() > now);
        if is_real && !entry.path_is_symlink() {
            fs::File::open(entry.path())
                .unwrap()
                .set_modified(now)
                .unwrap();
        }
    }
}
