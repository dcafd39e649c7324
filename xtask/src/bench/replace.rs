// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use base::error::ShownError;
use base::table::{Align, draw};
use cli::output::Printer;
use lab::fault::Fault;
use lab::{Lab, Node};

use super::health::{Programs, met, with_lab};
use super::{by_hand, filler};

/// Arguments of `bench replace`.
#[derive(Debug, clap::Args)]
pub struct BenchReplace {
    /// Sizes of the database, in megabytes
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "100,1000",
        value_name = "MB"
    )]
    megabytes: Vec<u64>,
    /// The etcd release
    #[arg(long, value_name = "VERSION", default_value = "3.4.23")]
    etcd: String,
}

/// Aim: ours within so many times the script.
const LIMIT: f64 = 1.1;
/// Which node's member is replaced.
pub(super) const TARGET: usize = 1;
/// A gigabyte is read by etcd before it answers.
const PATIENCE: Duration = Duration::from_secs(300);

impl BenchReplace {
    /// Brings a lab up; for each size fills it, breaks a member and replaces it, by the plugin and
    /// then, from the same data, by the commands that a person types.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        let program = programs.plugin("replace")?;
        programs.announce(printer);
        let measured = with_lab(&self.etcd, |lab| measure(lab, &self, &program, printer));
        Ok(programs.exit_code(measured?))
    }
}

fn measure(
    lab: Lab,
    bench: &BenchReplace,
    program: &Path,
    printer: Printer,
) -> Result<bool, ShownError> {
    let columns = [8, 10, 10, 8].map(Align::Right);
    printer.data(&format!(
        "{}   (etcd {}, {} members, seconds)",
        draw(&columns, 1, [["MB", "ours", "by hand", "ratio"]]),
        lab.etcd_version(),
        lab.members().len()
    ));
    let mut is_good = true;
    for megabytes in &bench.megabytes {
        let filled = filler::filled(filler::DIRECTORY, *megabytes, printer)?;
        let ours = round(&lab, &filled, || ours(&lab, program))?;
        let by_hand = round(&lab, &filled, || by_hand::replace(&lab))?;
        let ratio = ours.as_secs_f64() / by_hand.as_secs_f64();
        is_good &= ratio <= LIMIT;
        let [ours, by_hand] = [ours, by_hand].map(|time| format!("{:.1}", time.as_secs_f64()));
        let aim = format!("  aim at most {LIMIT}: {}", met(ratio <= LIMIT));
        let ratio = format!("{ratio:.2}");
        let row = [megabytes.to_string(), ours, by_hand, ratio, aim];
        printer.data(&draw(&columns, 1, [row]));
    }
    Ok(is_good)
}

/// The same data on every member, one of them broken; then what `work` takes.
fn round(
    lab: &Lab,
    filled: &Path,
    work: impl FnOnce() -> Result<(), ShownError>,
) -> Result<Duration, ShownError> {
    load(lab, filled)?;
    lab.break_(Fault::named("multiref")?, TARGET)?;
    let begun = Instant::now();
    work()?;
    let took = begun.elapsed();
    lab.wait_healthy(PATIENCE)?;
    Ok(took)
}

/// Restores the filled database into the data folders of all members.
pub(super) fn load(lab: &Lab, filled: &Path) -> Result<(), ShownError> {
    for node in lab.members() {
        // An earlier round has left containers under other names.
        let _ = node.stop_etcd();
        for name in kept(node)? {
            node.docker(["rm", "--force", &name]).ok()?;
        }
        let data = node.data_dir();
        fresh(&data)?;
        let restored = lab.folder().join("bench-restored");
        fresh(&restored)?;
        std::fs::remove_dir(&restored).map_err(|e| unusable(&restored, &e))?;
        let mut restore = Command::new(&lab.binaries().etcdctl);
        restore
            .env("ETCDCTL_API", "3")
            .args(["snapshot", "restore"])
            .arg(filled.join("member/snap/db"))
            .arg("--skip-hash-check")
            .args(["--name", &node.member_name()])
            .args(["--initial-cluster", &lab::initial_cluster(lab.members())])
            .args(["--initial-cluster-token", "etcd-cluster-1"])
            .args(["--initial-advertise-peer-urls", &node.peer_url()])
            .arg("--data-dir")
            .arg(&restored);
        by_hand::done(&mut restore)?;
        let to = data.join("member");
        std::fs::rename(restored.join("member"), &to).map_err(|e| unusable(&to, &e))?;
    }
    for node in lab.members() {
        node.start_etcd()?;
    }
    lab.wait_healthy(PATIENCE)?;
    Ok(())
}

fn kept(node: &Node) -> Result<Vec<String>, ShownError> {
    let all = node
        .docker(["ps", "--all", "--format", "{{.Names}}"])
        .ok()?;
    let is_kept = |name: &&str| name.starts_with("etcd-before-");
    Ok(all.lines().filter(is_kept).map(str::to_owned).collect())
}

fn ours(lab: &Lab, program: &Path) -> Result<(), ShownError> {
    let home = lab.folder().join("bench-home");
    let mut command = lab::user_command(program, &home);
    command
        .args(["node", &lab.node(TARGET).name, "--yes"])
        .args(lab.docker_flags());
    by_hand::done(&mut command).map(drop)
}

/// An empty folder.
pub(super) fn fresh(folder: &Path) -> Result<(), ShownError> {
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(unusable(folder, &error));
        }
        _ => {}
    }
    std::fs::create_dir_all(folder).map_err(|error| unusable(folder, &error))
}

fn unusable(path: &Path, error: &std::io::Error) -> ShownError {
    ShownError::failed(format!("{:?} cannot be used", path.display())).caused_by(error)
}
