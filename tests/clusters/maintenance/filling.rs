// SPDX-License-Identifier: Apache-2.0

//! Two controllers fill a kubeadm cluster, and a user with only a kubeconfig finds them.
//!
//! `ETCD_TOP_PICTURE` names an SVG file that receives the screen of `top`.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use lab::{Lab, LabSpec, Leash, PATIENCE, User, eventually, printed_commands as commands};
use serde_json::{Value, json};

use crate::maintenance::data::Data;
use crate::maintenance::top::{assert_counted, report};

pub const RESOURCE: &str = "scans.example.com";
pub const NAMESPACE: &str = "security";
pub const QUOTA_BYTES: u64 = 64 << 20;

pub fn until_the_quota_is_full() {
    let lab = Lab::temporary(LabSpec::kubeadm("filling")).unwrap();
    let mut scenarios = lab::Scenarios::default();
    scenarios.run("growing", || fill_until_warned(&lab));
    scenarios.run("full", || {
        crate::maintenance::full_quota::follow_printed_commands(&lab)
    });
    scenarios.end();
}

pub fn fill_until_warned(lab: &Lab) {
    for node in 0..3 {
        lab.run_etcd_with(node, &[("quota-backend-bytes", &QUOTA_BYTES.to_string())])
            .unwrap();
        lab.wait_healthy(PATIENCE).unwrap();
    }
    lab.wait_control_plane().unwrap();
    let user = User::new(
        format!("--kubeconfig {}", lab.kubeconfig().display()),
        &lab.ssh().wrapper_folder,
    );
    let data = Data(&|| lab.etcdctl_at(0));
    let kubectl = |words: &str| {
        eventually("a successful kubectl", || {
            let output = user.run(&format!("kubectl {} {words}", user.access));
            (output.code == Some(0))
                .then_some(output.stdout)
                .ok_or(output.stderr)
        })
    };
    std::fs::write(user.file("setup.json"), setup().to_string()).unwrap();
    kubectl("apply --server-side -f setup.json");
    kubectl(&format!("get {RESOURCE}"));
    let wait_for = |line: &str, phrases: &[&str]| {
        eventually("the expected report", || {
            let text = user.run(line).stdout;
            phrases
                .iter()
                .all(|it| text.contains(it))
                .then(|| text.clone())
                .ok_or(text)
        })
    };
    // The kubelets need a moment to report their restarted pods.
    wait_for(&user.health("top"), &["NOTHING UNUSUAL", "64.0 MiB quota"]);
    let idle = report(&user, "--sample 0");
    for prefix in ["/registry/clusterroles/", "/registry/configmaps/"] {
        assert_counted(&idle, &data, prefix);
    }
    assert!(!user.run(&user.health("")).stdout.contains("db-growing"));
    // As on a managed cluster, this user can read the API server's metrics but cannot reach etcd.
    let limited = user.health("top --as viewer --as-group system:monitoring");
    user.expect(
        &limited,
        0,
        &[
            "Read from the metrics",
            "clusterroles",
            "etcd itself was not read",
        ],
    );

    let compact = || {
        data.etcdctl(&[
            "compact",
            "--physical",
            &report(&user, "--sample 0")["revision"].to_string(),
        ])
    };

    let creator = create_scans(lab, Duration::from_millis(120));
    let rewriter = write(
        lab,
        "replace",
        "route-sync",
        Duration::from_millis(500),
        |round| routes(&format!("{round:08}").repeat(12_000)),
    );
    let warning = wait_for(
        &user.health(""),
        &["db-growing", "reaches its quota in about"],
    );
    let culprits = [
        "scans.example.com in namespace security",
        "writer is scan-operator",
        "configmaps default/routes is rewritten",
        "writer is route-sync",
    ];
    let text = user.expect(
        commands(&warning).find(|it| it.contains(" top ")).unwrap(),
        3,
        &culprits,
    );
    if let Ok(path) = std::env::var("ETCD_TOP_PICTURE") {
        let (command, config) = ("kubectl etcd-health top", lab.kubeconfig());
        let screen = user.run(&format!(
            "env -u NO_COLOR CLICOLOR_FORCE=1 COLUMNS=110 KUBECONFIG={} {command}",
            config.display()
        ));
        std::fs::write(
            path,
            anstyle_svg::Term::new().render_svg(&format!("$ {command}\n{}", screen.stdout)),
        )
        .unwrap();
    }
    drop((creator, rewriter));
    assert!(!data.has_alarm());
    for command in commands(&text) {
        // Nothing shows that the scans are unused.
        assert!(!command.contains(" delete "), "{command}");
        let output = user.run(command);
        assert!(output.stdout.contains("scan-") || output.stdout.contains("route-sync"));
    }

    // The compaction also frees the ConfigMap's history for what follows.
    compact();
    let ssh = format!("--ssh ubuntu@{}", lab.node(0).address);
    for access in ["--via api-exec", "--via api-helper", &ssh] {
        let found = report(&user, &format!("--sample 2s {access}"));
        assert!(found["compact_revision"].as_i64() > Some(0));
        assert_counted(&found, &data, "/registry/example.com/scans/");
    }
    kubectl("delete scans.example.com -n security --all --wait=false");

    std::fs::write(user.file("dump"), "x".repeat(900_000)).unwrap();
    for number in 0..8 {
        kubectl(&format!("create configmap dump-{number} --from-file dump"));
    }
    let text = user.expect_health("top --sample 0", 3, &["configmaps in namespace default"]);
    assert!(commands(&text).all(|it| !it.contains(" delete ")));
    kubectl("delete configmap dump-0 dump-1 dump-2 dump-3 dump-4 dump-5 dump-6 dump-7");
    kubectl("delete events -n security --all --wait=false");
    let watches = lab::Run::new("pgrep").args(["-f", "^etcdctl .*watch --interactive"]);
    assert!(!watches.try_it(), "a watch is still running in a pod");
}

/// Creates a custom resource of 40 kB after each pause, until it is dropped.
pub fn create_scans(lab: &Lab, pause: Duration) -> Leash {
    write(lab, "create", "scan-operator", pause, |_| {
        let metadata = json!({"generateName": "scan-", "namespace": NAMESPACE});
        json!({"apiVersion": "example.com/v1", "kind": "Scan", "metadata": metadata, "result": "x".repeat(40_000)})
    })
}

/// kubectl sends each object as it arrives on its input, so one process writes at a steady rate.
fn write(lab: &Lab, verb: &str, manager: &str, pause: Duration, object: fn(u32) -> Value) -> Leash {
    let mut kubectl = Command::new(lab::setup::kubectl().unwrap());
    kubectl
        .env("KUBECONFIG", lab.kubeconfig())
        .env("HOME", lab.folder());
    kubectl.args([
        verb,
        "--validate=false",
        "--field-manager",
        manager,
        "-f",
        "-",
    ]);
    let mut child = Leash::spawn(kubectl.stdin(Stdio::piped()).stdout(Stdio::null()));
    let mut input = child.stdin.take().unwrap();
    std::thread::spawn(move || {
        (0..u32::MAX).try_for_each(|round| {
            std::thread::sleep(pause);
            input.write_all(object(round).to_string().as_bytes())
        })
    });
    child
}

fn routes(table: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "routes"}, "data": {"table": table}})
}

fn setup() -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"result": {"type": "string"}}}});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        routes(""),
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": RESOURCE}, "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "scans", "kind": "Scan"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        }},
    ]})
}
