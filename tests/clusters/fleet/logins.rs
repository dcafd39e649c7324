// SPDX-License-Identifier: Apache-2.0

//! Every context here leads to a managed cluster, so the verdict `managed` shows that the login worked.

use std::fs;

use lab::loopback::{RENEWED_ID_TOKEN, SilentPort, TOKEN, Workstation};
use lab::{Output, Running, eventually};
use serde_json::{Value, json};

use crate::fleet::support::{HEALTH, entry, health};

const HANG: &str = "sleep 600 & echo $! > pid.new; mv pid.new pid; wait";
const LOG_IN: &str = r#"echo "$KUBERNETES_EXEC_INFO" >> calls; echo "$CREDENTIAL""#;

fn add(workstation: &mut Workstation, name: &str, user: &Value) {
    let server = format!("{}/eks", workstation.api.url);
    workstation.add_context(name, &server, user).unwrap();
}

fn plugin(script: &str, mode: &str) -> Value {
    let credential = json!({ "status": { "token": TOKEN } }).to_string();
    json!({ "exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": mode,
        "command": "sh", "args": ["-c", script],
        "env": [{ "name": "CREDENTIAL", "value": credential }],
    } })
}

fn hanging_process(workstation: &Workstation) -> String {
    let read = || fs::read_to_string(workstation.path("pid")).map_err(|error| error.to_string());
    eventually("the start of the plugin", read)
        .trim()
        .to_owned()
}

fn assert_ends(pid: &str) {
    eventually(
        "the end of the plugin's child",
        || match fs::read_to_string(format!("/proc/{pid}/stat")) {
            Ok(stat) if !stat.contains(") Z") => Err(stat),
            _ => Ok(()),
        },
    );
}

