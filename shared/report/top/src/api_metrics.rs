// SPDX-License-Identifier: Apache-2.0

//! Builds a report from an API server's `/metrics`, for clusters that give no access to etcd.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::report::{KeyGroupUsage, Object, Rates, Report, Resource, Source};
use crate::tally::LISTED_OBJECTS;

/// The figures in one `/metrics` response. The maps are keyed by resource.
#[derive(Default)]
struct Scrape {
    process_start_time: Option<f64>,
    file_bytes: Option<u64>,
    objects: BTreeMap<String, u64>,
    bytes: BTreeMap<String, u64>,
    writes: BTreeMap<String, f64>,
}

impl Scrape {
    /// Parses Prometheus text. Some figures have several names, depending on the Kubernetes release.
    fn parse(page: &str) -> Self {
        let mut scrape = Self::default();
        for (series, value) in page.lines().filter_map(|line| line.rsplit_once(' ')) {
            // The API server reports -1 if it could not count. Implausibly large values are skipped too.
            let Ok(value @ 0.0..1e15) = value.parse::<f64>() else {
                continue;
            };
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            let label = |name: &str| {
                let mut pairs = labels.split(',').filter_map(|it| it.split_once('='));
                let (_, quoted) = pairs.find(|(key, _)| *key == name)?;
                let value = quoted.trim_matches(['"', '}']);
                (!value.is_empty()).then_some(value)
            };
            let resource = || {
                let parts = [label("resource").or_else(|| label("type")), label("group")];
                Vec::from_iter(parts.into_iter().flatten()).join(".")
            };
            match name {
                "process_start_time_seconds" => scrape.process_start_time = Some(value),
                "apiserver_storage_size_bytes"
                | "apiserver_storage_db_total_size_in_bytes"
                | "etcd_db_total_size_in_bytes" => {
                    scrape.file_bytes = scrape.file_bytes.max(Some(value as u64));
                }
                "apiserver_storage_objects" | "apiserver_resource_objects" => {
                    scrape.objects.insert(resource(), value as u64);
                }
                "apiserver_resource_size_estimate_bytes" => {
                    scrape.bytes.insert(resource(), value as u64);
                }
                "etcd_requests_total"
                    if matches!(label("operation"), Some("create" | "update" | "delete")) =>
                {
                    *scrape.writes.entry(resource()).or_default() += value;
                }
                _ => {}
            }
        }
        scrape
    }
}

/// Compares two `/metrics` responses that were read `seconds` apart. `None` if they count no objects.
pub fn from_api_metrics(server: &str, before: &str, now: &str, seconds: f64) -> Option<Report> {
    let (before, now) = (Scrape::parse(before), Scrape::parse(now));
    // Counters compare only within one process, and a load balancer can switch servers.
    let has_rates = now.process_start_time.is_some()
        && now.process_start_time == before.process_start_time
        && !now.writes.is_empty();
    let mut report = Report {
        source: Source::ApiServer,
        source_name: server.to_owned(),
        file_bytes: now.file_bytes,
        current_bytes: now.bytes.values().copied().reduce(u64::saturating_add),
        sample_seconds: has_rates.then_some(seconds),
        ..Report::default()
    };
    for (name, objects) in now.objects.iter().filter(|(_, count)| **count > 0) {
        let current_bytes = now.bytes.get(name).copied();
        let total = KeyGroupUsage {
            name: name.clone(),
            objects: *objects,
            current_bytes,
            ..KeyGroupUsage::default()
        };
        report.resources.push(Resource {
            total,
            is_kubernetes: true,
            ..Resource::default()
        });
    }
    report
        .resources
        .sort_by_key(|it| Reverse((it.total.total_bytes(), it.total.objects)));
    let mut writes = BTreeSet::new();
    for (name, total) in &now.writes {
        let count = (total - before.writes.get(name).unwrap_or(&0.0)) as u64;
        if has_rates && count > 0 {
            writes.insert((count, name));
        }
    }
    for (count, name) in writes.into_iter().rev().take(LISTED_OBJECTS) {
        report.most_written.push(Object {
            resource: Some(name.clone()),
            name: "*".to_owned(),
            rates: Some(Rates {
                writes_per_second: count as f64 / seconds,
                ..Rates::default()
            }),
            ..Object::default()
        });
    }
    let size_note = match report.current_bytes {
        Some(_) => "Sizes are estimates.",
        None => "Sizes need Kubernetes 1.34.",
    };
    let rates = match has_rates {
        true => "Rates cover one API server.",
        false => "Rates need two samples of the same API server's counters.",
    };
    report.notes.push(format!("The metrics can be minutes old, and show no namespaces, objects, writers, history, free pages or quota. {size_note} {rates}"));
    report.conclude(/* most_history */ &[], /* with_kubectl */ true);
    (!report.resources.is_empty()).then_some(report)
}
