// SPDX-License-Identifier: Apache-2.0

//! A full database on kubeadm, with only a kubeconfig and an etcd image that has no shell.

use lab::{Lab, LabSpec, PATIENCE, until};

use crate::data::{Data, QUOTA};
use crate::user::User;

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
    let data = Data(&|| lab.etcdctl_on([lab.node(0)]));
    // During the alarm, the kubelets can no longer report their restarted pods.
    until("health through the API", PATIENCE, || {
        let report = user.run(&format!("kubectl etcd-health {}", user.access));
        let pods = user.run(&format!(
            "kubectl {} -n kube-system get pods -l component=etcd",
            user.access
        ));
        let is_ready =
            pods.stdout.matches("Running").count() == 3 && matches!(report.code, Some(0 | 3));
        is_ready.then_some(()).ok_or(report.stdout)
    })
    .unwrap();
    user.expect(
        &user.replace("snapshot backup.db"),
        0,
        &["/etc/kubernetes/pki"],
    );

    data.fill(1);
    let names = || data.etcdctl(&["get", "/registry/", "--prefix", "--keys-only"]);
    let before = names();
    data.assert_repairs("/registry/lab.", || {
        let phrases = [
            "No snapshot is taken",
            "was not checked",
            "all members hold the same data",
        ];
        user.expect(&user.advice("alarm-nospace"), 0, &phrases);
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
    until("a write through the API", PATIENCE, || {
        let output = user.run(&format!(
            "kubectl {} label --overwrite namespace default a=b",
            user.access
        ));
        (output.code == Some(0)).then_some(()).ok_or(output.stderr)
    })
    .unwrap();
}
