// SPDX-License-Identifier: Apache-2.0

//! Tests that etcd's logs are found in each collector's bundle layout and in each archive format.

use super::*;

/// The crash of an application's own etcd, which must not be read.
const UNRELATED_CRASH: &str = "2020-01-01 00:00:00.000000 C | etcdmain: walpb: crc mismatch\n";

fn bundles(stage: &Stage) -> Vec<Files> {
    let bundle = |log: &str, other: &str, outputs: &[(&str, &str)]| {
        let outputs = outputs
            .iter()
            .map(|(path, name)| file(path, stage.etcdctl_output(name)));
        stage
            .logs(log)
            .into_iter()
            .chain([file(other, UNRELATED_CRASH)])
            .chain(outputs)
            .collect()
    };
    vec![
        bundle("@.txt", "pod.yaml", &[]),
        bundle(
            "m1/rke2/podlogs/kube-system-etcd-@",
            "m1/rke2/podlogs/cattle-system-rancher-0",
            &[
                ("m1/etcd/memberlist", "member-list.simple"),
                ("m1/etcd/endpointstatus", "endpoint-status.table"),
            ],
        ),
        bundle(
            "@/rke2/podlogs/kube-system_etcd-@_0a1b/etcd/0.log",
            "m1/rke2/podlogs/shop_etcd-0_0a1b/etcd/0.log",
            &[],
        ),
        bundle(
            "@/rke/containerlogs/etcd",
            "m1/rancher/containerlogs/server-1",
            &[],
        ),
        bundle("@/journald/k3s", "m1/systemlogs/syslog", &[]),
        bundle(
            "image/namespaces/openshift-etcd/pods/etcd-@/etcd/etcd/logs/current.log",
            "image/namespaces/openshift-etcd/pods/etcd-m1/etcd-metrics/etcd-metrics/logs/current.log",
            &[
                ("image/etcd_info/member_list.json", "member-list.json"),
                (
                    "image/etcd_info/endpoint_health.json",
                    "endpoint-health.json",
                ),
            ],
        ),
        bundle(
            "@/service-logs/etcd.log",
            "m1/kubernetes-logs/kube-system/cilium-etcd.log",
            &[],
        ),
        bundle(
            "sos-@/sos_commands/etcd/journalctl_--no-pager_--unit_etcd",
            "sos-m1/sos_logs/sos.log",
            &[(
                "sos-m1/sos_commands/etcd/etcdctl_member_list",
                "member-list.simple",
            )],
        ),
        bundle(
            "sos-@/sos_strings/kubernetes/var.log.pods.kube-system_etcd-@_0a1b.etcd.0.log.tailed",
            "sos-m1/sos_strings/kubernetes/var.log.pods.shop_etcd-0_0a1b.etcd.0.log.tailed",
            &[(
                "sos-m1/sos_commands/etcd/crictl_exec_0a1b_etcdctl_member_list",
                "member-list.simple",
            )],
        ),
        bundle(
            "sos-@/sos_commands/logs/journalctl_--no-pager",
            "sos-m1/sos_logs/sos.log",
            &[],
        ),
    ]
}

#[test]
fn every_layout_and_archive_format_gives_the_same_conclusion() {
    for stage in [HEALTHY, ONE_LOST, TWO_LOST] {
        stage.assert_conclusion(&diagnose_files(&stage.logs("@.log")).unwrap());
        for files in bundles(&stage) {
            for report in [
                diagnose_directory(&files),
                diagnose_file(gzip(&tar(&files))),
                diagnose_file(zip(&files)),
            ] {
                let report = report.unwrap();
                stage.assert_conclusion(&report);
                assert_eq!(report.members.len(), 3, "{}", report.text());
            }
        }
    }
    TWO_LOST.assert_conclusion(&diagnose_file(include_bytes!("../data/two-lost.tar.xz")).unwrap());
}

#[test]
fn the_bundles_of_several_nodes_are_read_together() {
    let node = |log: (String, Vec<u8>)| {
        file(
            &format!("{}.tar.gz", log.0),
            gzip(&tar(&vec![file("etcd.log.1.gz", gzip(&log.1))])),
        )
    };
    let nodes = ONE_LOST.logs("@").into_iter().map(node).collect();
    for report in [
        diagnose_files(&nodes),
        diagnose_directory(&nodes),
        diagnose_file(tar(&nodes)),
        diagnose_file(zip(&nodes)),
    ] {
        ONE_LOST.assert_conclusion(&report.unwrap());
    }
}

#[test]
fn the_crash_of_a_previous_container_is_history() {
    let mut files = HEALTHY.logs("podlogs/kube-system-etcd-@");
    files.push(file(
        "podlogs/kube-system-etcd-m1-previous",
        UNRELATED_CRASH,
    ));
    HEALTHY.assert_conclusion(&diagnose_directory(&files).unwrap());
}

#[test]
fn a_bundle_without_etcd_logs_is_an_error_that_says_where_we_looked() {
    let error = diagnose_file(tar(&vec![file("systeminfo/hostname", "worker-1")])).unwrap_err();
    assert!(error.message().starts_with("found no etcd logs in"));
    assert!(error.hints()[0].contains("service-logs/etcd.log"));
}
