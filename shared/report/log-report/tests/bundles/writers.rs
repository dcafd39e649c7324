// SPDX-License-Identifier: Apache-2.0

//! Other programs' errors do not change the verdict about etcd.

use crate::{
    Files, HEALTHY, ONE_LOST, Stage, TWO_LOST, diagnose_directory, diagnose_file, file, outcome,
};

const ERRORS: &[&str] = &[
    "dial tcp 10.96.0.1:443: i/o timeout",
    "open /srv/cache: read-only file system",
    "write /tmp/upload: no space left on device",
    "context deadline exceeded",
    "x509: certificate signed by unknown authority",
    "listen tcp :80: bind: address already in use",
    "page 7 already freed",
    "leaderelection lost",
    "cannot allocate memory",
    "Get https://10.0.0.1:6443/api/v1/namespaces/kube-system/pods/etcd-m1: connect: connection refused",
];
const FORMATS: &[&str] = &[
    "@",
    "[ERROR] plugin/errors: @",
    "panic: @",
    "Error: @",
    "F0304 10:00:00.000000 1 main.go:9] @",
    "2030/03/04 10:00:00 ERROR: @",
    r#"time="2030-03-04T10:00:00Z" level=fatal msg="@""#,
    r#"{"level":"fatal","ts":"2030-03-04T10:00:00Z","caller":"shop/main.go:9","msg":"failed","error":"@"}"#,
];

fn noise(random: &mut fastrand::Rng) -> String {
    (0..random.usize(1..30))
        .map(|_| {
            random
                .choice(FORMATS)
                .unwrap()
                .replace('@', random.choice(ERRORS).unwrap())
                + "\n"
        })
        .collect()
}

fn container(pod: &str, name: &str, text: &str) -> String {
    format!(
        "==== START logs for container {name} of pod {pod} ====\n{text}==== END logs for container {name} of pod {pod} ====\n"
    )
}

fn journal(tag: &str, text: &str) -> String {
    text.lines()
        .flat_map(|line| ["Mar 04 10:00:00 ", tag, "[7]: ", line, "\n"])
        .collect()
}

/// The logs of a stage in every layout, with `noise` from other programs.
fn layouts(stage: &Stage, noise: &str) -> Vec<Files> {
    let beside = |own: &str, others: &[&str]| {
        [
            stage.logs(own),
            others.iter().map(|it| file(it, noise)).collect(),
        ]
        .concat()
    };
    let dump = |it| {
        container(&format!("kube-system/etcd-m{it}"), "etcd", &stage.log(it))
            + &container("default/shop", "shop", noise)
    };
    let events = serde_json::json!({"kind": "EventList", "items": [{"involvedObject": {"name": "shop"}, "message": noise}]});
    vec![
        beside(
            "podlogs/kube-system-etcd-@",
            &[
                "podlogs/default-shop",
                "journald/kubelet",
                "systemlogs/syslog",
            ],
        ),
        beside(
            "namespaces/openshift-etcd/pods/etcd-@/etcd/etcd/logs/current.log",
            &["namespaces/shop/pods/a/a/a/logs/current.log"],
        ),
        beside(
            "@/service-logs/etcd.log",
            &["m1/dmesg.log", "m1/service-logs/kubelet.log"],
        ),
        beside(
            "var/log/pods/kube-system_etcd-@_1/etcd/0.log",
            &["var/log/messages", "var/log/pods/default_shop_1/shop/0.log"],
        ),
        beside(
            "@/containers/etcd-@_kube-system_etcd-1a.log",
            &[
                "m1/kubelet.log",
                "m1/containers/etcd-ui_default_ui-1a.log",
                "notes.txt",
            ],
        ),
        vec![file(
            "dump.txt",
            format!("{events:#}\n{}", String::from_iter((1..=3).map(dump))),
        )],
        (1..=3)
            .map(|it| file(&format!("kube-system/etcd-m{it}/logs.txt"), dump(it)))
            .collect(),
        (1..=3)
            .map(|it| {
                file(
                    &format!("m{it}/syslog"),
                    journal(&format!("m{it} etcd"), &stage.log(it))
                        + &journal(&format!("m{it} shop"), noise),
                )
            })
            .collect(),
        vec![file(
            "logs.txt",
            format!(
                "==> Audit <==\n==> coredns [0a] <==\n{noise}* ==> etcd [1b] <==\n{}==> kubelet <==\n{noise}",
                stage.log(1)
            ),
        )],
    ]
}

