// SPDX-License-Identifier: Apache-2.0

//! A cause that another program reports gives the same result in every wrapper and position, and no alarm alone.

use serde_json::json;

use super::*;

/// The cause, the program that writes it, and its message.
const CAUSES: &[(&str, &str, &str)] = &[
    (
        "disk-failing",
        "kernel",
        "blk_update_request: I/O error, dev sdb, sector 2048 op 0x1:(WRITE)",
    ),
    (
        "disk-failing",
        "kernel",
        "EXT4-fs error (device dm-3): ext4_journal_check_start:83: comm runc: Detected aborted journal",
    ),
    (
        "disk-ro",
        "rsyslogd",
        "file '/var/log/syslog' write error: Read-only file system",
    ),
    (
        "disk-full",
        "containerd",
        "write /var/lib/containerd/meta.db: no space left on device",
    ),
    (
        "fs-unsupported",
        "backup",
        "flock /srv/share/lock: no locks available",
    ),
    (
        "node-memory",
        "kernel",
        "Out of memory: Killed process 4021 (java) total-vm:9120400kB",
    ),
    (
        "security-policy",
        "audit",
        "AVC avc:  denied  { write } for pid=811 comm=\"runc\" scontext=system_u:system_r:container_t:s0 permissive=0",
    ),
    (
        "security-policy",
        "kernel",
        "audit: type=1400 apparmor=\"DENIED\" operation=\"open\" profile=\"cri-containerd\"",
    ),
    (
        "tls-expired",
        "installer",
        "Get \"https://cp1:6443/version\": x509: certificate has expired or is not yet valid",
    ),
    (
        "net-dns",
        "installer",
        "dial tcp: lookup cp2.example.test: no such host",
    ),
    (
        "net-dropped",
        "kernel",
        "nf_conntrack: nf_conntrack: table full, dropping packet",
    ),
    (
        "pod-image",
        "installer",
        "Failed to pull image \"registry.example.test/etcd:3.5.9-0\": not found",
    ),
];

/// `zap(0, …)` has this time.
const TIME: &str = "2027-01-15T08:00:00.000000Z";

const WRAPPERS: &[fn(&str, &str) -> String] = &[
    |_, text| text.to_owned(),
    |_, text| format!("[ 8123.000412] {text}"),
    |program, text| format!("Jan 15 08:00:00 cp1 {program}[77]: {text}"),
    |program, text| format!("2027-01-15T08:00:00+0000 cp1 {program}[77]: {text}"),
    |_, text| format!("{TIME} stderr F {text}"),
    |_, text| format!("{TIME} {text}"),
    |_, text| json!({"log": format!("{text}\n"), "stream": "stderr", "time": TIME}).to_string(),
    |program, text| {
        json!({"MESSAGE": text, "SYSLOG_IDENTIFIER": program, "_HOSTNAME": "cp1"}).to_string()
    },
    |_, text| format!("E0115 08:00:00.000000       7 manager.go:91] {text}"),
    |_, text| format!("time=\"{TIME}\" level=warning msg={}", json!(text)),
    |_, text| format!("192.0.2.7: kern: warning: [{TIME}]: {text}"),
    |_, text| format!("> {text}"),
];

fn failure(second: i64) -> String {
    let error = r#","error":"rpc error: code = DeadlineExceeded desc = context deadline exceeded""#;
    zap(second, "warn", "retrying of unary invoker failed", error)
}

fn each_line_of_a_cause(mut check: impl FnMut(&str, String)) {
    for (id, program, text) in CAUSES {
        for wrap in WRAPPERS {
            check(id, wrap(program, text) + "\n");
        }
    }
}

#[test]
fn the_result_is_the_same_in_every_wrapper_and_position() {
    let (first, second) = (failure(1), failure(2));
    let alone = diagnose(format!("{first}{second}"));
    let mut wrong = Vec::new();
    each_line_of_a_cause(|id, line| {
        for log in [
            format!("{line}{first}{second}"),
            format!("{first}{line}{second}"),
            format!("{first}{second}{line}"),
        ] {
            let members = read(&log).unwrap();
            let is_right = |log: &MemberLog| {
                cause(&log.diagnosis) == id && log.diagnosis.verdict == alone.verdict
            };
            wrong.extend(
                (members.len() != 1 || !is_right(&members[0]))
                    .then(|| format!("{id} {:?}: {line}", causes(&members))),
            );
        }
    });
    wrong.dedup();
    assert!(wrong.is_empty(), "{}", wrong.concat());
}

