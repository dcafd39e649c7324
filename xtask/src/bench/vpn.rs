// SPDX-License-Identifier: Apache-2.0

//! Measures the commands without a delay, and with a round trip of 100 ms at 20 Mbit/s.

use std::cell::OnceCell;
use std::time::Instant;

use base::table::Align::{Left, Right};
use base::table::draw;
use lab::{LabSpec, LinkSpeed, PATIENCE, Run, ServiceLab, SlowLink, until};

use super::harness::{Cost, Harness, Measure as _, Outcome, ensure, labs};

const PEER: &str = "n1 sudo etcdctl --cacert /etc/etcd/pki/ca.pem --cert /etc/etcd/pki/member.pem \
    --key /etc/etcd/pki/member-key.pem endpoint status --cluster";

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let lab = labs::systemd(bench)?;
    let table = Table::new(bench, SlowLink::for_ssh(lab.nodes())?);
    let health = |arguments, code| bench.health(arguments).timed_with(&[code]);
    let corrupt_member = |size: &str, health_target, node_target| {
        lab.corrupt(1)?;
        table.row(&format!("health, corrupt, {size}"), health_target, || {
            health("--ssh n1", 4)
        })?;
        table.row(&format!("node, {size}"), node_target, || {
            lab.corrupt(1)?;
            bench.replace("node n2 --yes --ssh n1").timed()
        })
    };
    table.row("ssh and etcdctl", "", || bench.command("ssh", PEER).timed())?;
    table.row("health", "3", || health("--ssh n1", 0))?;
    table.row("health, nodes known", "2", || {
        health("--ssh n1 --ssh n2 --ssh n3", 0)
    })?;
    corrupt_member("small", "4", "10")?;
    table.row("recover, until writes work", "10", || recover(bench, &lab))?;
    lab.fill(0..megabytes)?;
    corrupt_member(&format!("{megabytes} MB"), "5", "30")?;
    table.row(&format!("top, {megabytes} MB"), "10", || {
        let cost = bench.health("top --ssh n1").timed_with(&[0, 3])?;
        let words = Vec::from_iter(cost.stdout.split_whitespace()).join(" ");
        ensure!(
            words.contains("configmaps filler"),
            "top missed the data: {words}"
        );
        Ok(cost)
    })
}

/// Returns the time until a write succeeds.
fn recover(bench: &Harness, lab: &ServiceLab) -> Outcome<Cost> {
    lab.corrupt(1)?;
    lab.corrupt(2)?;
    let began = Instant::now();
    let put = || {
        lab.etcdctl(0)
            .args(["--command-timeout=300ms", "put", "/probe", "1"])
            .attempt()
    };
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| until("a write", PATIENCE, put).map(|_| Cost::since(began)));
        bench.replace("recover --yes --ssh n1").timed()?;
        Ok(writer.join().map_err(|_| "the writer panicked")??)
    })
}

/// A check with only a kubeconfig, whose API server is behind the link.
pub fn kubeadm(bench: &mut Harness) -> Outcome {
    let lab = labs::start(bench, LabSpec::kubeadm("bench"))?;
    let (address, kubectl) = (lab.node(0).address, lab::setup::kubectl()?);
    let link = SlowLink::default();
    let (port, file) = (link.relay((address, 6443).into())?, lab.kubeconfig_of(0)?);
    let config = || Run::new(&kubectl).env("KUBECONFIG", &file).arg("config");
    let cluster = config()
        .args(["view", "-ojsonpath={.clusters[0].name}"])
        .ok()?;
    config()
        .args(["set-cluster", cluster.trim()])
        .arg(format!("--server=https://127.0.0.1:{port}"))
        .arg(format!("--tls-server-name={address}"))
        .ok()?;
    bench.user.access = format!("--kubeconfig={}", file.display());
    let table = Table::new(bench, link);
    table.row("kubectl get pods", "", || {
        bench.command(&kubectl, "get pods -A").timed()
    })?;
    table.row("health, only a kubeconfig", "", || {
        bench.health("--via api-exec").timed()
    })
}

/// Shows each case at both speeds. Its targets do not decide the exit code.
struct Table<'a> {
    bench: &'a Harness,
    link: SlowLink,
    /// The time of the first row, which is the peer of the others.
    peer_seconds: OnceCell<f64>,
}

impl<'a> Table<'a> {
    fn new(bench: &'a Harness, link: SlowLink) -> Self {
        let peer_seconds = OnceCell::new();
        let table = Self {
            bench,
            link,
            peer_seconds,
        };
        table.print(["", "no delay", "MB", "VPN", "MB", "ratio", "target"]);
        table
    }

    fn row(&self, name: &str, target: &str, measure: impl Fn() -> Outcome<Cost>) -> Outcome {
        let (mut cells, mut seconds) = (vec![name.to_owned()], 0.0);
        for speed in [LinkSpeed::default(), LinkSpeed::VPN] {
            self.link.set_speed(speed);
            seconds = measure()?.seconds;
            let megabytes = self.link.take_traffic().downloaded_bytes as f64 / 1e6;
            cells.extend([format!("{seconds:.1} s"), format!("{megabytes:.2}")]);
        }
        let ratio = seconds / self.peer_seconds.get_or_init(|| seconds);
        cells.extend([format!("{ratio:.1}"), target.to_owned()]);
        self.print(cells);
        Ok(())
    }

    fn print(&self, cells: impl IntoIterator<Item: Into<String>>) {
        let mut columns = [Right(9); 7];
        columns[0] = Left(32);
        self.bench.printer.data(&draw(&columns, 0, [cells]));
    }
}
