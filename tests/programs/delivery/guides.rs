// SPDX-License-Identifier: Apache-2.0

//! Runs the commands of the README and the guides that need no cluster, exactly as they are written.

use std::fs;
use std::net::TcpListener;

use lab::assert_contains;

use crate::delivery::support::Stranger;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The files that the commands name, and a stand-in for `journalctl`.
const PREPARE: &str = r#"
cp "$1/logs/3.5.16/multiref.log" etcd.log
gzip < "$1/logs/3.5.16/healthy.log" > etcd.log.1.gz
logs=namespaces/openshift-etcd/pods/etcd-n1/etcd/etcd/logs
mkdir -p $logs && cp etcd.log $logs/current.log && tar -czf must-gather.tar.gz namespaces
cp "$1/db/etcd-3.5.1-snapshot.db" snapshot.db
cp snapshot.db backup.db
printf '#!/bin/sh\ncat etcd.log\n' > tools/journalctl && chmod +x tools/journalctl
"#;

fn read(page: &str) -> String {
    fs::read_to_string(format!("{ROOT}/{page}")).unwrap()
}

#[test]
fn the_commands_that_read_files_work() {
    let mut stranger = Stranger::new();
    stranger.install();
    let fixtures = format!("{ROOT}/tests/fixtures");
    stranger
        .run("sh", &["-ec", PREPARE, "sh", &fixtures])
        .good();
    let (logs, cause) = ("docs/guides/saved-logs.md", "db-multiref");
    #[rustfmt::skip]
    let cases = [
        ("README.md", "kubectl etcd-health logs etcd.log", 4, cause),
        (logs, "kubectl etcd-health logs etcd.log etcd.log.1.gz", 4, cause),
        (logs, "journalctl -u etcd | kubectl etcd-health logs -", 4, cause),
        (logs, "kubectl etcd-health logs must-gather.tar.gz", 4, cause),
        ("docs/guides/maintenance.md", "kubectl etcd-health top snapshot.db", 0, "etcd holds"),
        ("docs/guides/restore.md", "kubectl etcd-health db backup.db", 0, "sound"),
    ];
    for (page, line, code, phrase) in cases {
        assert_contains(&read(page), line);
        stranger.run("sh", &["-c", line]).expect(code, &[phrase]);
    }
}

#[test]
fn the_script_for_prometheus_writes_its_file_although_the_check_fails() {
    let mut stranger = Stranger::new();
    stranger.install();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let kubeconfig = serde_json::json!({
        "clusters": [{"name": "prod", "cluster": {"server": format!("http://{}", server.local_addr().unwrap())}}],
        "contexts": [{"name": "prod", "context": {"cluster": "prod", "user": "me"}}],
        "users": [{"name": "me", "user": {}}],
    });
    fs::write(stranger.file("kubeconfig"), kubeconfig.to_string()).unwrap();
    // This API server closes every connection.
    std::thread::spawn(move || server.incoming().for_each(drop));

    let guide = read("docs/guides/monitoring.md");
    let (_, script) = guide.split_once("#!/bin/sh\n").unwrap();
    let (script, _) = script.split_once("```").unwrap();
    let script = script.replace("/var/lib/prometheus/node-exporter/", "");
    stranger.run("sh", &["-c", &script]).good();
    assert_contains(
        &fs::read_to_string(stranger.file("etcd-health.prom")).unwrap(),
        r#"etcd_health_verdict{context="prod",verdict="unknown"} 1"#,
    );
}
