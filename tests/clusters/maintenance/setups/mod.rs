// SPDX-License-Identifier: Apache-2.0

//! etcd as people set it up for themselves: with defaults, private networks and host names.

mod containers;
mod services;
mod table;
mod tutorials;

use lab::{Lab, LabSpec, PATIENCE, ServiceLab, Style, User, until};
use serde_json::Value;

/// Overwrites both meta pages of the database below the current directory.
const CORRUPT: &str = "yes | head -c 8192 | dd of=member/snap/db conv=notrunc status=none";

/// Waits for a report with this verdict, number of rows and finding. An empty `finding` accepts any.
#[track_caller]
fn wait_for(user: &User, verdict: &str, rows: usize, finding: &str) -> Value {
    let report = until("the report", PATIENCE, || {
        let output = user.run(&user.health("-o json >report.json"));
        let report: Value =
            serde_json::from_slice(&std::fs::read(user.file("report.json")).unwrap())
                .map_err(|_| output.stderr)?;
        let ids = Vec::from_iter(
            lab::items_if_any(&report["findings"]).filter_map(|it| it["id"].as_str()),
        );
        let is_expected = report["verdict"] == verdict
            && report["members"].as_array().map(Vec::len) == Some(rows)
            && (finding.is_empty() || ids.iter().any(|id| id.starts_with(finding)));
        let seen = format!("{}: {ids:?}", report["summary"]);
        println!("{seen}");
        is_expected.then_some(report).ok_or(seen)
    });
    user.run(&user.health(""));
    report.unwrap()
}

/// Runs the commands in the first step of the plan, except for checks.
#[track_caller]
fn follow(user: &User, report: &Value) {
    let commands = lab::items(&report["plan"]["steps"][0]["commands"]).filter_map(Value::as_str);
    for command in commands.filter(|it| !it.starts_with("kubectl etcd-health")) {
        let consent = if command.starts_with("kubectl etcd-replace") {
            "--yes"
        } else {
            ""
        };
        user.expect(&format!("{command} {consent}"), 0, &[]);
    }
}

/// Docker engines without containers. Their networks are unreachable for the user, like those of a remote engine.
struct Engines {
    lab: Lab,
    user: User,
}

impl Engines {
    fn new(name: &str, count: usize) -> Self {
        let lab = Lab::up(
            LabSpec::engines_only(format!("{name}-{}", std::process::id()), count)
                .etcd("3.5.16")
                .unwrap(),
        )
        .unwrap();
        for node in lab.nodes() {
            // These certificates would make it a node of RKE1.
            std::fs::remove_dir_all(node.host_path("/etc/kubernetes")).unwrap();
        }
        let access = Vec::from_iter(
            lab.nodes()
                .iter()
                .map(|it| format!("--docker-host {}", it.docker_host())),
        )
        .join(" ");
        Self {
            user: User::new(access, &lab.ssh().wrapper_folder),
            lab,
        }
    }

    /// Runs a script on a node, with the name of the image in `$IMAGE`.
    fn shell(&self, node: usize, script: &str) -> String {
        self.lab
            .node(node)
            .run([
                "sh",
                "-ec",
                &format!("IMAGE={}; {script}", self.lab.image()),
            ])
            .unwrap()
            .succeed()
    }

    fn compose(&self, file: &Value, arguments: &[&str]) {
        let package = lab::setup::debian_packages("trixie", &["docker-compose"]).unwrap();
        let path = self.user.file("compose.json");
        // Docker would forward the name of a stopped service to a resolver outside the lab.
        let mut file = file.clone();
        for service in file["services"].as_object_mut().unwrap().values_mut() {
            service["dns"] = "127.0.0.1".into();
        }
        std::fs::write(&path, file.to_string()).unwrap();
        lab::Run::new(package.join("usr/libexec/docker/cli-plugins/docker-compose"))
            .env("DOCKER_HOST", self.lab.node(0).docker_host())
            .args(["--project-name", "demo", "--file"])
            .arg(path)
            .call(arguments);
    }

    fn corrupt(&self, node: usize, container: &str, data_dir: &str) {
        let database = format!("{container}:{data_dir}/member/snap/db");
        self.shell(node, &format!("docker stop {container}; cd /run; mkdir -p member/snap; docker cp {database} member/snap; {CORRUPT}; docker cp member/snap/db {database}; docker start {container}"));
    }
}

impl Drop for Engines {
    fn drop(&mut self) {
        let _ = Lab::down_by_name(&self.lab.spec().root, &self.lab.spec().name);
    }
}

/// Machines with Debian's package, without settings or data. The user names the first.
fn machines(name: &str, count: usize) -> (ServiceLab, User) {
    let lab = ServiceLab::up(name, &vec![Style::Debian; count]).unwrap();
    for node in 0..count {
        lab.shell(
            node,
            "systemctl stop etcd; rm -r /var/lib/etcd/default; : >/etc/default/etcd",
        )
        .unwrap();
    }
    let user = User::new("--ssh n1".to_owned(), &lab.directory().join("bin"));
    (lab, user)
}
