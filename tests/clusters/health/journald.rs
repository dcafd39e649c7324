// SPDX-License-Identifier: Apache-2.0

//! etcd as a unit of systemd's: what journald holds of it. journald, journalctl and etcd are real;
//! of systemd itself only its folder is there, for it wants to be the machine's first process.

use lab::{Node, assert_contains};

use crate::health::local::on_node;
use crate::health::support::{PLUGIN, Run, break_second, findings, lab};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clusters/health/journald.sh");

/// What kubespray writes for its unit (roles/etcd/templates/etcd.env.j2), as far as it is read.
fn environment(node: &Node) -> String {
    let ca = "/etc/kubernetes/ssl/kube-ca.pem";
    format!(
        "ETCD_NAME={}\nETCD_ADVERTISE_CLIENT_URLS={}\nETCD_INITIAL_ADVERTISE_PEER_URLS={}\n\
         ETCDCTL_CACERT={ca}\nETCDCTL_CERT={}\nETCDCTL_KEY={}\n",
        node.member_name(),
        node.client_url(),
        node.peer_url(),
        node.certificate(""),
        node.certificate("-key"),
    )
}

#[test]
fn a_unit_that_is_down_is_explained_by_its_journal() {
    let lab = lab();
    let node = lab.node(1);
    let inspect = ["inspect", "--format", "{{json .Config.Cmd}}", "etcd"];
    let command = node.docker(inspect).ok().expect("the container is there");
    let command: Vec<String> = serde_json::from_str(&command).expect("its words");
    // The same etcd, from where the node sees it.
    let etcd = lab.binaries().etcd.display().to_string();
    let words: Vec<&str> = std::iter::once(etcd.as_str())
        .chain(command.iter().skip(1).map(String::as_str))
        .collect();
    // While all is well the tool remembers the other members, as on a real node.
    let home = tempfile::tempdir().expect("a folder");
    let healthy = on_node(
        &lab,
        1,
        home.path(),
        &["-o", "json", "--fail-on", "degraded"],
    );
    healthy.assert_exit(0, &[]);

    break_second(&lab, "multiref");
    node.stop_service("engine").expect("the engine ends");

    let folder = tempfile::tempdir().expect("a folder");
    let write = |name: &str, text: String| {
        std::fs::write(folder.path().join(name), text).expect("it is written");
    };
    write("words", format!("{}\n", words.join("\n")));
    write("etcd.env", environment(node));
    let group = format!("kubectletcdlab{}.slice", std::process::id());
    let answer = Run::with("nsenter")
        .args(node.nsenter_flags().expect("the node runs"))
        .args(["unshare", "--mount", "--pid", "--fork", "--mount-proc"])
        .args(["--kill-child", "--propagation", "private", "sh", SCRIPT])
        .args([&folder.path().display().to_string(), &group])
        .args([PLUGIN, "--via", "local", "-o", "json"])
        .at_home(home.path())
        .run();
    answer.assert_exit(4, &[]);
    let report = answer.json();
    let top = &report["findings"][0];
    assert_eq!(top["id"], "db-multiref", "{:?}", findings(&report));
    let source = report["observation"]["access"]["source"].to_string();
    assert_contains(&source, "kubespray");
    let own = &report["observation"]["members"][1];
    assert_eq!(own["label"], "etcd-n2", "{own}");
    assert_eq!(own["process"]["kind"], "local-process", "{own}");
    assert_eq!(own["process"]["name"], "etcd", "{own}");
    let evidence = top["evidence"].to_string();
    assert_contains(&evidence, "multiple references");
    assert_contains(&evidence, "journalctl --unit etcd");
}
