// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use etcd_api::{Txn, TxnOp};
use lab::{Lab, LabSpec, PATIENCE, User, require, until};
use tokio::runtime::Runtime;

use super::health::{Programs, met};
use super::top::{Outcome, connect_to, under_writes};

/// Four objects fill a page, so these take 1 GB. etcd keeps up to 15,000 transactions in memory, so larger ones would
/// exceed the limit of a lab's node.
const BATCHES: usize = 50_000;
const BATCH_OBJECTS: usize = 20;
const WRITERS: usize = 8;
const DELETED_OBJECTS: usize = 100;

pub fn run(printer: Printer) -> Result<ExitCode, ShownError> {
    let programs = Programs::built();
    programs.announce(printer);
    let is_met = measure(&programs, printer)
        .map_err(|error| ShownError::failed("the measurement failed").caused_by(error))?;
    Ok(programs.exit_code(is_met))
}

fn measure(programs: &Programs, printer: Printer) -> Outcome<bool> {
    net::install_crypto();
    let (lab, runtime) = (
        Lab::temporary(LabSpec::for_stateful_sets("bench-files", 1))?,
        Runtime::new()?,
    );
    let client = runtime.block_on(connect_to(
        &lab.endpoints(),
        [lab.ca(), lab.client_cert(), lab.client_key()],
    ))?;
    lab.kubectl_with(["create", "namespace", "shop"])
        .attempt()?;
    let objects = (0..DELETED_OBJECTS).map(|it| {
        format!(r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"map-{it}"}}}}"#)
    });
    printer.note("filling the cluster");
    let fill = |first: usize| {
        for batch in (first..BATCHES).step_by(WRITERS) {
            let key = |it| format!("/registry/a.io/scans/ns-{}/scan-{batch}-{it}", it % 50);
            let puts = (0..BATCH_OBJECTS).map(|it| TxnOp::put(key(it), [b'x'; 780], None));
            let txn = Txn::new().and_then(Vec::from_iter(puts));
            // One node stalls now and then under this load.
            until("a write", PATIENCE, || {
                let result = runtime.block_on(client.txn(txn.clone()));
                require(result.is_ok(), format!("{:?}", result.err()))
            })?;
        }
        Outcome::Ok(())
    };
    std::thread::scope(|scope| {
        for writer in Vec::from_iter((0..WRITERS).map(|it| scope.spawn(move || fill(it)))) {
            writer.join().map_err(|_| "a thread panicked")??;
        }
        Outcome::Ok(())
    })?;
    let data = lab.node(0).host_path("/var/lib/etcd/member");
    let logs = || {
        Ok::<_, std::io::Error>(
            fs::read_dir(data.join("wal"))?
                .flatten()
                .filter(|it| it.path().extension() == Some("wal".as_ref()))
                .count(),
        )
    };
    until("the purge of the log", PATIENCE, || {
        require(logs().is_ok_and(|it| it <= 5), "it has more files")
    })?;
    lab.kubectl_with(["create", "-n", "shop", "-f-"])
        .input(String::from_iter(objects))
        .attempt()?;
    lab.kubectl_with(["delete", "namespace", "shop"])
        .within(PATIENCE)
        .attempt()?;

    let user = User::default()
        .path_first(&lab.folder().join("bin"))
        .env("KUBECONFIG", lab.kubeconfig());
    let undelete = |since: &str| -> Outcome<(f64, u64)> {
        let mut command = user.command(programs.folder.join("kubectl-etcd_replace"));
        command
            .args([
                "undelete",
                "ns/shop",
                "--ssh",
                "n1",
                "--dry-run",
                "-o",
                "json",
            ])
            .args(since.split_whitespace());
        let began = Instant::now();
        let (output, megabytes) = with_peak_of_search(command)?;
        let plan: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        if !since.is_empty() && plan["proved"].as_array().map_or(0, Vec::len) <= DELETED_OBJECTS {
            return Err(format!(
                "the search found too little: {}",
                String::from_utf8_lossy(&output.stderr)
            )
            .into());
        }
        Ok((began.elapsed().as_secs_f64(), megabytes))
    };
    printer.note("measuring the writes alone");
    let (idle_p99, ()) = under_writes(&runtime, &client, || {
        std::thread::sleep(Duration::from_secs(8));
        Ok(())
    })?;
    printer.note("measuring undelete");
    let (history, _) = undelete("")?;
    let (p99, (whole, megabytes)) = under_writes(&runtime, &client, || undelete("--since 24h"))?;
    printer.note("measuring etcdctl snapshot save");
    let (saving_p99, saving) = under_writes(&runtime, &client, || {
        let began = Instant::now();
        let save = lab
            .etcdctl_at(0)
            .args(["--command-timeout=300s", "snapshot", "save"]);
        save.arg(user.file("snapshot.db"))
            .within(Duration::from_secs(300))
            .attempt()?;
        Ok(began.elapsed().as_secs_f64())
    })?;
    printer.data(&format!(
        "{} MB and {} log files; the history alone takes {history:.1} s; the p99 during etcdctl snapshot save is {saving_p99:.1} ms",
        fs::metadata(data.join("snap/db"))?.len() / 1_000_000,
        logs()?
    ));
    let mut is_met = true;
    for (name, ours, peer, theirs, limit) in [
        (
            "the whole command, s",
            whole,
            "etcdctl snapshot save",
            saving,
            1.0,
        ),
        (
            "the search on the node, MB",
            megabytes as f64,
            "the limit",
            200.0,
            1.0,
        ),
        ("p99 of writes, ms", p99, "idle", idle_p99, 2.0),
    ] {
        let ratio = ours / theirs;
        is_met &= ratio <= limit;
        printer.data(&format!(
            "{name:28} {ours:7.2}  {peer:22} {theirs:7.2}  ratio {ratio:.2}, at most {limit}: {}",
            met(ratio <= limit)
        ));
    }
    Ok(is_met)
}

/// The search runs on the node, so it is no child of the command.
fn with_peak_of_search(mut command: Command) -> Outcome<(std::process::Output, u64)> {
    std::thread::scope(|scope| {
        let (run, mut peak) = (scope.spawn(move || command.output()), 0);
        while !run.is_finished() {
            for process in fs::read_dir("/proc")?.flatten().map(|it| it.path()) {
                if fs::read(process.join("cmdline")).is_ok_and(|it| it.ends_with(b"\0remains\0")) {
                    let status = fs::read_to_string(process.join("status")).unwrap_or_default();
                    let kilobytes = status.lines().find_map(|it| {
                        it.strip_prefix("VmHWM:")?
                            .trim_end_matches("kB")
                            .trim()
                            .parse::<u64>()
                            .ok()
                    });
                    peak = peak.max(kilobytes.unwrap_or(0) / 1000);
                }
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok((run.join().map_err(|_| "a thread panicked")??, peak))
    })
}
