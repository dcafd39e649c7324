// SPDX-License-Identifier: Apache-2.0

//! Debian's Prometheus and node_exporter with our rules, in which each minute is shortened to 100 ms.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use lab::{Run, Running, eventually, require};

use super::files::shipped;

/// `textfiles` has the metrics of `prod`, whose backups have stopped, and of `other`, which has none.
pub fn alerts_fire(textfiles: &Path) {
    let address = || {
        TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
    };
    let (server, exporter, directory) = (address(), address(), tempfile::tempdir().unwrap());
    let rules = shipped("etcd-backup-alerts.yaml").replace("150 * 60", "15");
    let rules = rules.replace("90m", "9s").replace("30m", "3s");
    let config = format!(
        "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\nrule_files: [rules.yaml]\n\
         scrape_configs: [{{ job_name: node, static_configs: [{{ targets: ['{exporter}'] }}] }}]"
    );
    for (name, text) in [("rules.yaml", rules), ("prometheus.yml", config)] {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    let start = |package: &str, address, flags: &[&str]| {
        let root = lab::setup::debian_packages("bookworm", &[package]).unwrap();
        let mut command = Command::new(root.join("usr/bin").join(package));
        command.arg(format!("--web.listen-address={address}"));
        Running::start(command.args(flags).current_dir(&directory))
    };
    let wait_for = |expected: &[&str]| {
        eventually("the alerts", || {
            let query = [
                "query",
                "instant",
                &format!("http://{server}"),
                "ALERTS{alertstate='firing'}",
            ];
            let firing = Run::new(lab::setup::promtool().unwrap())
                .args(query)
                .attempt()?;
            let has = |words: &&str| {
                firing
                    .lines()
                    .any(|line| words.split(' ').all(|it| line.contains(it)))
            };
            require(
                firing.trim().lines().count() == expected.len() && expected.iter().all(has),
                &firing,
            )?;
            println!("{firing}");
            Ok(())
        });
    };
    let _server = start(
        "prometheus",
        server,
        &["--config.file=prometheus.yml", "--storage.tsdb.path=data"],
    );
    wait_for(&["EtcdBackupAbsent"]);
    let source = format!("--collector.textfile.directory={}", textfiles.display());
    let flags = [
        "--collector.disable-defaults",
        "--collector.textfile",
        &source,
    ];
    let _exporter = start("prometheus-node-exporter", exporter, &flags);
    wait_for(&["EtcdBackupStale prod", "EtcdBackupNeverSucceeded other"]);
}
