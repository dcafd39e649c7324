// SPDX-License-Identifier: Apache-2.0
//! kill -9 and Ctrl-C in the middle; `resume` and `rollback` after it.

use std::fs;

use lab::Running;

use crate::kubeadm::api_proxy::{When, Which};
use crate::kubeadm::every_request::kill_at;
use crate::kubeadm::stand::{OURS, REPLACE, Stand, wait_until};

/// The manifest has moved, but the journal does not know that.
pub fn killed_after_moving_the_manifest(stand: &Stand) {
    stand.lab.put("before", "the replacement").unwrap();
    let (killed, requests) = kill_at(stand, Which::With("rename"), When::After);
    assert_eq!(killed.code, None, "{requests:?}");
    assert!(!stand.manifest(1).exists());
}

/// Suspends a running replacement, runs `plan` next to it, and then kills it.
pub fn a_second_terminal_leaves_the_helper_pod_alone(stand: &Stand) {
    let child = stand.run_until(&["resume"], r#""step":"add""#);
    child.signal("STOP");
    let pods = |field: &str| {
        stand.kubectl(&[
            "get",
            "pods",
            "-l",
            OURS,
            &format!("-o=jsonpath={{.items[*].{field}}}"),
        ])
    };
    let before = pods("metadata.uid");
    let output = stand.replace(&["plan", &stand.name(1)]);
    assert!(matches!(output.code, Some(3 | 4)), "{output:?}");
    assert_eq!(pods("metadata.uid"), before, "{output:?}");

    let mounts = pods("spec.volumes[*].hostPath.path");
    assert!(mounts.contains("/var/lib/etcd"), "{mounts}");
    for secret in ["/etc/kubernetes/admin.conf", "/etc/kubernetes/pki/ca.key"] {
        assert!(
            !mounts.split(' ').any(|mount| secret.starts_with(mount)),
            "{mounts}"
        );
    }
}

/// The new pod must be reached although it did not exist when the command started.
pub fn resume_finishes_through_port_forwarding(stand: &Stand) {
    let output = stand.replace(&["resume", "--via", "api-portforward"]);
    output.assert_exit(0, &[]);
    assert_eq!(stand.lab.value(1, "before"), "the replacement");
    stand.assert_whole();
}

/// Looking takes a helper pod, too: it goes with the program.
pub fn ctrl_c_during_planning_leaves_nothing(stand: &Stand) {
    let before = stand.picture(0, 1);
    let kubeconfig = stand.lab.kubeconfig();
    let words = ["node", &stand.name(1), "--yes"];
    let child = Running::start(&mut stand.command(REPLACE, &kubeconfig, &words));
    let child = child.until("a helper pod", || stand.helpers().contains("pod/"));
    child.signal("INT");
    assert_eq!(child.end().code, Some(5));
    assert_eq!(stand.user.journal(), "", "nothing was begun");
    stand.assert_no_helpers();
    assert_eq!(before, stand.picture(0, 1));
}

pub fn ctrl_c_and_rollback_restore_the_manifest(stand: &Stand) {
    let manifest = fs::read_to_string(stand.manifest(1)).unwrap();
    let members = stand.lab.member_list(0).unwrap();
    let name = stand.name(1);
    let child = stand.run_until(&["node", &name, "--yes"], "\"step\":\"stop\"");
    child.signal("INT");
    assert_eq!(child.end().code, Some(5), "{}", stand.user.journal());

    stand.replace(&["rollback", "--yes"]).good();
    assert_eq!(fs::read_to_string(stand.manifest(1)).unwrap(), manifest);
    let after = stand.lab.member_list(0).unwrap();
    assert_eq!(format!("{members:?}"), format!("{after:?}"));
    assert_eq!(stand.helpers(), "", "helper pods are gone");
    wait_until("the crash loop to resume", || {
        stand
            .kubectl(&["get", "pod", &format!("etcd-{name}"), "--ignore-not-found"])
            .contains("CrashLoopBackOff")
    });
}