#[test]
fn a_working_member_gets_no_finding() {
    let healthy = start(0, "cp1", "3.5.30") + &ready(1);
    each_line_of_a_cause(|_, line| {
        let members = read(format!("{healthy}{line}")).unwrap();
        for log in &members {
            assert_eq!(
                (cause(&log.diagnosis), log.diagnosis.noted.len()),
                ("", 0),
                "{line}"
            );
        }
    });
}

#[test]
fn another_node_or_hour_explains_nothing() {
    let on = |host: &str, clock: &str| {
        format!(
            "Jan 15 {clock} {host} kernel: {}\nJan 15 09:00:01 cp1 etcd[7]: {}",
            CAUSES[0].2,
            failure(1)
        )
    };
    assert_eq!(cause(&diagnose(on("cp1", "08:58:00"))), "disk-failing");
    assert_eq!(cause(&diagnose(on("cp2", "08:58:00"))), "no-answer");
    assert_eq!(cause(&diagnose(on("cp1", "06:00:00"))), "no-answer");
}

#[test]
fn damage_stays_the_cause_and_waits_for_the_disk() {
    let diagnosis = diagnose(format!("{}\n{}", CAUSES[0].2, crash(1)));
    assert_eq!(
        (
            diagnosis.others[0].id.as_str(),
            diagnosis.others[0].is_likely
        ),
        ("disk-failing", true)
    );
    assert!(diagnosis.cause.unwrap().remedy.starts_with("First correct"));
}

