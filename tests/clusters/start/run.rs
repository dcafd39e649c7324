// SPDX-License-Identifier: Apache-2.0

//! Injects each fault, checks the report and the refusals, and follows the plan.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Run, assert_contains, assert_lacks, items_if_any, require, until, within};
use serde_json::Value;

use crate::start::row::Row;
use crate::start::site::{Cluster, Operator, Site};

const LIMIT: Duration = Duration::from_secs(45);
const KEY: &str = "/written-before";
const DATA_FINDINGS: [&str; 3] = ["data-elsewhere", "data-not-mounted", "data-not-on-volume"];

/// The checks that failed. Unlike `lab::Scenarios`, it has no limit, because the rows are unrelated.
#[derive(Default)]
pub struct Failures(Vec<String>);

impl Failures {
    pub fn end(self) {
        assert!(self.0.is_empty(), "failed: {}", self.0.join(", "));
    }

    pub fn passes(&mut self, name: &str, check: impl FnOnce()) -> bool {
        let start = Instant::now();
        let has_passed = catch_unwind(AssertUnwindSafe(check)).is_ok();
        let word = if has_passed { "passed" } else { "FAILED" };
        println!("=== {word} after {} s: {name}", start.elapsed().as_secs());
        self.0.extend((!has_passed).then(|| name.to_owned()));
        has_passed
    }
}

/// Runs a sample of the rows, and then the cases that must raise no alarm. A row that is not cured costs its lab.
pub fn run(lab: &str, rows: &[Row], start: impl Fn(&str) -> Site) {
    let mut failures = Failures::default();
    let mut healthy: Option<Site> = None;
    let rows = lab::sample(rows, |it| it.name.to_owned());
    for (index, row) in rows.into_iter().enumerate() {
        let site = healthy
            .take()
            .unwrap_or_else(|| start(&format!("{lab}-{index}")));
        // Every operator reads the report, and they take turns at the cure.
        let operator = &site.operators[index % site.operators.len()];
        let mut reports = Failures::default();
        let is_cured = failures.passes(&format!("{} (cure)", row.name), || {
            site.etcdctl(&["put", KEY, row.name]);
            let ids = site.cluster.member_ids();
            site.shell(&format!("halt_member; {}; start_member", row.inject));
            for reader in &site.operators {
                let name = format!("{} (report)", row.name);
                reports.passes(&name, || check_report(&site, reader, row));
            }
            if !site.is_single() {
                let name = format!("{} (refusals)", row.name);
                reports.passes(&name, || check_refusals(operator, row));
            }
            cure(&site, operator, row);
            assert_contains(&site.etcdctl(&["get", KEY]), row.name);
            assert_eq!(site.cluster.member_ids(), ids);
            site.shell(row.clean);
        });
        failures.0.extend(reports.0);
        healthy = is_cured.then_some(site);
    }
    let site = healthy.unwrap_or_else(|| start(lab));
    failures.passes("backup-copy", || backup_copy(&site));
    if site.is_single() {
        failures.passes("deliberate-restore", || deliberate_restore(&site));
    }
    failures.end();
}

fn finding<'a>(report: &'a Value, id: &str) -> Option<&'a Value> {
    items_if_any(&report["findings"]).find(|it| it["id"] == id)
}

fn steps(report: &Value) -> std::slice::Iter<'_, Value> {
    items_if_any(&report["plan"]["steps"])
}

fn is_for(step: &Value, row: &Row) -> bool {
    items_if_any(&step["findings"]).any(|it| *it == row.finding)
}

/// The commands of a step, which are those of choice A if it has choices.
fn commands(step: &Value) -> impl Iterator<Item = &str> {
    items_if_any(&step["commands"]).filter_map(Value::as_str)
}

/// All strings in a value, without JSON's escapes.
fn text(value: &Value) -> String {
    match value {
        Value::String(string) => format!("{string}\n"),
        Value::Array(items) => items.iter().map(text).collect(),
        Value::Object(fields) => fields.values().map(text).collect(),
        _ => String::new(),
    }
}

fn check_report(site: &Site, operator: &Operator, row: &Row) {
    let report = until(row.finding, LIMIT, || {
        let report = operator.report()?;
        require(
            finding(&report, row.finding).is_some(),
            text(&report["summary"]),
        )?;
        Ok(report)
    });
    operator.print_report();
    let report = report.unwrap();

    let mut own = text(finding(&report, row.finding).unwrap());
    own.extend(steps(&report).filter(|it| is_for(it, row)).map(text));
    for name in row.names {
        assert_contains(&own, name);
    }
    if let Some((file, value)) = row.place {
        let content = std::fs::read_to_string(site.faulty().host_path(file)).unwrap();
        let line = content.lines().position(|it| it.contains(value)).unwrap() + 1;
        assert_contains(&own, value);
        // The plan stops such a member first, which moves its manifest.
        let file = if row.finding == "data-elsewhere" && file == model::ACTIVE_MANIFEST {
            model::STOPPED_MANIFEST
        } else {
            file
        };
        assert_contains(&own, &format!("line {line} of {file:?}"));
    }

    let mut claims = text(&report["summary"]);
    let findings = items_if_any(&report["findings"]);
    for each in findings.clone() {
        claims.extend([text(&each["title"]), text(&each["cause"])]);
    }
    for advice in findings.map(|it| &it["remedy"]).chain(steps(&report)) {
        let choices = items_if_any(&advice["choices"]).chain([advice]);
        claims.extend(choices.map(|it| text(&it["commands"])));
    }
    for wrong in ["crash loop", "wiped", "lost its data", "--destroyed"] {
        assert_lacks(&claims, wrong);
    }
}

