// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask install`: afterwards kubectl, docker and `man` know the programs.

use std::fs;

use crate::delivery::support::Stranger;

#[test]
fn kubectl_and_docker_run_what_was_installed_and_call_it_by_their_names() {
    let mut stranger = Stranger::new();
    let prefix = stranger.install();

    let list = stranger.run("kubectl", &["plugin", "list"]).good();
    for name in ["kubectl-etcd_health", "kubectl-etcd_replace"] {
        list.assert_stdout(name);
    }
    assert!(!list.stderr.contains("warning"), "{list:?}");

    // By kubectl's name through kubectl, by its own name when called by that.
    for (plugin, file) in [
        ("etcd-health", "kubectl-etcd_health"),
        ("etcd-replace", "kubectl-etcd_replace"),
    ] {
        let help = stranger.run("kubectl", &[plugin, "--help"]).good();
        help.assert_stdout(&format!("Usage: kubectl {plugin}"));
        assert!(!help.stdout.contains(file), "{help:?}");
        let by_name = format!("exec -a {file} {}", prefix.join("bin").join(file).display());
        let help = stranger
            .run("bash", &["-c", &format!("{by_name} --help")])
            .good();
        help.assert_stdout(&format!("Usage: {file}"));
        lab::assert_lacks(&help.stdout, &format!("kubectl {plugin}"));
        // A dash instead of the underscore would answer to three words.
        let wrong = stranger.run("kubectl", &[&plugin.replace('-', " "), "--help"]);
        assert_ne!(wrong.code, Some(0), "{wrong:?}");
    }

    let help = stranger.run("docker", &["inspectrun", "--help"]).good();
    help.assert_stdout("Usage: docker inspectrun");
    let help = stranger.run("docker", &["--help"]).good();
    help.assert_stdout("inspectrun");
    assert!(!help.stdout.contains("Invalid Plugins"), "{help:?}");
    let help = stranger.run("docker-inspect-run", &["--help"]).good();
    help.assert_stdout("Usage: docker-inspect-run");

    let page = prefix.join("share/man/man1/kubectl-etcd-replace-node.1");
    lab::assert_contains(
        &fs::read_to_string(page).expect("a page"),
        ".TH kubectl-etcd-replace-node",
    );
}

#[test]
fn an_error_names_the_program_as_it_was_called() {
    let mut stranger = Stranger::new();
    stranger.install();
    let through = stranger.run("kubectl", &["etcd-replace", "nod"]);
    through.assert_exit(2, &["Usage: kubectl etcd-replace"]);
    let direct = stranger.run("bash", &["-c", "kubectl-etcd_replace resume"]);
    direct.assert_exit(2, &[]);
    assert!(!direct.stderr.contains("kubectl etcd-"), "{direct:?}");
}

#[test]
fn it_installs_again_over_itself_and_over_nothing_of_others() {
    let mut stranger = Stranger::new();
    let prefix = stranger.install();
    stranger.install();
    let helper = prefix.join("bin/kubectl_complete-etcd_health");
    fs::remove_file(&helper).expect("removed");
    fs::write(&helper, "mine").expect("written");
    let refused = stranger.xtask(&[
        "install",
        "--prefix",
        &prefix.display().to_string(),
        "--from",
        &crate::delivery::support::programs().display().to_string(),
    ]);
    assert_ne!(refused.code, Some(0), "{refused:?}");
    refused.assert_stderr("already exists and is not this plugin's completion helper");
    assert_eq!(fs::read_to_string(helper).expect("kept"), "mine");
}