#[test]
fn the_errors_of_other_programs_change_no_verdict() {
    let judge = |files: &Files| {
        let report = diagnose_directory(files).unwrap();
        (outcome(&report), report.exit_code(), report.members.len())
    };
    for stage in [HEALTHY, ONE_LOST, TWO_LOST] {
        let clean = Vec::from_iter(layouts(&stage, "").iter().map(judge));
        assert!(
            clean[..8].iter().all(|it| it.0.0 == stage.verdict),
            "{clean:?}"
        );
        for seed in 0..12 {
            let noise = noise(&mut fastrand::Rng::with_seed(seed));
            for (files, expected) in layouts(&stage, &noise).iter().zip(&clean) {
                assert_eq!(judge(files), *expected, "{}:\n{noise}", files[0].0);
            }
        }
    }
}

#[test]
fn without_etcd_there_is_no_evidence() {
    for seed in 0..30 {
        let noise = noise(&mut fastrand::Rng::with_seed(seed));
        let files = vec![
            file("worker/dmesg.log", &*noise),
            file("syslog", journal("worker shop", &noise)),
            file("logs.txt", container("a/b", "c", &noise)),
        ];
        let result = diagnose_directory(&files).map(|it| it.text());
        assert!(
            result
                .unwrap_err()
                .message()
                .contains("no other evidence about etcd")
        );
    }
}

#[test]
fn a_general_error_counts_if_it_names_etcd() {
    let line = |path| format!("controller failed: open {path}: read-only file system\n");
    assert!(diagnose_file(line("/srv/cache")).is_err());
    assert!(
        diagnose_directory(&vec![file("dmesg.log", line("/var/lib/etcd"))])
            .unwrap()
            .text()
            .contains("disk-ro")
    );
}

#[test]
fn only_some_single_lines_withhold_sound() {
    let with = |fields: &str| {
        diagnose_file(format!(
            "{}{{\"level\":{fields}}}\n{{\"level\":\"info\",\"msg\":\"saved snapshot\"}}\n",
            HEALTHY.log(1)
        ))
        .unwrap()
        .exit_code()
    };
    assert_eq!(
        with(r#""error","caller":"membership/cluster.go:1","msg":"something new""#),
        3
    );
    assert_eq!(
        with(r#""error","caller":"lease/lessor.go:1","msg":"something new""#),
        0
    );
    assert_eq!(
        with(r#""warn","msg":"found invalid file under data directory","filename":"config""#),
        0
    );
    assert_eq!(
        with(r#""warn","msg":"found invalid file under data directory","filename":"config.bak""#),
        3
    );
}

#[test]
fn a_stopped_container_does_not_hide_its_successor() {
    let line = |time, message| {
        format!(
            "==> etcd [{time}] <==\n{{\"level\":\"info\",\"ts\":\"2030-03-04T{time}:00:00Z\",\"msg\":\"{message}\"}}\n"
        )
    };
    let stop = line("10", "received signal; shutting down");
    assert_eq!(
        diagnose_file(line("11", "saved snapshot") + &stop)
            .unwrap()
            .exit_code(),
        0
    );
    assert_eq!(
        diagnose_file(line("09", "saved snapshot") + &stop)
            .unwrap()
            .exit_code(),
        3
    );
}

#[test]
fn a_log_that_just_ends_is_doubted_after_a_kill() {
    let log = "{\"level\":\"info\",\"ts\":\"2030-03-04T10:00:00Z\",\"msg\":\"saved snapshot\"}\n";
    for (hour, code) in [("09", 0), ("11", 1)] {
        let kill = format!(
            "Mar 04 {hour}:00:00 n1 kernel: Out of memory: Killed process 8 (etcd) total-vm:1kB\n"
        );
        assert_eq!(
            diagnose_file(format!("==> dmesg <==\n{kill}==> etcd [1] <==\n{log}"))
                .unwrap()
                .exit_code(),
            code
        );
        let report =
            diagnose_directory(&vec![file("etcd.log", log), file("syslog", kill)]).unwrap();
        assert_eq!(report.members[0].diagnosis.verdict.exit_code(), code);
    }
    assert_eq!(
        diagnose_file(container("shop/etcd-0", "etcd", log))
            .unwrap()
            .exit_code(),
        1
    );
}

#[test]
fn an_empty_current_log_is_reported() {
    let mut files = HEALTHY.logs("podlogs/kube-system-etcd-@-previous");
    files.push(file("podlogs/kube-system-etcd-m1", ""));
    for report in [
        diagnose_directory(&files),
        diagnose_file(crate::tar(&files)),
    ] {
        assert_eq!(report.unwrap().exit_code(), 1);
    }
}