#[test]
fn a_login_that_hangs_prompts_or_fails_affects_only_its_own_row() {
    let mut workstation = Workstation::new().unwrap();
    // This one succeeds only while the hanging one is running.
    let meanwhile =
        format!("until [ -e pid ]; do sleep 0.1; done; kill -0 $(cat pid) || exit; {LOG_IN}");
    add(
        &mut workstation,
        "works",
        &plugin(&meanwhile, "IfAvailable"),
    );
    let failures = [
        ("hangs", HANG, "Never", "did not finish within 6s"),
        (
            "prompts",
            "echo Password: >&2; read answer",
            "IfAvailable",
            "Password:",
        ),
        (
            "interactive",
            LOG_IN,
            "Always",
            "requires an interactive login",
        ),
        (
            "fails",
            "echo $CREDENTIAL; echo session expired >&2; exit 3",
            "Never",
            "session expired",
        ),
        (
            "garbage",
            "echo [$CREDENTIAL",
            "Never",
            "returned no credentials",
        ),
    ];
    for (name, script, mode, _) in failures {
        add(&mut workstation, name, &plugin(script, mode));
    }
    let silent = SilentPort::open().unwrap();
    workstation
        .add_context("silent", &silent.url, &json!({}))
        .unwrap();

    let output = health(
        &workstation,
        &["--all-contexts", "--context-timeout=6s", "-ojson"],
    );
    assert_eq!(
        (output.code, output.stderr.as_str()),
        (Some(1), ""),
        "{output:?}"
    );
    assert_eq!(entry(&output, "works")["verdict"], "managed", "{output:?}");
    assert_eq!(entry(&output, "silent")["verdict"], "unknown");
    for (name, _, _, reason) in failures {
        let entry = entry(&output, name);
        assert_eq!(entry["verdict"], "unknown");
        assert!(entry["summary"].to_string().contains(reason), "{entry}");
    }
    assert!(!output.stdout.contains(TOKEN), "{output:?}");
    let calls = fs::read_to_string(workstation.path("calls")).unwrap();
    assert_eq!(calls.lines().count(), 1, "{calls}");
    assert!(calls.contains(r#""interactive":false"#), "{calls}");
    assert_ends(&hanging_process(&workstation));
}

#[test]
fn an_interrupted_run_ends_its_plugins_and_starts_no_further_check() {
    let mut workstation = Workstation::new().unwrap();
    add(&mut workstation, "first", &plugin(HANG, "Never"));
    add(&mut workstation, "second", &plugin(LOG_IN, "Never"));
    let args = ["--all-contexts", "--concurrency=1"];
    let running = Running::start(workstation.command(HEALTH).args(args));
    let plugin = hanging_process(&workstation);
    running.signal("INT");
    running.end().assert_exit(1, &[]);
    assert_ends(&plugin);
    assert!(!workstation.path("calls").exists());
}

#[test]
fn a_plugin_that_kuberc_forbids_is_not_run() {
    let mut workstation = Workstation::new().unwrap();
    add(&mut workstation, "prod", &plugin(LOG_IN, "Never"));
    workstation
        .write(
            ".kube/kuberc",
            &json!({ "credentialPluginPolicy": "DenyAll" }),
        )
        .unwrap();
    for selection in ["--context=prod", "--all-contexts"] {
        let output = health(&workstation, &[selection]);
        output.assert_exit(1, &[]);
        lab::assert_contains(&format!("{output:?}"), "does not allow");
    }
    assert!(!workstation.path("calls").exists());
    let allow = json!({ "credentialPluginPolicy": "Allowlist", "credentialPluginAllowlist": [{ "command": "sh" }] });
    workstation.write("allow", &allow).unwrap();
    for (kuberc, code) in [("allow", 0), ("off", 0), ("missing", 1)] {
        let output = Output::of(
            workstation
                .command(HEALTH)
                .env("KUBERC", kuberc)
                .arg("--all-contexts"),
        );
        assert_eq!(output.code, Some(code), "{kuberc}: {output:?}");
    }
}

#[test]
fn an_expired_oidc_token_is_renewed_and_saved() {
    let mut workstation = Workstation::new().unwrap();
    let user = json!({ "auth-provider": { "name": "oidc", "config": {
        "client-id": "kubernetes",
        "idp-issuer-url": workstation.api.url,
        "idp-certificate-authority": workstation.api.ca,
        // The claims are {"exp":1}.
        "id-token": "e30.eyJleHAiOjF9.c2ln",
        "refresh-token": "first",
    } } });
    add(&mut workstation, "a", &user);
    add(&mut workstation, "b", &user);
    let run = || {
        Output::of(
            workstation
                .command(HEALTH)
                .env("PATH", workstation.path(""))
                .arg("--all-contexts"),
        )
    };
    let without_kubectl = run();
    without_kubectl.assert_exit(1, &[]);
    without_kubectl.assert_stdout("OIDC token has expired");

    std::os::unix::fs::symlink(lab::setup::kubectl().unwrap(), workstation.path("kubectl"))
        .unwrap();
    run().good();
    let saved = fs::read_to_string(workstation.path(".kube/config")).unwrap();
    assert_eq!(saved.matches(RENEWED_ID_TOKEN).count(), 2, "{saved}");
    assert_eq!(saved.matches("rotated").count(), 2, "{saved}");
}

#[test]
fn a_plugin_runs_once_unless_its_token_has_expired() {
    let calls = |script: &str| {
        let mut workstation = Workstation::new().unwrap();
        add(&mut workstation, "only", &plugin(script, "IfAvailable"));
        lab::assert_contains(&health(&workstation, &["--context=only"]).text(), "EKS");
        fs::read_to_string(workstation.path("calls"))
            .unwrap()
            .lines()
            .count()
    };
    assert_eq!(calls(LOG_IN), 1);
    let expired =
        json!({ "status": { "token": "old", "expirationTimestamp": "2020-01-01T00:00:00Z" } });
    assert_eq!(
        calls(&format!("[ -e calls ] || CREDENTIAL='{expired}'; {LOG_IN}")),
        2
    );
}
