// SPDX-License-Identifier: Apache-2.0

//! The cases of `repair` that no incident script can set up.

use lab::{Lab, LabSpec, PATIENCE, User};

use crate::maintenance::data::{Data, QUOTA};

#[test]
fn an_operation_that_did_not_help_is_not_repeated() {
    let site = crate::scripts::incident("repair-once", "cluster 3\nstop n3")
        .site
        .platform;
    // The unit now ends etcd in an orderly way, so it still looks as if it only needed a start.
    let script = "d=/etc/systemd/system/etcd.service.d; mkdir -p $d; \
        printf '[Service]\\nRestart=no\\nExecStartPost=/bin/kill $MAINPID\\n' >$d/fail.conf; systemctl daemon-reload";
    site.lab.shell(2, script).unwrap();
    site.user.expect(
        &site.user.replace("repair --yes"),
        3,
        &["`restart n3` did not help", "DEGRADED"],
    );
    assert_eq!(site.user.count(r#""event":"begun""#), 1);
}

pub fn kubeadm() {
    let lab = Lab::temporary(LabSpec::kubeadm("repair")).unwrap();
    let user = User::new(
        format!("--ssh ubuntu@{}", lab.node(0).address),
        &lab.ssh().wrapper_folder,
    );
    let data = Data(&|| lab.etcdctl_on([lab.node(0)]));
    let repair = |code, phrases: &[&str]| user.expect(&user.replace("repair --yes"), code, phrases);
    let inject = |fault, node| {
        lab::fault::Fault::named(fault)
            .unwrap()
            .apply(&lab, lab.node(node))
            .unwrap()
    };

    data.assert_repairs("/registry/lab.", || {
        // This moves the manifest to /etc/kubernetes/lab-stopped.
        inject("one-down", 1);
        inject("one-down", 2);
        let [moved, copy] = ["lab-stopped/etcd.yaml", "etcd.yaml.bak"]
            .map(|it| lab.node(2).host_path("/etc/kubernetes").join(it));
        std::fs::write(
            &copy,
            std::fs::read_to_string(moved).unwrap() + "\n# Edited.\n",
        )
        .unwrap();
        repair(
            3,
            &[
                "choice A: Use \"/etc/kubernetes/etcd.yaml.bak\"",
                "choice B: Use \"/etc/kubernetes/lab-stopped/etcd.yaml\"",
            ],
        );
        std::fs::remove_file(copy).unwrap();
        repair(
            0,
            &[
                "restarted n2",
                "restarted n3",
                "all 3 voting members are healthy",
            ],
        );
    });
    lab.wait_control_plane().unwrap();
    user.expect(&user.replace("restart n1 --yes"), 0, &["3 of 3"]);

    for node in 0..3 {
        lab.run_etcd_with(node, &[("quota-backend-bytes", QUOTA)])
            .unwrap();
        lab.wait_healthy(PATIENCE).unwrap();
    }
    lab.wait_control_plane().unwrap();
    inject("multiref", 2);
    data.fill(1);
    data.assert_repairs("/registry/lab.", || {
        drop(repair(
            0,
            &[
                "replaced",
                "defragmented",
                "all 3 voting members are healthy",
            ],
        ))
    });
    lab.assert_consistent();
    lab.wait_control_plane().unwrap();
}

/// Uses the stand-in for RKE2, whose liveness probe leaves half a minute after the alarm.
#[test]
fn an_rke2_server_is_removed_instead_of_replaced_during_the_alarm() {
    let lab = lab::ServiceLab::up("repair-rke2", &[lab::Style::Rke2; 3]).unwrap();
    let user = User::new("--ssh n1".to_owned(), &lab.directory().join("bin"));
    user.expect(&user.replace("restart n2 --yes"), 0, &["3 of 3"]);
    let members = lab.member_list(0).unwrap();
    let first = members
        .iter()
        .find(|it| it.peer_urls.contains(&lab.node(0).peer_url()))
        .unwrap();
    lab.corrupt(2).unwrap();
    let [ca, certificate, key] = lab.client_files();
    // etcdctl cannot raise an alarm. This is a gRPC frame with an AlarmRequest: ACTIVATE, the id, NOSPACE.
    let id = (0..10).map(|group| (first.id >> (7 * group)) as u8 & 0x7f | u8::from(group < 9) << 7);
    let frame = Vec::from_iter(
        [0, 0, 0, 0, 15, 8, 1, 16]
            .into_iter()
            .chain(id)
            .chain([24, 1]),
    );
    lab::Run::new("curl")
        .input(frame)
        .args("-sSf -o /dev/null --noproxy * -H content-type:application/grpc --data-binary @- --cacert".split(' '))
        .arg(ca)
        .arg("--cert")
        .arg(certificate)
        .arg("--key")
        .arg(key)
        .arg(format!(
            "{}/etcdserverpb.Maintenance/Alarm",
            lab.node(0).client_url()
        ))
        .succeed();
    let refusal = user.expect(&user.replace("node n3 --yes"), 3, &["(nospace)"]);
    user.expect(
        &crate::maintenance::advice::printed(&refusal, "remove").unwrap(),
        0,
        &[],
    );
    user.expect(&user.replace("repair --yes"), 0, &["defragmented"]);
    user.expect(&user.replace("node n3 --ssh n3 --yes"), 0, &["replaced"]);
}
