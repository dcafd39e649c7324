// SPDX-License-Identifier: Apache-2.0

//! Measures the commands without a delay, and with a round trip of 100 ms at 20 Mbit/s.

use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use base::error::ShownError;
use base::table::Align::{self, Left, Right};
use base::table::draw;
use cli::output::Printer;
use lab::{Lab, LabSpec, LinkSpeed, PATIENCE, ServiceLab, SlowLink, Style, until};

use super::health::Programs;

const PEER: &str = "ssh n1 sudo etcdctl --cacert /etc/etcd/pki/ca.pem --cert /etc/etcd/pki/member.pem \
    --key /etc/etcd/pki/member-key.pem endpoint status --cluster";
const HEALTH: &str = "kubectl-etcd_health --ssh n1";
const REPLACE: &str = "kubectl-etcd_replace node n2 --yes --ssh n1";

/// Arguments of `bench vpn`.
#[derive(Debug, clap::Args)]
pub struct BenchVpn {
    /// Size of the large database
    #[arg(long, default_value_t = 200, value_name = "MB")]
    megabytes: u64,
    /// Measure health with only a kubeconfig instead, beside `kubectl get pods`
    #[arg(long)]
    kubeadm: bool,
}

const COLUMNS: [Align; 7] = [
    Left(32),
    Right(10),
    Right(8),
    Right(10),
    Right(8),
    Right(8),
    Right(8),
];

struct Table {
    printer: Printer,
    link: SlowLink,
    path: String,
    home: std::path::PathBuf,
    unit_seconds: Option<f64>,
}

impl BenchVpn {
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        programs.announce(printer);
        let header = ["", "no delay", "MB", "VPN", "MB", "units", "target"];
        printer.data(&draw(&COLUMNS, 0, [header]));
        let table = |link, path: String, home| Table {
            printer,
            link,
            path: format!("{}:{path}", programs.folder.display()),
            home,
            unit_seconds: None,
        };
        if self.kubeadm {
            let lab = Lab::up(LabSpec::kubeadm(format!("bench-{}", std::process::id())))?;
            let result = kubeconfig_rows(
                &lab,
                table(
                    SlowLink::default(),
                    "/usr/bin:/bin".to_owned(),
                    lab.folder().join("home"),
                ),
            );
            lab.down()?;
            return result.map(|()| ExitCode::SUCCESS);
        }
        let lab = ServiceLab::up("bench", &[Style::Etcdadm; 3])?;
        let mut table = table(
            SlowLink::for_ssh(lab.nodes()).map_err(failed)?,
            lab.search_path(),
            lab.directory().join("home"),
        );
        table.command("ssh and etcdctl", 1, PEER, 0)?;
        table.command("health", 3, HEALTH, 0)?;
        table.command(
            "health, nodes known",
            2,
            &format!("{HEALTH} --ssh n2 --ssh n3"),
            0,
        )?;
        for (size, health_target, replace_target) in [
            ("small".to_owned(), 4, 10),
            (format!("{} MB", self.megabytes), 5, 30),
        ] {
            lab.corrupt(1)?;
            table.command(
                &format!("health, corrupt, {size}"),
                health_target,
                HEALTH,
                4,
            )?;
            table.row(&format!("node, {size}"), replace_target, |table| {
                lab.corrupt(1)?;
                table.time(REPLACE, 0)
            })?;
            if size == "small" {
                table.row("recover, until writes work", 10, |table| {
                    recover(&lab, table)
                })?;
                lab.fill(0..self.megabytes)?;
            }
        }
        table.command(
            &format!("top, {} MB", self.megabytes),
            10,
            "kubectl-etcd_health top --ssh n1 | grep 'configmaps  *filler'",
            0,
        )?;
        Ok(ExitCode::SUCCESS)
    }
}

fn recover(lab: &ServiceLab, table: &Table) -> Result<Duration, ShownError> {
    lab.corrupt(1)?;
    lab.corrupt(2)?;
    let began = Instant::now();
    std::thread::scope(|scope| {
        let put = || {
            lab.etcdctl(0)
                .args(["--command-timeout=300ms", "put", "/probe", "1"])
                .ok()
                .map_err(|error| error.to_string())
        };
        let writer = scope.spawn(move || until("a write", PATIENCE, put).map(|_| began.elapsed()));
        table.time("kubectl-etcd_replace recover --yes --ssh n1", 0)?;
        Ok(writer.join().map_err(|_| failed("the writer ended"))??)
    })
}

fn kubeconfig_rows(lab: &Lab, mut table: Table) -> Result<(), ShownError> {
    let (address, kubectl) = (lab.node(0).address, lab::setup::kubectl()?);
    let (port, file) = (
        table.link.relay((address, 6443).into()).map_err(failed)?,
        lab.kubeconfig_of(0)?,
    );
    let config = || {
        lab::Run::new(&kubectl)
            .arg("--kubeconfig")
            .arg(&file)
            .arg("config")
    };
    let cluster = config()
        .args(["view", "-ojsonpath={.clusters[0].name}"])
        .ok()?;
    config()
        .args([
            "set-cluster",
            cluster.trim(),
            &format!("--server=https://127.0.0.1:{port}"),
            &format!("--tls-server-name={address}"),
        ])
        .ok()?;
    table.command(
        "kubectl get pods",
        1,
        &format!(
            "{} --kubeconfig {} get pods -A",
            kubectl.display(),
            file.display()
        ),
        0,
    )?;
    table.command(
        "health, only a kubeconfig",
        0,
        &format!(
            "kubectl-etcd_health --via api-exec --kubeconfig {}",
            file.display()
        ),
        0,
    )
}

impl Table {
    fn time(&self, line: &str, code: i32) -> Result<Duration, ShownError> {
        let began = Instant::now();
        let output = lab::user_command("sh", &self.home)
            .args(["-c", line])
            .env("PATH", &self.path)
            .stdin(Stdio::null())
            .output()
            .map_err(failed)?;
        let text = [output.stdout, output.stderr].concat();
        if output.status.code() != Some(code) {
            return Err(failed(format!(
                "`{line}` ended with {}: {}",
                output.status,
                String::from_utf8_lossy(&text)
            )));
        }
        Ok(began.elapsed())
    }

    fn command(
        &mut self,
        name: &str,
        target: u32,
        line: &str,
        code: i32,
    ) -> Result<(), ShownError> {
        self.row(name, target, |table| table.time(line, code))
    }

    /// The first row is the unit of the others. A `target` of 0 means none.
    fn row(
        &mut self,
        name: &str,
        target: u32,
        measure: impl Fn(&Self) -> Result<Duration, ShownError>,
    ) -> Result<(), ShownError> {
        let (mut line, mut seconds) = (vec![name.to_owned()], 0.0);
        for speed in [LinkSpeed::default(), LinkSpeed::VPN] {
            self.link.set_speed(speed);
            seconds = measure(self)?.as_secs_f64();
            let megabytes = self.link.take_traffic().downloaded_bytes as f64 / 1e6;
            line.extend([format!("{seconds:.1} s"), format!("{megabytes:.2}")]);
        }
        let units = seconds / *self.unit_seconds.get_or_insert(seconds);
        line.push(format!("{units:.1}"));
        line.extend((target > 0).then(|| target.to_string()));
        self.printer.data(&draw(&COLUMNS, 0, [line]));
        Ok(())
    }
}

fn failed(cause: impl std::fmt::Display) -> ShownError {
    ShownError::failed("the benchmark failed").caused_by(cause)
}
