// SPDX-License-Identifier: Apache-2.0
//! Runs a plugin on a thread of this process, and connects it to the simulated nodes.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc;
use std::time::{Duration, SystemTime};
use std::{env, thread};

use incidents::pause::{Pause, Progress};
use incidents::script::Node;
use incidents::site::{Output, runs};
use tokio::io::DuplexStream;

use crate::simulation::node::{address, use_simulated_times};
use crate::simulation::points::{self, Event};
use crate::simulation::world::{TICK, World, world};
use crate::simulation::{agent, clock, streams};

type Main = fn(Vec<OsString>) -> u8;

const PLUGINS: [(&str, Main); 2] = [
    ("etcd-health", kubectl_etcd_health::run),
    ("etcd-replace", kubectl_etcd_replace::run),
];

/// Whether a task of the current command keeps the world in step with the clock.
static IS_TICKING: AtomicBool = AtomicBool::new(false);

pub fn home() -> PathBuf {
    env::var_os("HOME").unwrap().into()
}

/// Gives this process the variables of a user without any settings. No other thread may run yet.
#[allow(unsafe_code)]
pub fn install(home: &Path) {
    let path = format!("{}:/usr/bin:/bin", home.join("bin").display());
    // SAFETY: the process has one thread.
    unsafe {
        for (name, _) in env::vars_os().filter(|(name, _)| name != "RUST_BACKTRACE") {
            env::remove_var(name);
        }
        for (name, value) in [
            ("HOME", home.to_str().unwrap()),
            ("PATH", &path),
            ("USER", "operator"),
            ("TZ", "UTC"),
        ] {
            env::set_var(name, value);
        }
        env::set_var("TMPDIR", home);
    }
    fs::create_dir_all(home.join("bin")).unwrap();
    // A plugin checks whether kubectl would find it.
    for (name, _) in PLUGINS {
        fs::write(program(name), "").unwrap();
        fs::set_permissions(program(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    env::set_current_dir(home).unwrap();
    machine::install_stand_in(&Network);
}

fn program(name: &str) -> PathBuf {
    home().join(format!("bin/kubectl-{}", name.replace('-', "_")))
}

struct Network;

#[async_trait::async_trait]
impl machine::StandIn for Network {
    fn adapt_runtime(&self, builder: &mut tokio::runtime::Builder) {
        IS_TICKING.store(false, Relaxed);
        clock::drive_with(builder);
    }

    async fn log_in(&self, host: &str) -> Result<DuplexStream, String> {
        if !IS_TICKING.swap(true, Relaxed) {
            tokio::spawn(async {
                loop {
                    tokio::time::sleep(TICK).await;
                    world().tick();
                }
            });
        }
        let mut nodes = (0..world().machines.len()).map(Node);
        let Some(node) = nodes.find(|it| it.to_string() == host || address(*it) == host) else {
            return Err(format!(
                "ssh: Could not resolve hostname {host}: Name or service not known"
            ));
        };
        if world().network.disconnected.contains(&node) {
            tokio::time::sleep(agent::NO_ROUTE_TIME).await;
            return Err(format!(
                "ssh: connect to host {host} port 22: No route to host"
            ));
        }
        let (client, server) = tokio::io::duplex(1 << 20);
        tokio::spawn(agent::serve(node, server));
        Ok(client)
    }
}

pub struct Running {
    output: File,
    events: mpsc::Receiver<Event>,
    resume: mpsc::Sender<()>,
}

impl Running {
    /// `words` follow `kubectl`.
    pub fn start(words: &[String], pause: &Pause) -> Self {
        let (name, run) = PLUGINS
            .into_iter()
            .find(|(name, _)| *name == words[0])
            .unwrap();
        let arguments = [program(name).into()]
            .into_iter()
            .chain(words[1..].iter().map(OsString::from));
        let arguments = Vec::from_iter(arguments);
        let ((sender, events), (resume, resumed)) = (mpsc::channel(), mpsc::channel());
        points::arm(pause.clone(), sender.clone(), resumed);
        let output = streams::memory_file();
        clock::reseed();
        streams::capture(&output);
        let thread = thread::Builder::new().stack_size(cli::STACK_BYTES);
        thread
            .spawn(move || sender.send(Event::Exited(run(arguments))))
            .unwrap();
        Self {
            output,
            events,
            resume,
        }
    }

    pub fn wait(&self) -> Progress {
        let event = self.events.recv().unwrap();
        streams::release();
        let code = match event {
            Event::Exited(code) => code.into(),
            Event::Paused(point) => return Progress::PausedAt(point),
        };
        use_simulated_times(&home());
        let text = streams::text_of(&self.output).replace(home().to_str().unwrap(), "~");
        Progress::Ended(Output { text, code })
    }

    pub fn resume(&self) -> Output {
        streams::capture(&self.output);
        self.resume.send(()).unwrap();
        match self.wait() {
            Progress::Ended(output) => output,
            Progress::PausedAt(_) => unreachable!("a command pauses once"),
        }
    }

    /// Its thread never runs again, so no destructor cleans up after it.
    pub fn kill(self) {
        streams::unlock_files_below(&home());
        use_simulated_times(&home());
        let mut world = world();
        for pid in world.lone_servers.clone().into_values() {
            world.kill(pid);
        }
    }
}

/// Carries out a step of a plugin, which must not cost a cluster its quorum. Only a recovery stops a whole cluster,
/// and a single member has no quorum to protect.
pub fn keeping_quorum<T>(world: &mut World, step: &str, change: impl FnOnce(&mut World) -> T) -> T {
    let before = world.network.largest_quorate_cluster();
    let result = change(world);
    if before > 1 && world.network.largest_quorate_cluster() == 0 {
        // Only the files of the current command still have the real time, which is later.
        let future = SystemTime::now() + Duration::from_secs(1);
        let is_current = |run: &PathBuf| {
            let journal = run.join("journal.jsonl").metadata();
            journal.is_ok_and(|it| it.modified().unwrap() > future)
        };
        let is_recovery = runs(&home())
            .iter()
            .any(|run| is_current(run) && run.join("recovery.json").exists());
        assert!(is_recovery, "a step cost the quorum\n{step}");
    }
    result
}