fn check_refusals(operator: &Operator, row: &Row) {
    // A user may want a new member in the new directory.
    if row.finding != "data-elsewhere" {
        let output = operator.replace("node n2 --yes --wait 45s");
        // Without its engine, a container cannot even be inspected.
        let code = if output.stderr.contains("Docker is not responding") {
            1
        } else {
            3
        };
        output.assert_exit(code, &[]);
    }
    operator
        .replace("repair --yes --wait 45s")
        .assert_exit(3, &[]);
}

fn cure(site: &Site, operator: &Operator, row: &Row) {
    // The refused repair may have stopped the member, which changes the plan.
    let mut report = operator.report().unwrap();
    let is_plugin = |line: &str| line.contains("kubectl etcd-") || line.contains("kubectl-etcd_");
    let is_stop = |line: &&str| line.contains(" stop ") || line.contains("pkill");
    if DATA_FINDINGS.contains(&row.finding) {
        for line in steps(&report).flat_map(commands).filter(is_stop) {
            let confirm = if is_plugin(line) { " --yes" } else { "" };
            operator.run(&format!("{line}{confirm}")).good();
        }
        report = operator.report().unwrap();
    }
    site.shell(row.undo);
    let own = steps(&report)
        .filter(|it| is_for(it, row))
        .flat_map(commands);
    for line in own.filter(|it| !is_plugin(it) && !is_stop(it)) {
        match (&site.cluster, line.split_once(" mount ")) {
            // These nodes lack the capability.
            (Cluster::Services(_), Some((_, path))) => drop(site.shell(&format!("mount {path}"))),
            _ => drop(operator.run(line).good()),
        }
    }
    site.shell("skip_back_off");
    within("a healthy cluster", LIMIT, || {
        operator.replace("repair --yes --wait 45s");
        require_healthy(site, &operator.report()?, &[row.finding])
    });
}

/// Other warnings are allowed, because the earlier rows caused restarts and elections.
fn require_healthy(site: &Site, report: &Value, absent: &[&str]) -> Result<(), String> {
    let is_healthy = report["quorum"]["healthy_voters"] == site.cluster.nodes().len()
        && matches!(report["verdict"].as_str(), Some("healthy" | "warning"));
    let mut absent = absent.iter().chain(&DATA_FINDINGS);
    let is_quiet = absent.all(|id| finding(report, id).is_none());
    require(is_healthy && is_quiet, text(&report["findings"]))
}

fn assert_no_alarm(site: &Site) {
    site.etcdctl(&["get", KEY]);
    for operator in &site.operators {
        operator.print_report();
        require_healthy(site, &operator.report().unwrap(), &[]).unwrap();
    }
}

fn backup_copy(site: &Site) {
    site.etcdctl(&["put", KEY, "copied"]);
    site.shell("cp -a /var/lib/etcd /var/lib/etcd-backup");
    assert_no_alarm(site);
}

/// The old directory stays, and has a later revision than the snapshot.
fn deliberate_restore(site: &Site) {
    let node = site.faulty();
    let (snapshot, url) = (node.lab.join("snapshot.db"), node.peer_url());
    site.etcdctl(&["put", KEY, "saved"]);
    site.etcdctl(&["snapshot", "save", snapshot.to_str().unwrap()]);
    site.etcdctl(&["put", KEY, "later"]);
    let binaries = EtcdBinaries::of(&EtcdRelease::given_or(EtcdRelease::Sid)).unwrap();
    Run::new(binaries.etcdutl.unwrap())
        .args(["snapshot", "restore", "--name=n1", "--data-dir"])
        .args([node.host_path("/var/lib/etcd-new"), snapshot])
        .arg(format!("--initial-cluster=n1={url}"))
        .arg(format!("--initial-advertise-peer-urls={url}"))
        .succeed();
    site.shell("halt_member; use_new_directory; start_member");
    assert_contains(&site.etcdctl(&["get", KEY]), "saved");
    // Only the user knows that the lost writes were meant to go.
    for operator in &site.operators {
        let report = operator.report().unwrap();
        if let Some(found) = finding(&report, "cluster-started-anew") {
            let forget = commands(&found["remedy"]["choices"][1]).next().unwrap();
            operator.run(forget).good();
        }
    }
    assert_no_alarm(site);
}
