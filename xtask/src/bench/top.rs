// SPDX-License-Identifier: Apache-2.0

use std::error::Error;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use etcd_api::{Dialer, Endpoint, EtcdClient, Txn, TxnOp};
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use tokio::runtime::Runtime;

use super::filler::lab_etcd;
use super::health::{Programs, met};
use super::memory::peak_megabytes_with;

pub type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

const SAMPLE_SECONDS: f64 = 5.0;
/// Ten times the keys may cost this much more, which allows for noise and for the processor's caches.
const LINEAR: f64 = 15.0;
const PATIENCE: Duration = Duration::from_secs(300);

/// Arguments of `bench top`.
#[derive(Debug, clap::Args)]
pub struct BenchTop {
    /// Size of the database, which has 1000 keys in each MB; a tenth of it is measured too
    #[arg(long, default_value = "1000", value_name = "MB", value_parser = clap::value_parser!(u64).range(10..=4000))]
    megabytes: u64,
}

#[derive(Clone, Copy)]
struct Cost {
    seconds: f64,
    megabytes: f64,
}

impl BenchTop {
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        programs.announce(printer);
        let is_met = self
            .measure(&programs.plugin("health")?, printer)
            .map_err(|error| ShownError::failed("the measurement failed").caused_by(error))?;
        Ok(programs.exit_code(is_met))
    }

    fn measure(&self, plugin: &Path, printer: Printer) -> Outcome<bool> {
        net::install_crypto();
        let etcdutl = lab_etcd("3.5.1")
            .map_err(|it| it.to_string())?
            .etcdutl
            .ok_or("there is no etcdutl")?;
        let flags = [
            "--quota-backend-bytes=8589934592",
            "--max-txn-ops=1000",
            "--snapshot-count=50",
            "--max-wals=1",
        ];
        let mut cluster = EtcdProcesses::start_with(&EtcdRelease::Sid, 3, &flags)?;
        let (home, runtime) = (tempfile::tempdir()?, Runtime::new()?);
        let (files, endpoints) = (cluster.client_files(), cluster.endpoints().join(","));
        let top = |argument: &str| {
            let mut command = lab::user_command(plugin, home.path());
            command
                .current_dir(home.path())
                .args(["top", argument, "--endpoints", &endpoints]);
            for (flag, file) in ["--cacert", "--cert", "--key"].iter().zip(&files) {
                command.arg(flag).arg(file);
            }
            cost(&mut command)
        };
        let save = |cluster: &EtcdProcesses| -> Outcome<f64> {
            let began = Instant::now();
            cluster
                .etcdctl(1)
                .dir(home.path())
                .within(PATIENCE)
                .args(["--command-timeout=300s", "snapshot", "save", "db"])
                .ok()?;
            Ok(began.elapsed().as_secs_f64())
        };
        let tenth = self.megabytes / 10;
        runtime.block_on(fill(&cluster, 0..tenth))?;
        save(&cluster)?;
        let (small_scan, small_file) = (top("--sample=0")?, fastest(&|| top("db"))?);
        printer.note("filling the cluster");
        runtime.block_on(fill(&cluster, tenth..self.megabytes))?;
        // Only the filling may skip the syncs, which are a part of every real write.
        cluster.flags.push("--unsafe-no-fsync=false".to_owned());
        (0..3).for_each(|index| cluster.kill(index));
        (0..3).try_for_each(|index| cluster.join(index))?;
        cluster.wait_healthy()?;
        let scan = top("--sample=0")?;
        let client = runtime.block_on(connect(&cluster))?;
        let (idle_p99, _) =
            under_writes(&runtime, &client, || cost(Command::new("sleep").arg("8")))?;
        let (p99, live) = under_writes(&runtime, &client, || top("--sample=5s"))?;
        let (saving_p99, saving) = under_writes(&runtime, &client, || save(&cluster))?;
        drop(cluster);
        let file = fastest(&|| top("db"))?;
        let status = fastest(&|| {
            cost(
                Command::new(&etcdutl)
                    .current_dir(home.path())
                    .args(["snapshot", "status", "db"]),
            )
        })?;
        printer.data(&format!(
            "{} keys in {} MB; the p99 of writes during etcdctl snapshot save is {saving_p99:.1} ms",
            self.megabytes * 1000,
            home.path().join("db").metadata()?.len() / 1_000_000
        ));
        let rows = [
            (
                "live, s",
                live.seconds,
                "etcdctl snapshot save + 5 s",
                saving + SAMPLE_SECONDS,
                // `top` pauses for four fifths of its time.
                5.0,
            ),
            ("live, MB", live.megabytes, "the limit", 200.0, 1.0),
            ("p99 of writes, ms", p99, "without top", idle_p99, 2.0),
            (
                "file, s",
                file.seconds,
                "etcdutl snapshot status",
                status.seconds,
                1.2,
            ),
            (
                "live without sampling, s",
                scan.seconds,
                "a tenth of the keys",
                small_scan.seconds,
                LINEAR,
            ),
            (
                "live without sampling, MB",
                scan.megabytes,
                "a tenth of the keys",
                small_scan.megabytes,
                10.0,
            ),
            (
                "file, s",
                file.seconds,
                "a tenth of the keys",
                small_file.seconds,
                LINEAR,
            ),
            (
                "file, MB",
                file.megabytes,
                "a tenth of the keys",
                small_file.megabytes,
                10.0,
            ),
        ];
        let mut is_met = true;
        for (name, ours, peer, theirs, limit) in rows {
            let ratio = ours / theirs;
            is_met &= ratio <= limit;
            printer.data(&format!("{name:26} {ours:7.2}  {peer:28} {theirs:7.2}  ratio {ratio:.2}, at most {limit}: {}", met(ratio <= limit)));
        }
        Ok(is_met)
    }
}

