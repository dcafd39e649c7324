// SPDX-License-Identifier: Apache-2.0
//! The command line of the simulated runner.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use incidents::script::Script;
use incidents::simulated::IMPOSSIBLE;
use incidents::{Fault, Incident, generator};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::simulation::{clock, search, server, site, streams, workstation};

const MAX_PROCESSOR_SECONDS: u64 = 180;

/// Play incidents on a simulated etcd cluster
#[derive(Parser)]
enum Command {
    /// Play a script, and print its transcript
    Play { script: PathBuf },
    /// Print the script that a seed generates
    Generate { seed: u64 },
    /// Play the generated incidents of a range of seeds, and print a short script for each kind of violation
    Search { first: u64, last: u64 },
    #[command(hide = true)]
    Serve,
}

pub fn run() -> ExitCode {
    match Command::parse() {
        Command::Search { first, last } => search::run(first..=last),
        Command::Generate { seed } => {
            print!("{}", generator::incident(seed));
            ExitCode::SUCCESS
        }
        Command::Play { script } => match std::fs::read_to_string(&script) {
            Ok(text) => play(&text),
            Err(error) => {
                eprintln!("{}: {error}", script.display());
                ExitCode::from(IMPOSSIBLE)
            }
        },
        Command::Serve => server::run(),
    }
}

pub fn play(text: &str) -> ExitCode {
    let Err(fault) = play_to_end(text) else {
        return ExitCode::SUCCESS;
    };
    let (code, text) = match fault {
        Fault::Impossible(text) => (IMPOSSIBLE, text),
        Fault::Violation(text) => (1, text),
    };
    eprintln!("{text}");
    ExitCode::from(code)
}

fn play_to_end(text: &str) -> Result<(), Fault> {
    let script: Script = text.parse().map_err(Fault::Impossible)?;
    // The plugins sync every file, which costs nothing in memory. They also want room for a snapshot.
    let has_room =
        rustix::fs::statvfs("/dev/shm").is_ok_and(|it| it.f_bavail * it.f_frsize > 1 << 30);
    let parent = if has_room {
        "/dev/shm".into()
    } else {
        std::env::temp_dir()
    };
    let directory = tempfile::Builder::new()
        .prefix("incident-")
        .tempdir_in(parent.canonicalize().unwrap())
        .unwrap();
    // A runtime would hide the panic of a task.
    let leftovers = directory.path().to_owned();
    std::panic::set_hook(Box::new(move |panic| {
        streams::release();
        let payload = panic.payload();
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or(payload.downcast_ref::<&str>().copied());
        eprintln!(
            "{}\nat {}",
            text.unwrap_or_default(),
            panic.location().unwrap()
        );
        let _ = std::fs::remove_dir_all(&leftovers);
        std::process::exit(1);
    }));
    // A command that never ends must not block a search.
    let limit = Rlimit {
        current: Some(MAX_PROCESSOR_SECONDS),
        maximum: Some(MAX_PROCESSOR_SECONDS),
    };
    setrlimit(Resource::Cpu, limit).unwrap();
    clock::begin();
    workstation::install(&directory.path().join("home"));
    // The leader differs between set-ups, but stays the same while a script is shrunk.
    let seed = crc32c::crc32c(script.cluster.to_string().as_bytes());
    let site = site::Simulated::start(directory.path(), script.cluster, seed.into());
    let mut incident = Incident::new(site, script.cluster);
    incident.on_line = |line| println!("{line}");
    incident.play_to_end(&script)
}
