// SPDX-License-Identifier: Apache-2.0

//! `--all-contexts` compared with a shell loop over single checks.
//!
//! The responsive contexts share one real three-member etcd cluster and a stand-in API server. In
//! every tenth context, the API server and etcd accept connections and never respond.

use lab::loopback::{EtcdProcesses, SilentPort, Workstation};
use lab::setup::EtcdRelease;
use serde_json::{Deserializer, Value, json};

use super::harness::{ANY_CODE, Cost, HEALTH, Harness, Measure as _, Memory, Outcome, ensure};

/// With `exec`, the process whose memory is sampled is the plugin.
const AT_ONCE: &str = r#"exec "$0" --all-contexts -o json"#;
const LOOP: &str = r#"for n in $(seq "$1"); do "$0" --context "c$n" -o json; done"#;

pub fn run(bench: &mut Harness) -> Outcome {
    bench.note("this takes several minutes");
    let cluster = EtcdProcesses::start(&EtcdRelease::Sid, 3)?;
    let check = |script, contexts| check(bench, &cluster, script, contexts);
    let [few] = bench.medians(1, ["20 contexts"], || Ok([check(AT_ONCE, 20)?]))?;
    bench.figure("peak memory, MB", few.megabytes);
    let [many] = bench.medians(1, ["200 contexts"], || Ok([check(AT_ONCE, 200)?]))?;
    bench.target("peak memory, MB", many.megabytes, 200.0);

    let [peer] = bench.medians(1, ["shell loop over 200"], || Ok([check(LOOP, 200)?]))?;
    bench.ratio(&many, &peer, 0.1);
    Ok(())
}

fn check(bench: &Harness, cluster: &EtcdProcesses, script: &str, contexts: usize) -> Outcome<Cost> {
    let mut workstation = Workstation::new()?;
    let mut silent_ports = Vec::new();
    for number in 1..=contexts {
        let (name, mut settings) = (format!("c{number}"), cluster.settings());
        if number % 10 == 0 {
            let port = SilentPort::open()?;
            settings["endpoints"] = json!(port.url);
            workstation.add_context(&name, &port.url, &json!({}))?;
            workstation.store_settings(&name, &settings)?;
            silent_ports.push(port);
        } else {
            workstation.add_cluster(&name, &settings)?;
        }
    }
    let cost = workstation
        .command("sh")
        .args(["-c", script])
        .arg(bench.programs.join(HEALTH))
        .arg(contexts.to_string())
        .watched(Memory::Resident, ANY_CODE)?;

    // A run that is fast because its checks failed does not count.
    let reports = Deserializer::from_str(&cost.stdout)
        .into_iter()
        .map_while(Result::ok);
    let healthy: usize = reports.map(|report| count_healthy(&report)).sum();
    let expected = contexts - silent_ports.len();
    ensure!(
        healthy == expected,
        "{healthy} contexts were healthy instead of {expected}; use an idle machine"
    );
    Ok(cost)
}

fn count_healthy(document: &Value) -> usize {
    match document["contexts"].as_array() {
        Some(entries) => entries.iter().map(|it| count_healthy(&it["report"])).sum(),
        None => (document["quorum"]["healthy_voters"] == 3).into(),
    }
}
