// SPDX-License-Identifier: Apache-2.0

//! `stop`, and the operations that follow it.

use lab::User;
use lab::{Lab, LabSpec, ServiceLab, Style};

const ENDED: &str = "its process has ended";

#[track_caller]
fn run(user: &User, arguments: &str, code: i32, phrase: &str) {
    user.expect(
        &user.replace(&format!("{arguments} --yes")),
        code,
        &[phrase],
    );
}

fn corrupt(lab: &Lab, node: usize) {
    let fault = lab::fault::Fault::named("multiref").unwrap();
    fault.apply(lab, lab.node(node)).unwrap();
}

#[test]
fn a_frozen_service_without_its_log_is_killed_and_its_files_are_kept() {
    let incident = crate::scripts::incident("stop", "cluster 3\nfreeze n3\nstop n2");
    let site = incident.site.platform;
    let shell = |script| site.lab.shell(2, script).unwrap();
    shell("cd /var/lib/etcd; mv member/wal .");
    let files = "find /var/lib/etcd /etc/systemd/system -type f | sort | xargs cksum";
    let before = shell(files);
    run(&site.user, "stop n3", 0, ENDED);
    assert_eq!(shell(files), before);
    let status = shell("systemctl show -p ExecMainStatus --value etcd");
    assert_eq!(status.trim(), "9");
    shell("cd /var/lib/etcd; mv wal member");
    run(&site.user, "restart n2 n3", 0, "3 of 3");
}

#[test]
fn containers_keep_their_data_and_their_restart_policy() {
    let lab = Lab::temporary(LabSpec::named("stop-docker").without_api()).unwrap();
    let mut user = User::new(lab.docker_flags().join(" "), &lab.ssh().wrapper_folder);
    user.timeouts = Some(["3s", "6s"]);
    let (node, data) = (lab.node(2), lab.node(2).data_dir());
    let run = |verb, code, phrase| {
        run(
            &user,
            &format!("{verb} {}", node.member_name()),
            code,
            phrase,
        )
    };
    let rename = |from, to| std::fs::rename(data.join(from), data.join(to)).unwrap();
    let assert_state = |expected| {
        let format =
            "--format={{.HostConfig.RestartPolicy.Name}} {{.State.Status}} {{.State.ExitCode}}";
        let state = node.docker(["inspect", format, "etcd"]).ok().unwrap();
        assert!(state.starts_with(expected), "{state}");
    };
    run("stop", 3, "it is healthy");
    node.docker(["pause", "etcd"]).ok().unwrap();
    rename("member", "moved");
    run("stop", 3, "only its process still has it");
    assert_state("always paused");
    rename("moved", "member");

    rename("member/wal", "wal");
    run("stop", 0, ENDED);
    assert_state("always exited 137");
    rename("wal", "member/wal");
    run("restart", 0, "3 of 3");

    corrupt(&lab, 2);
    run("stop", 0, ENDED);
    assert_state("always exited");
    run("node", 0, "replaced");
    assert_state("always running");
    lab.assert_consistent();
}

#[test]
fn servers_of_rke2_and_k3s_are_stopped_and_replaced() {
    for (name, style) in [("stop-rke2", Style::Rke2), ("stop-k3s", Style::K3s)] {
        let lab = ServiceLab::up(name, &[style; 3]).unwrap();
        let user = User::new("--ssh n1".to_owned(), &lab.directory().join("bin"));
        lab.corrupt(2).unwrap();
        run(&user, "stop n3", 0, ENDED);
        run(&user, "node n3", 0, "replaced");
    }
}

#[test]
fn a_static_pod_is_stopped_and_replaced() {
    let lab = Lab::temporary(LabSpec::kubeadm("stop-pod")).unwrap();
    let mut user = User::new(
        format!("--ssh ubuntu@{}", lab.node(0).address),
        &lab.ssh().wrapper_folder,
    );
    user.timeouts = Some(["4s", "8s"]);
    let data = lab.node(2).data_dir();
    lab::fault::Fault::named("process-paused")
        .unwrap()
        .apply(&lab, lab.node(2))
        .unwrap();
    std::fs::rename(data.join("member/wal"), data.join("wal")).unwrap();
    run(&user, "stop n3", 0, ENDED);
    std::fs::rename(data.join("wal"), data.join("member/wal")).unwrap();
    run(&user, "restart n3", 0, "3 of 3");

    corrupt(&lab, 2);
    run(&user, "stop n3", 0, ENDED);
    run(&user, "node n3", 0, "replaced");
    lab.assert_consistent();
}
