// SPDX-License-Identifier: Apache-2.0

//! Maintenance on kubeadm.

use lab::{Lab, LabSpec, PATIENCE, User, eventually};

use crate::maintenance::advice::advised_defrag;
use crate::maintenance::data::{Data, QUOTA};

/// Clears a full database, although the etcd image has no shell.
pub fn only_a_kubeconfig() {
    let lab = Lab::shared(LabSpec::kubeadm("kubeadm")).unwrap();
    for node in 0..3 {
        lab.run_etcd_with(node, &[("quota-backend-bytes", QUOTA)])
            .unwrap();
        lab.wait_healthy(PATIENCE).unwrap();
    }
    lab.wait_control_plane().unwrap();
    let access = format!("--kubeconfig {}", lab.kubeconfig().display());
    let user = User::new(access, &lab.ssh().wrapper_folder);
    let data = Data(&|| lab.etcdctl_at(0));
    // During the alarm, the kubelets can no longer report their restarted pods.
    eventually("health through the API", || {
        let report = user.run(&format!("kubectl etcd-health {}", user.access));
        let pods = user.run(&format!(
            "kubectl {} -n kube-system get pods -l component=etcd",
            user.access
        ));
        let is_ready =
            pods.stdout.matches("Running").count() == 3 && matches!(report.code, Some(0 | 3));
        lab::require(is_ready, report.stdout)
    });
    user.expect_replace("snapshot backup.db", 0, &["/etc/kubernetes/pki"]);

    data.fill(1);
    let names = || data.etcdctl(&["get", "/registry/", "--prefix", "--keys-only"]);
    let before = names();
    data.assert_repairs("/registry/lab.", || {
        let phrases = [
            "No snapshot is taken",
            "was not checked",
            "all members hold the same data",
        ];
        let refusal = user.run(&advised_defrag(&user, "alarm-nospace"));
        refusal.assert_exit(3, &["(no-snapshot)"]);
        let text = refusal.text();
        let mut commands = lab::printed_commands(&text);
        let anyway = commands.find(|line| line.ends_with("--even-if-no-snapshot"));
        user.expect(
            &format!("{} --yes --even-if-no-lock", anyway.unwrap()),
            0,
            &phrases,
        );
    });
    let after = names();
    // Events and leases expire by themselves.
    let mut lasting = before
        .lines()
        .filter(|key| !key.contains("/events/") && !key.contains("leases/"));
    assert_eq!(
        lasting.find(|key| !after.lines().any(|other| other == *key)),
        None
    );
    eventually("a write through the API", || {
        let output = user.run(&format!(
            "kubectl {} label --overwrite namespace default a=b",
            user.access
        ));
        lab::require(output.code == Some(0), output.stderr)
    });
}

/// Removes a healthy member over ssh, but not while its node is the control-plane endpoint.
pub fn shrink() {
    let lab = Lab::temporary(LabSpec::kubeadm("shrink")).unwrap();
    let (balancer, own) = (lab.network().host(), lab.node(2).address);
    let user = User::new(format!("--ssh ubuntu@{own}"), &lab.ssh().wrapper_folder);
    let shell = |script: &str| {
        let (config, script) = (lab.kubeconfig(), base::shell::quote(script));
        eventually("a successful command", || {
            let output = user.run(&format!(
                "env KUBECONFIG={} sh -ec {script}",
                config.display()
            ));
            (output.code == Some(0))
                .then_some(output.stdout)
                .ok_or(output.stderr)
        })
    };
    let admin = lab.node(0).host_path("/etc/kubernetes/admin.conf");
    let remove = user.replace("remove n3 --yes");
    for (source, edit) in [
        (
            "ConfigMap",
            "kubectl -n kube-system get configmap kubeadm-config -oyaml | sed EDIT | kubectl replace -f -",
        ),
        ("admin.conf on", &format!("sed -i EDIT {}", admin.display())),
    ] {
        shell(&edit.replace("EDIT", &format!("s/{balancer}:/{own}:/")));
        user.expect(&remove, 3, &["(control-plane-endpoint)", source]);
        shell(&edit.replace("EDIT", &format!("s/{own}:/{balancer}:/")));
    }

    // The endpoint is another node, whose API server uses only the member.
    let other = lab.node(1).address;
    let manifest = lab
        .node(1)
        .host_path("/etc/kubernetes/manifests/kube-apiserver.yaml");
    let edit = |path: &std::path::Path, from: String, to: String| {
        let original = std::fs::read_to_string(path).unwrap();
        std::fs::write(path, original.replace(&from, &to)).unwrap();
        original
    };
    let old_manifest = edit(&manifest, "127.0.0.1:2379".into(), format!("{own}:2379"));
    let old_admin = edit(&admin, format!("{balancer}:"), format!("{other}:"));
    let wait_for_plan = |code, phrase: &str| {
        lab::within(phrase, 3 * PATIENCE, || {
            let output = user.run(&user.replace("remove n3 --dry-run"));
            let text = output.stdout + &output.stderr;
            lab::require(output.code == Some(code) && text.contains(phrase), text)
        });
    };
    wait_for_plan(3, "(control-plane-endpoint)");
    std::fs::write(&admin, old_admin).unwrap();
    wait_for_plan(4, "The API servers on n3, ");
    std::fs::write(&manifest, old_manifest).unwrap();
    wait_for_plan(4, "The API server on n3 ");

    assert_eq!(user.count("event"), 0);
    let report = user.expect(
        &remove,
        0,
        &["Note: The API server on n3 uses only this member"],
    );
    assert!(!report.contains("To get back to three"));
    let delete = report.lines().find(|line| line.contains("delete node"));
    // No context was read, so the operator fills it in.
    let delete = delete.unwrap().trim().trim_start_matches("$ ");
    assert!(delete.contains("--context THIS-CLUSTER"), "{delete}");
    shell(&delete.replace("THIS-CLUSTER", "$(kubectl config current-context)"));
    assert_eq!(shell("kubectl get nodes -oname"), "node/n1\nnode/n2\n");
}

#[test]
fn a_restore_does_what_diff_showed() {
    let lab = Lab::temporary(LabSpec::kubeadm("restore")).unwrap();
    let user = User::new(
        format!("--ssh ubuntu@{}", lab.node(0).address),
        &lab.ssh().wrapper_folder,
    );
    let kubeconfig = format!("--kubeconfig {}", lab.kubeconfig().display());
    let kubectl = |words: &str| user.run(&format!("kubectl {kubeconfig} {words}"));
    let create = |name| {
        kubectl(&format!(
            "create secret generic {name} --from-literal=a=s3cret"
        ))
        .ok()
    };
    for name in ["deleted", "kept"] {
        create(name);
    }
    user.expect_replace("snapshot backup.db", 0, &[]);
    for name in ["new-1", "new-2"] {
        create(name);
    }
    kubectl("delete secret deleted").ok();
    let lines = [
        "secrets in default (1): deleted ",
        "secrets in default (2): new-1, new-2",
    ];
    for access in [&user.access, &kubeconfig] {
        let text = user.expect(
            &format!("kubectl etcd-health diff backup.db {access}"),
            3,
            &lines,
        );
        assert_eq!(text.matches("secrets in").count(), 2);
    }
    user.expect_replace("recover --snapshot backup.db --overwrite --yes", 0, &lines);
    eventually("the restored Secrets", || {
        let names = kubectl("get secrets -o name").stdout;
        lab::require(names == "secret/deleted\nsecret/kept\n", names)
    });
}
