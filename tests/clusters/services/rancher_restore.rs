// SPDX-License-Identifier: Apache-2.0

//! Restores onto newly installed RKE2 and k3s servers, which have other CAs and another token.

use std::path::Path;

use lab::Style::{K3s, Rke2};
use lab::{ServiceLab, Style, assert_contains, assert_lacks, health_binary};

use crate::services::operator::{Operator, REPLACE};
use crate::services::rancher_faults::{node_of_step, run_restore_steps};

const REFUSED: i32 = 3;
const OLD_TOKEN: &str = "token-of-the-old-cluster";

fn server_directory(operator: &Operator) -> &str {
    operator
        .lab
        .style(0)
        .data_dir()
        .trim_end_matches("/db/etcd")
}

/// Changes the settings and `server/token`.
fn token_script(style: Style, from: &str, to: &str) -> String {
    let token = style.data_dir().replace("db/etcd", "token");
    format!(
        "grep -rl {from} /etc/rancher /etc/systemd/system | xargs -r sed -i s/{from}/{to}/; echo {to} >{token}; systemctl daemon-reload;"
    )
}

fn change_token(operator: &Operator, from: &str, to: &str) {
    for node in 0..3 {
        operator.shell(node, &token_script(operator.lab.style(node), from, to));
    }
}

/// Uses the node's own certificate, because a restore replaces the lab's CA.
fn etcdctl(operator: &Operator, node: usize, words: &str) -> String {
    let flags = "--cacert server-ca.crt --cert client.crt --key client.key --endpoints https://127.0.0.1:2379";
    let script = format!(
        "cd {}/tls/etcd; etcdctl {flags} {words}",
        server_directory(operator)
    );
    lab::eventually(words, || {
        operator
            .lab
            .shell(node, &script)
            .map_err(|it| it.to_string())
    })
}

fn save_old_cluster(style: Style, backup: &Path) {
    let script = token_script(style, Style::TOKEN, OLD_TOKEN);
    let operator = &Operator::of(
        ServiceLab::after(&format!("old-{style:?}").to_lowercase(), &[style], &script).unwrap(),
    );
    etcdctl(
        operator,
        0,
        "get --keys-only /registry/configmaps/kube-system/kube-root-ca.crt | grep ca",
    );
    etcdctl(operator, 0, "put /cluster old");
    let path = backup.display();
    operator.replace(&format!("snapshot {path} --ssh n1"), 0, &[]);
    operator.expect(
        health_binary(),
        &format!("db {path}"),
        0,
        &["needs the server token"],
    );
    // A single member is always risky.
    let forecast = operator.expect(
        health_binary(),
        &format!("preflight --backups {path} --ssh n1"),
        3,
        &["sound"],
    );
    assert_lacks(&forecast, "does not fit");
}

fn reset_command(steps: &str) -> String {
    let joined = steps.replace("&&\n", "&&");
    let mut commands = lab::printed_commands(&joined);
    commands
        .find(|it| it.contains("--cluster-reset"))
        .unwrap()
        .to_owned()
}

/// Stands for a kill after the certificates were replaced, by leaving out the last part of the command.
fn kill_the_reset(operator: &Operator, steps: &str) {
    operator.shell(
        node_of_step(operator, steps).unwrap(),
        reset_command(steps).rsplit_once("&&").unwrap().0,
    );
}

/// Runs the printed command while `server/token` is wrong, so that it fails after it has restored the database.
fn crash_the_reset(operator: &Operator, steps: &str) {
    let command = reset_command(steps);
    let token = format!("{}/token", server_directory(operator));
    let node = node_of_step(operator, steps).unwrap();
    let output = operator.shell(node, &format!("echo wrong >{token}; ! ({command}) 2>&1"));
    assert_contains(&output, "different token");
}

fn restore_onto_new_servers(style: Style) {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup.db");
    save_old_cluster(style, &backup);
    let operator = &Operator::new(&format!("new-{style:?}").to_lowercase(), [style; 3]);
    etcdctl(operator, 0, "put /cluster new");
    let restore = format!(
        "recover --snapshot {} --from-other-cluster --ssh n1 --yes",
        backup.display()
    );
    let state = || {
        [0, 1, 2].map(|it| {
            operator.shell(
                it,
                &format!("systemctl show -p InvocationID {}", style.unit()),
            )
        })
    };

    let before = state();
    let setting = if style == K3s {
        "/etc/systemd/system/k3s.service"
    } else {
        "/etc/rancher/rke2/config.yaml"
    };
    for flags in ["", "--even-if-would-fail"] {
        operator.replace(
            &format!("{restore} {flags}"),
            REFUSED,
            &[
                setting,
                "server/token is not the one",
                "Nothing was changed",
            ],
        );
    }
    let with_other_ca = format!("K10{}::server:{OLD_TOKEN}", "0".repeat(64));
    change_token(operator, Style::TOKEN, &with_other_ca);
    operator.replace(&restore, REFUSED, &["names another CA"]);
    change_token(operator, &with_other_ca, OLD_TOKEN);
    assert_eq!(state(), before);

    let prepare = || operator.expect(REPLACE, &restore, REFUSED, &["must now restore it"]);
    for fail in [crash_the_reset, kill_the_reset] {
        fail(operator, &prepare());
        operator.replace(
            "rollback --yes",
            0,
            &["rolled back", "Put this cluster's own token back"],
        );
        change_token(operator, OLD_TOKEN, Style::TOKEN);
        operator.wait_until_active();
        assert_contains(&etcdctl(operator, 0, "get /cluster"), "new");
        change_token(operator, Style::TOKEN, OLD_TOKEN);
    }

    let steps = prepare();
    // The reset must not open this database.
    let damage = format!("yes | head -c 1M >{}/member/snap/db", style.data_dir());
    operator.shell(node_of_step(operator, &steps).unwrap(), &damage);
    crash_the_reset(operator, &steps);
    operator.replace("resume", REFUSED, &["server/token is not the one"]);
    change_token(operator, OLD_TOKEN, OLD_TOKEN);
    let steps = operator.expect(REPLACE, "resume", REFUSED, &["must now restore it"]);
    assert_lacks(&steps, OLD_TOKEN);
    run_restore_steps(operator, &steps);
    etcdctl(operator, 2, "put /after restore");
    operator.reboot_all();
    for node in 0..3 {
        assert_contains(&etcdctl(operator, node, "get /cluster"), "old");
        assert_contains(&etcdctl(operator, node, "get /after"), "restore");
    }
    assert_eq!(operator.health()["quorum"]["healthy_voters"], 3);
}

#[test]
fn k3s_is_restored_onto_new_servers() {
    restore_onto_new_servers(K3s);
}

#[test]
fn rke2_is_restored_onto_new_servers() {
    restore_onto_new_servers(Rke2);
}
