// SPDX-License-Identifier: Apache-2.0

//! Commands reach only the cluster, the machines and the ports that the user meant.

use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::sync::mpsc;

use lab::loopback::{EtcdProcesses, TOKEN, Workstation};
use lab::setup::EtcdRelease::Sid;
use lab::{Output, User, eventually};
use serde_json::json;

use crate::maintenance::data::Data;

const ROOT: &str = "--user=root:s3cret";
const REPLACE: &str = lab::program!("kubectl-etcd_replace");

/// Stands in for a member's plain port. Returns its URL, and the first bytes of each connection.
fn plain_port() -> (String, mpsc::Receiver<[u8; 3]>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut start = [0; 3];
            let _ = stream.read_exact(&mut start);
            let _ = sender.send(start);
        }
    });
    (url, requests)
}

/// Runs `line` on a terminal, and types `answer` once `prompt` is shown.
fn on_terminal(user: &User, line: &str, prompt: &str, answer: &str) -> Output {
    let [line, prompt] = [line, prompt].map(base::shell::quote);
    let keyboard = format!(
        "until grep -qs {prompt} screen; do sleep 0.1; done; sleep 1; echo {answer}; sleep 1"
    );
    let script = format!(
        "rm -f screen; timeout 60 sh -c {} | script -qfec {line} screen",
        base::shell::quote(&keyboard)
    );
    Output::of(&mut user.shell(&script))
}

#[test]
fn a_password_stays_on_tls_and_is_asked_for_once() {
    let flags = ["--client-cert-auth=false", "--bcrypt-cost=4"];
    let mut cluster = EtcdProcesses::start_with(&Sid, 3, &flags).unwrap();
    let endpoints = cluster.endpoints();
    let mut user = User::of(&cluster);
    user.access = user.access.replace(&endpoints.join(","), &endpoints[0]);
    let (plain, requests) = plain_port();
    let advertise = |cluster: &mut EtcdProcesses, urls: &str| {
        cluster.kill(2);
        cluster.flags.truncate(flags.len());
        cluster
            .flags
            .push(format!("--advertise-client-urls={urls}"));
        cluster.join(2).unwrap();
        eventually("the new URLs", || {
            let list = Data(&|| cluster.etcdctl(0).arg(ROOT)).etcdctl(&["member", "list"]);
            lab::require(list.contains(&format!(" {urls}, ")), list)
        });
    };
    for words in [&["user", "add", "root:s3cret"][..], &["auth", "enable"]] {
        Data(&|| cluster.etcdctl(0)).etcdctl(words);
    }

    advertise(&mut cluster, &format!("{plain},{}", endpoints[2]));
    eventually("three healthy members", || {
        let text = user.run(&user.health(ROOT)).stdout;
        lab::require(text.contains("all 3 voting members are healthy"), text)
    });
    for command in ["status", "snapshot typed.db"] {
        let line = user.replace(&format!("{command} --user root"));
        let screen = on_terminal(&user, &line, "Password of", "s3cret").expect(0, &[]);
        assert_eq!(screen.matches("Password of").count(), 1, "{screen}");
    }

    advertise(&mut cluster, &plain);
    let report = user.run(&user.health(ROOT)).stdout;
    lab::assert_contains(&report, "m2: only a plain HTTP URL");
    assert!(!report.contains("unhealthy"), "{report}");
    user.run(&user.health(&format!("top --sample 0s {ROOT}")));
    user.run(&user.replace(&format!("snapshot all.db {ROOT}")));
    // HTTP/2, and thus every gRPC call, begins with these bytes.
    assert!(requests.try_iter().all(|it| &it != b"PRI"));
}

#[test]
fn a_settings_file_leads_a_change_only_to_the_cluster_of_its_context() {
    let cluster = EtcdProcesses::start(&Sid, 3).unwrap();
    let (mut workstation, staging) = (Workstation::new().unwrap(), Workstation::new().unwrap());
    workstation
        .add_cluster("admin", &cluster.settings())
        .unwrap();
    for (file, api) in [("production", &workstation.api), ("staging", &staging.api)] {
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "admin",
            "contexts": [{ "name": "admin", "context": { "cluster": "c", "user": "u" } }],
            "clusters": [{ "name": "c", "cluster": { "server": api.url, "certificate-authority": api.ca } }],
            "users": [{ "name": "u", "user": { "token": TOKEN } }],
        });
        workstation.write(file, &kubeconfig).unwrap();
    }
    let replace = |file: &str, words: &str| {
        let mut command = workstation.command(REPLACE);
        Output::of(
            command
                .env("KUBECONFIG", workstation.path(file))
                .args(words.split(' ')),
        )
    };

    let refusal = replace("production", "snapshot").expect(2, &["shows no Kubernetes CA"]);
    let named = refusal.lines().last().unwrap().trim();
    replace("production", &format!("snapshot named.db {named}")).expect(0, &["saved"]);

    let key = "/registry/configmaps/kube-system/kube-root-ca.crt";
    let ca = fs::read(&workstation.api.ca).unwrap();
    cluster
        .etcdctl(0)
        .args(["put", key])
        .input(ca)
        .ok()
        .unwrap();
    cluster.wait_healthy().unwrap();
    replace("staging", "move-leader --yes").expect(2, &["has another Kubernetes CA"]);
    let plans =
        ["m0", "m1"].map(|it| replace("production", &format!("move-leader {it} --dry-run")).text());
    for phrase in ["of the context admin, on 127.", " (m2)"] {
        lab::assert_contains(&plans.concat(), phrase);
    }
    let file = workstation.path("production");
    let advice = format!("--kubeconfig {} --context admin", file.display());
    replace("production", "restart m2 --yes").expect(3, &[&advice]);
    let _ = fs::remove_dir_all(workstation.path(".cache"));
    replace("staging", "move-leader --yes").expect(2, &["was used for the cluster at"]);

    let health = Output::of(
        workstation
            .command(lab::health_binary())
            .args(["--context", "admin"]),
    );
    lab::assert_contains(&health.stdout, "all 3 voting members are healthy");
    let names =
        |words: &str| replace("production", &format!("__complete restart {words} m")).stdout;
    lab::assert_contains(&names("--context admin"), "m0\t");
    assert!(!names("--kubeconfig staging --context admin").contains("m0\t"));
}