#[test]
fn an_error_of_the_system_is_not_damage_of_the_database() {
    for (error, id) in [
        ("errno 524", "fs-unsupported"),
        ("no such device", "db-open-os"),
        ("host is down", "db-open-os"),
        ("disk quota exceeded", "db-open-os"),
        (
            "open /data/member/snap/db: too many open files",
            "db-open-os",
        ),
        (
            "open /data/member/snap/db: read-only file system",
            "disk-ro",
        ),
        ("open /data/member/snap/db: permission denied", "perm"),
        ("cannot allocate memory", "oom"),
        ("invalid database", "db-open"),
    ] {
        let log = zap(
            0,
            "panic",
            "failed to open database",
            &format!(r#","error":"{error}""#),
        ) + "panic: failed to open database\n";
        assert_eq!(cause(&diagnose(log)), id);
    }
}

#[test]
fn a_client_is_understood_behind_any_prefix_and_over_several_lines() {
    let record = "W0115 08:00:00.000000 1 logging.go:59] [core] grpc: addrConn.createTransport failed to connect to {\n  \"Addr\": \
                  \"cp1:2379\",\n  \"Type\": 0\n}. Err: connection error: desc = \"x509: certificate signed by unknown authority\"";
    let gateway = "ERROR: Failed to get list of machines from http://db1:2379/v3: <Unknown error: '404 page not found', code: 2>";
    for prefix in [
        "",
        "Jan 15 08:00:00 cp1 client[9]: ",
        &format!("{TIME} stderr F "),
    ] {
        for (text, id) in [(record, "tls-unknown-ca"), (gateway, "client-no-gateway")] {
            assert_eq!(
                cause(&diagnose(each_line(text, |line| format!("{prefix}{line}")))),
                id,
                "{prefix}"
            );
        }
    }
}

#[test]
fn a_text_that_tells_of_a_failure_is_quoted_and_not_refused() {
    let diagnosis = diagnose(
        "Installing the control plane\nStep 4 had an error in etcd\nThe etcd service is unhealthy after 3 tries\n",
    );
    assert_eq!(diagnosis.verdict, Verdict::Unknown);
    let notes = String::from_iter(diagnosis.notes.iter().map(|it| it.text.as_str()));
    assert!(
        notes.contains("unhealthy after 3 tries") && notes.contains("crictl logs"),
        "{notes}"
    );
    assert!(read("etcd is a key-value store\nThe build failed\n").is_err());
}

#[test]
fn the_panic_of_a_client_is_not_an_exit_of_etcd() {
    let diagnosis = diagnose("panic: etcdserver: mvcc: database space exceeded\n");
    assert_eq!((cause(&diagnosis), &diagnosis.exit), ("nospace", &None));
}

#[test]
fn checks_that_fail_and_succeed_in_turn_show_slowness() {
    let [failed, passed] = ["failed: context deadline exceeded", "successful"]
        .map(|it| format!("[talos] service[etcd](Running): Health check {it}\n"));
    let cause_of = |log: String| diagnose(log).cause.unwrap().cause;
    assert!(cause_of(format!("{failed}{passed}").repeat(2) + &failed).contains("slow at times"));
    assert!(!cause_of(format!("{passed}{failed}")).contains("slow at times"));
}

#[test]
fn an_exit_is_not_blamed_on_another_time_volume_or_connection() {
    let exit = "Jan 15 08:00:00 cp1 systemd[1]: etcd.service: Main process exited, code=exited, status=1/FAILURE\n";
    let is_blamed = |log: String| diagnose(log).current_findings().any(|it| it.is_likely);
    let disk = |time| format!("{time} cp1 kernel: {}\n", CAUSES[0].2);
    assert!(is_blamed(disk("Jan 15 07:58:00") + exit));
    assert!(!is_blamed(disk("Jan 13 07:58:00") + exit));
    assert!(!is_blamed(exit.to_owned() + &disk("Jan 15 12:00:00")));
    for line in [
        "cp: cannot create /mnt/backup/etcd.db: Read-only file system",
        "dial tcp: lookup loki on 192.0.2.2:53: no such host",
        "Get https://registry.example.test/v2/: x509: certificate has expired or is not yet valid",
    ] {
        assert!(
            !is_blamed(format!("Jan 15 08:00:00 cp1 agent[7]: {line}\n{exit}")),
            "{line}"
        );
    }
}

#[test]
fn the_kill_of_another_process_is_not_that_of_the_member() {
    let healthy = each_line(&(start(0, "cp1", "3.5.30") + &ready(1)), |line| {
        format!("Jan 15 08:00:01 cp1 etcd[500]: {line}")
    });
    let after_kill = |pid| {
        diagnose(format!(
            "{healthy}Jan 15 08:00:09 cp1 kernel: Memory cgroup out of memory: Killed process {pid} (etcd)\n"
        ))
    };
    assert_eq!(after_kill(500).verdict, Verdict::Damaged);
    assert_eq!(after_kill(9999).verdict, Verdict::Unknown);
    assert!(
        diagnose(format!("{}\n{}", CAUSES[5].2, crash(1)))
            .current_findings()
            .all(|it| !it.is_likely)
    );
}

#[test]
fn a_kill_is_the_members_if_the_log_of_its_wrapper_ends_with_it() {
    let healthy = each_line(&(start(0, "cp1", "3.5.30") + &ready(1)), |line| {
        format!("Jan 15 08:00:01 cp1 etcd[500]: {line}")
    });
    let kill = |second| {
        format!(
            "{healthy}Jan 15 08:00:0{second} cp1 kernel: Memory cgroup out of memory: Kill process 536 (etcd) score 990 or sacrifice child\n"
        )
    };
    let written = |second: i64| format!("Jan 15 08:00:0{second} cp1 etcd[500]: {}", ready(second));
    let exit = "Jan 15 08:00:09 cp1 systemd[1]: etcd.service: Main process exited, code=exited, status=137/n/a\n";
    for log in [kill(1), kill(1) + &written(1), kill(8) + exit] {
        assert_eq!(cause(&diagnose(&log)), "oom", "{log}");
    }
    for log in [kill(8), kill(1) + &written(3)] {
        assert_eq!(cause(&diagnose(&log)), "", "{log}");
    }
}
