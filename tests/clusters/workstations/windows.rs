// SPDX-License-Identifier: Apache-2.0

//! The Windows binaries under Wine, against real etcd.

use std::net::{Shutdown, TcpListener};
use std::os::unix::net::UnixStream;
use std::{fs, io, thread};

use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use lab::{Lab, LabSpec, Leash, eventually};

use crate::workstations::wine::Wine;

fn printed<'a>(text: &'a str, start: &str) -> &'a str {
    let mut commands = lab::printed_commands(text);
    commands.find(|command| command.starts_with(start)).unwrap()
}

#[test]
fn checks_and_maintenance_work_through_endpoints() {
    let wine = Wine::new();
    let mut cluster = EtcdProcesses::start(&EtcdRelease::Sid, 5).unwrap();
    let [ca, certificate, key] = cluster
        .client_files()
        .map(|path| path.display().to_string());
    let access = format!(
        "--endpoints '{}' --cacert {ca} --cert {certificate} --key {key}",
        cluster.endpoints().join(",")
    );
    wine.expect(&format!("kubectl-etcd_health {access}"), 0, "HEALTHY");
    wine.expect(
        &format!("kubectl-etcd_health top --sample 0s {access}"),
        0,
        "quota",
    );
    wine.expect(
        &format!("kubectl-etcd_health logs {}", cluster.log(0).display()),
        0,
        "",
    );
    wine.expect(
        &format!("kubectl-etcd_replace snapshot {access}"),
        0,
        r"AppData\Local",
    );
    let snapshot = fs::read_dir(wine.state("Local").join("snapshots"))
        .unwrap()
        .flatten()
        .next()
        .unwrap();
    wine.expect(
        &format!("kubectl-etcd_health db {}", snapshot.path().display()),
        0,
        "checksum matches",
    );
    wine.expect(
        &format!("kubectl-etcd_replace defrag --yes {access}"),
        0,
        "",
    );
    wine.expect(
        &format!("kubectl-etcd_replace move-leader --yes {access}"),
        0,
        "lead",
    );
    cluster.kill(2);
    cluster.wait_healthy().unwrap();
    wine.expect(
        &format!("kubectl-etcd_replace remove m2 --destroyed m2 --yes {access}"),
        0,
        "removed",
    );
    assert_eq!(
        cluster.etcdctl(0).call(["member", "list"]).lines().count(),
        4
    );
    assert!(!wine.state("Roaming").exists());
}

/// Makes an engine's socket available on a loopback port, because Windows binaries cannot open it.
fn relay(host: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let engine = UnixStream::connect(host.trim_start_matches("unix://")).unwrap();
            thread::spawn(move || {
                thread::scope(|scope| {
                    scope.spawn(|| {
                        (
                            io::copy(&mut &client, &mut &engine),
                            engine.shutdown(Shutdown::Write),
                        )
                    });
                    let _ = (
                        io::copy(&mut &engine, &mut &client),
                        client.shutdown(Shutdown::Write),
                    );
                });
            });
        }
    });
    format!("tcp://{address}")
}

#[test]
fn the_printed_repair_pastes_into_powershell_and_an_old_run_is_resumed() {
    let wine = Wine::new();
    let lab = Lab::temporary(LabSpec::named("wine").without_api()).unwrap();
    let hosts = Vec::from_iter(lab.members().iter().map(|node| relay(node.docker_host())));
    let access = String::from_iter(hosts.iter().map(|host| format!(" --docker-host {host}")));
    wine.expect(
        &format!("docker-inspect-run -H {} etcd", hosts[0]),
        0,
        "docker run",
    );

    let fault = lab::fault::Fault::named("multiref").unwrap();
    lab.break_(fault, 1).unwrap();
    fs::copy(lab.ca(), wine.path("prefix/drive_c/O'Brien {node} $ca.pem")).unwrap();
    let health = format!(r"kubectl-etcd_health {access} --cacert 'C:\O''Brien {{node}} $ca.pem'");
    let report = wine.expect(&health, 4, "O''Brien");
    wine.expect(
        &format!("{} --yes", printed(&report, "kubectl-etcd_replace")),
        0,
        "",
    );
    lab.assert_consistent();
    assert!(!wine.state("Roaming").exists());

    // With this variable, the run is stored where an earlier release stored it.
    lab.break_(fault, 1).unwrap();
    let binary = wine
        .binaries
        .join("kubectl-etcd_replace.exe")
        .to_string_lossy()
        .replace('/', r"\");
    let script = format!(
        "set LOCALAPPDATA=%APPDATA%\r\n\"Z:{binary}\" node etcd-{} --yes {access}\r\n",
        lab.node(1).name
    );
    fs::write(wine.path("old.bat"), script).unwrap();
    let _old = Leash::spawn(wine.command("wine").args(["cmd", "/c", "old.bat"]));
    let journal = || {
        let run = fs::read_dir(wine.state("Roaming").join("replace"))
            .ok()?
            .flatten()
            .next()?;
        fs::read_to_string(run.path().join("journal.jsonl")).ok()
    };
    eventually("the removal", || {
        journal()
            .filter(|it| it.contains(r#""step":"remove""#))
            .ok_or_else(String::new)
    });
    crate::workstations::toolchain::run(wine.command("wine").args([
        "taskkill",
        "/f",
        "/im",
        "kubectl-etcd_replace.exe",
    ]));
    let is_finished = || journal().unwrap().contains(r#""event":"finished""#);
    assert!(!is_finished());
    wine.expect("kubectl-etcd_replace resume", 0, "");
    assert!(is_finished());
    lab.assert_consistent();
}