fn cost(command: &mut Command) -> Outcome<Cost> {
    let began = Instant::now();
    // `top` exits with 3, because the keys have accumulated.
    let megabytes = peak_megabytes_with(command, &[0, 3])? as f64;
    Ok(Cost {
        seconds: began.elapsed().as_secs_f64(),
        megabytes,
    })
}

fn fastest(run: &dyn Fn() -> Outcome<Cost>) -> Outcome<Cost> {
    let mut runs = [run()?, run()?, run()?];
    runs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
    Ok(runs[0])
}

async fn connect(cluster: &EtcdProcesses) -> Outcome<EtcdClient> {
    connect_to(&cluster.endpoints()[0], cluster.client_files()).await
}

pub async fn connect_to(url: &str, files: [std::path::PathBuf; 3]) -> Outcome<EtcdClient> {
    let [ca, cert, key] = files.map(|path| net::Pem::load("file", &path));
    let tls = net::TlsMaterial {
        ca: Some(ca?),
        cert: Some(cert?),
        key: Some(key?),
        insecure: false,
    };
    let dialer = Dialer::new(Arc::new(net::client_config(&tls)?), PATIENCE);
    Ok(EtcdClient::connect(&dialer, &Endpoint::parse(url, true)?, PATIENCE).await?)
}

/// Writes 1000 custom resources for each megabyte, of a size at which four fill a page.
async fn fill(cluster: &EtcdProcesses, megabytes: Range<u64>) -> Outcome<()> {
    let client = connect(cluster).await?;
    let value = format!(
        r#"{{"apiVersion":"a.io/v1","metadata":{{"managedFields":[{{"manager":"bench"}}]}},"spec":"{}"}}"#,
        "x".repeat(700)
    );
    for batch in megabytes {
        let puts = (batch * 1000..(batch + 1) * 1000).map(|n| {
            let key = format!("/registry/a.io/scans/ns-{}/scan-{n}", n % 50).into_bytes();
            TxnOp::put(key, value.clone(), None)
        });
        client
            .txn(Txn::new().and_then(Vec::from_iter(puts)))
            .await?;
    }
    Ok(cluster.wait_healthy()?)
}

/// Returns the 99th percentile, in milliseconds, of the writes during `work`.
pub fn under_writes<T: Send>(
    runtime: &Runtime,
    client: &EtcdClient,
    work: impl FnOnce() -> Outcome<T> + Send,
) -> Outcome<(f64, T)> {
    std::thread::scope(|scope| {
        let (work, mut times) = (scope.spawn(work), Vec::new());
        while times.is_empty() || !work.is_finished() {
            let began = Instant::now();
            if let Err(error) = runtime.block_on(client.put(b"/bench".to_vec(), vec![0; 500])) {
                return Err(
                    format!("write {} of a measurement failed: {error}", times.len()).into(),
                );
            }
            times.push(began.elapsed());
            std::thread::sleep(Duration::from_millis(10));
        }
        times.sort();
        Ok((
            times[times.len() * 99 / 100].as_secs_f64() * 1e3,
            work.join().map_err(|_| "a thread panicked")??,
        ))
    })
}
