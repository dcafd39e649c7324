// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask install --krew`. No package has krew, so a stand-in is used unless the variable
//! `KREW` names a real binary.

use std::os::unix::fs::symlink;

use lab::Output;

use crate::delivery::support::{Stranger, XTASK, dist, programs};

const STAND_IN: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/programs/delivery/krew-stand-in.sh"
);

fn works(stranger: &Stranger) {
    for name in ["etcd-health", "etcd-replace", "docker-inspect-run"] {
        let help = stranger.run("kubectl", &[name, "--help"]).good();
        help.assert_stdout(&format!("Usage: kubectl {name}"));
        assert!(
            help.stdout.contains(&format!("\n  kubectl {name}")),
            "the examples call it so, too: {help:?}"
        );
        let answer: Output = stranger
            .run("kubectl", &["__complete", name, "--hel"])
            .good();
        let offered = answer
            .stdout
            .lines()
            .any(|line| line.starts_with("--help\t"));
        assert!(offered, "{answer:?}");
    }
    let list = stranger.run("kubectl", &["plugin", "list"]).good();
    assert!(!list.stderr.contains("warning"), "{list:?}");
}

#[test]
fn one_command_installs_and_reinstalls_through_krew() {
    let mut stranger = Stranger::new();
    stranger.on_path(stranger.file(".krew/bin"));
    let install = || {
        let mut command = stranger.command(XTASK);
        command
            .args(["install", "--krew", "--from"])
            .arg(programs());
        Output::of(&mut command)
    };
    let without_krew = install();
    without_krew.assert_exit(1, &["install kubectl and krew first"]);

    let krew = std::env::var_os("KREW").unwrap_or_else(|| STAND_IN.into());
    symlink(krew, stranger.file("tools/kubectl-krew")).expect("a link");
    install().good();
    install().assert_exit(1, &["kubectl krew update"]);
    // An empty index takes the place of the download.
    stranger.run("git", &["init", ".krew/index/default"]).good();
    lab::assert_contains(
        &install().good().stderr,
        "replacing the installed etcd-health",
    );
    works(&stranger);
}

#[test]
fn the_index_is_a_git_repository_with_every_manifest() {
    let stranger = Stranger::new();
    let dist = dist();
    let clone = stranger.file("clone");
    let index = dist.join("krew-index");
    stranger
        .run(
            "git",
            &[
                "clone",
                "--quiet",
                &index.display().to_string(),
                &clone.display().to_string(),
            ],
        )
        .good();
    let mut names: Vec<String> = lab::names_in(clone.join("plugins")).collect();
    names.sort();
    assert_eq!(
        names,
        [
            "docker-inspect-run.yaml",
            "etcd-health.yaml",
            "etcd-replace.yaml"
        ]
    );
}
