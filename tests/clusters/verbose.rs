// SPDX-License-Identifier: Apache-2.0

//! `-v` logs what the programs do, and none of the secrets that they handle.

use std::fs;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use lab::{Lab, LabSpec, PATIENCE, Run};

const SECRET: &str = "planted-s3cret1";

#[test]
fn the_log_has_every_kind_of_event_and_no_secret() {
    let lab = Lab::temporary(LabSpec::named("verbose")).unwrap();
    let home = tempfile::tempdir().unwrap();
    let mut config: serde_json::Value =
        serde_json::from_slice(&fs::read(lab.kubeconfig()).unwrap()).unwrap();
    let user = &mut config["users"][0]["user"];
    user["token"] = SECRET.into();
    let mut secrets = vec![SECRET.to_owned(), BASE64_STANDARD.encode(SECRET)];
    secrets.push(format!("{:?}", SECRET.as_bytes()).replace(['[', ']'], ""));
    for key in [
        user["client-key"].as_str().unwrap().into(),
        lab.client_key(),
    ] {
        let pem = fs::read_to_string(key).unwrap();
        secrets.extend(pem.lines().take(3).map(str::to_owned));
    }
    fs::write(home.path().join("config"), config.to_string()).unwrap();
    let path = format!("PATH={}:/usr/bin:/bin", lab.ssh().wrapper_folder.display());
    let run = |program: &str, arguments: &str, expected: &[&str]| {
        let done = Run::new("env")
            .args([
                "-i",
                "RUST_LOG=trace",
                &path,
                &format!("HOME={}", home.path().display()),
            ])
            .arg(lab::health_binary().with_file_name(program))
            .args(arguments.split(' '))
            .arg("-v=10")
            .dir(home.path())
            .within(PATIENCE * 3)
            .done()
            .unwrap();
        println!("{}{}", done.stderr, done.stdout);
        for phrase in expected {
            assert!(done.stderr.contains(phrase), "{phrase:?} is missing");
        }
        let text = done.stderr + &done.stdout;
        assert_eq!(secrets.iter().find(|secret| text.contains(*secret)), None);
    };

    let container = format!("etcd -H {}", lab.node(1).docker_host());
    let plant = format!("--set-env DB_PASSWORD={SECRET} --recreate --remove-old --stay-up 1 --yes");
    run(
        "docker-inspect-run",
        &format!("{container} {plant}"),
        &["engine request ended"],
    );
    run(
        "docker-inspect-run",
        &format!("{container} --redact"),
        &["engine request ended"],
    );
    let inspected = lab.node(1).docker(["inspect", "etcd"]).ok().unwrap();
    assert!(inspected.contains(SECRET));
    lab.wait_healthy(PATIENCE).unwrap();
    lab.put("/planted", SECRET).unwrap();
    // The API server logs in with its certificate's common name.
    for line in [
        &format!("user add root:{SECRET}"),
        "user add kube-node:x",
        "user grant-role kube-node root",
        "auth enable",
    ] {
        lab.etcdctl_on([lab.node(0)])
            .args(line.split(' '))
            .ok()
            .unwrap();
    }

    let access = format!(
        "--kubeconfig config --ssh {{address}} --user root:{SECRET} --dial-timeout 10s --command-timeout 20s"
    );
    let health = [
        "access method: ssh, because --ssh is given",
        "Kubernetes API: GET /api/v1/nodes (",
        "ssh login to ",
        "s): exit code 0",
        "the login: started",
        "verdict (",
        "Healthy, start: ",
    ];
    run("kubectl-etcd_health", &access, &health);
    run(
        "kubectl-etcd_health",
        &format!("top --sample 1s {access}"),
        &["a read (", "a watch ("],
    );
    let node = format!("node n2 --even-if-healthy --yes {access}");
    run(
        "kubectl-etcd_replace",
        &node,
        &[
            "refusal: target-healthy",
            "plan: step",
            "member add (",
            "s step verify",
        ],
    );
}
