// SPDX-License-Identifier: Apache-2.0

//! docker-inspect-run beside a bare API call, runlike, docker-autocompose and runlikers, on the
//! machine's Docker engine.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lab::Run;
use lab::setup::{cache_root, debian_packages, say};

use super::harness::{Harness, INSPECT, Measure as _, Memory, Outcome, time};

const CONTAINERS: usize = 500;
const CURL: &str = "-s -o /dev/null --unix-socket /var/run/docker.sock http://docker/containers";
const SETTINGS: &str = "--env PATH=/bin --label app=bench --memory 64m --publish 8080:80 \
    --volume /data --restart always --hostname h";

pub fn run(bench: &mut Harness) -> Outcome {
    let [runlike, autocompose, runlikers] = install_peers()?;
    let own = bench.programs.join(INSPECT);
    let containers = Containers::create()?;
    let inspect = |program: &Path, name: &str| bench.command(program, name).timed();

    bench.heading("One container");
    let one = &containers.names[0];
    let names = [
        INSPECT,
        "one API call with curl",
        "runlike",
        "docker-autocompose",
        "runlikers",
    ];
    let [ours, peers @ ..] = bench.medians(15, names, || {
        Ok([
            inspect(&own, one)?,
            inspect("curl".as_ref(), &format!("{CURL}/{one}/json"))?,
            inspect(&runlike, one)?,
            inspect(&autocompose, one)?,
            inspect(&runlikers, one)?,
        ])
    })?;
    for (name, peer) in names[1..].iter().zip(peers) {
        bench.figure(&format!("ratio to {name}"), ours.seconds / peer.seconds);
    }

    bench.heading(&format!("{CONTAINERS} containers"));
    let mut all = bench.command(&own, &containers.names.join(" "));
    let [ours] = bench.medians(5, [INSPECT], || Ok([all.watched(Memory::Resident, &[0])?]))?;
    bench.figure("peak memory, MB", ours.megabytes);
    let peer = time(|| {
        for name in &containers.names {
            inspect(&runlike, name)?;
        }
        Ok(())
    })?;
    bench.figure("one call of runlike for each, s", peer.seconds);
    Ok(())
}

/// Returns runlike, docker-autocompose and runlikers, which are kept in the lab's cache.
fn install_peers() -> Outcome<[PathBuf; 3]> {
    let install = |run: Run| run.within(Duration::from_secs(1800)).ok();
    let (venv, root) = (
        cache_root().join("bench/python"),
        cache_root().join("bench/cargo"),
    );
    // The name of the program depends on the package's version.
    let names = ["bin/docker-autocompose", "bin/autocompose"];
    let autocompose = || names.iter().map(|it| venv.join(it)).find(|it| it.exists());
    if autocompose().is_none() {
        say("installing runlike and docker-autocompose from PyPI");
        install(Run::new("python3").args(["-m", "venv"]).arg(&venv))?;
        let pip = Run::new(venv.join("bin/pip")).args(["install", "--quiet"]);
        install(pip.args(["runlike", "docker-autocompose", "setuptools"]))?;
    }
    let runlikers = root.join("bin/runlikers");
    if !runlikers.exists() {
        say("installing runlikers from crates.io");
        let cargo = Run::new(env!("CARGO")).args(["install", "--quiet", "runlikers"]);
        install(cargo.arg("--root").arg(&root))?;
    }
    let autocompose = autocompose().ok_or("docker-autocompose has no program")?;
    Ok([venv.join("bin/runlike"), autocompose, runlikers])
}

/// Containers that are removed at the end of the measurement.
struct Containers {
    names: Vec<String>,
    image: String,
}

impl Containers {
    fn create() -> Outcome<Self> {
        let prefix = format!("bench{}-", std::process::id());
        let image = format!("{prefix}image:1");
        Run::new("sh")
            .args(["-c", r#"tar -C "$1" -c bin | docker import - "$0""#, &image])
            .arg(debian_packages("bookworm", &["busybox-static"])?)
            .ok()?;
        let names = Vec::new();
        let mut made = Self { names, image };
        say(&format!("creating {CONTAINERS} containers"));
        for index in 0..CONTAINERS {
            let name = format!("{prefix}{index}");
            Run::new("docker")
                .args(["create", "--name", &name, "--env", "A=b c"])
                .args(SETTINGS.split(' '))
                .args([&made.image, "/bin/busybox", "sleep", "1000"])
                .ok()?;
            made.names.push(name);
        }
        Ok(made)
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        for names in self.names.chunks(50) {
            Run::new("docker")
                .args(["rm", "-f", "-v"])
                .args(names)
                .try_it();
        }
        Run::new("docker").args(["rmi", "-f", &self.image]).try_it();
    }
}
