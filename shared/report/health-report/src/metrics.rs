// SPDX-License-Identifier: Apache-2.0

//! The Prometheus text format, for node_exporter's textfile collector.

use diagnosis::report::Verdict;
use prometheus::{IntGaugeVec, Opts, Registry, TextEncoder};

use crate::context::{ContextReport, VERDICTS};

/// The gauges of one text file.
pub(crate) struct Gauges {
    registry: Registry,
    prefix: &'static str,
    /// The label that every gauge has, before its own.
    first_label: &'static str,
}

impl Gauges {
    /// Unless `access` is empty, it becomes a label that tells apart clusters which have no context.
    pub fn new(
        prefix: &'static str,
        first_label: &'static str,
        access: &str,
    ) -> prometheus::Result<Self> {
        let labels =
            (!access.is_empty()).then(|| [("access".to_owned(), access.to_owned())].into());
        Ok(Self {
            registry: Registry::new_custom(None, labels)?,
            prefix,
            first_label,
        })
    }

    pub fn add(&self, name: &str, labels: &[&str], help: &str) -> prometheus::Result<IntGaugeVec> {
        let options = Opts::new(name, help).namespace(self.prefix);
        let gauge = IntGaugeVec::new(options, &[&[self.first_label], labels].concat())?;
        self.registry
            .register(Box::new(gauge.clone()))
            .map(|()| gauge)
    }

    pub fn encode(&self) -> prometheus::Result<String> {
        TextEncoder::new().encode_to_string(&self.registry.gather())
    }
}

pub fn encode(reports: &[ContextReport], access: &str) -> String {
    // The library rejects only invalid metric and label names, and those are constants.
    try_encode(reports, access).unwrap_or_default()
}

/// Declares the gauges, sets them for each context, and renders them as text.
fn try_encode(reports: &[ContextReport], access: &str) -> prometheus::Result<String> {
    let gauges = Gauges::new("etcd_health", "context", access)?;
    let gauge = |name, labels, help| gauges.add(name, labels, help);
    let verdicts = gauge(
        "verdict",
        &["verdict"],
        "1 for the verdict of the last check, 0 for the other verdicts.",
    )?;
    let checked = gauge(
        "check_timestamp_seconds",
        &[],
        "Unix time at which the last check ended.",
    )?;
    let tolerated = gauge(
        "failures_tolerated",
        &[],
        "Voting members that can fail before quorum is lost. Negative if it is lost.",
    )?;
    let voters = gauge("voters", &[], "Voting members.")?;
    let healthy = gauge("healthy_voters", &[], "Voting members that are healthy.")?;
    let findings = gauge(
        "findings",
        &["id", "severity"],
        "Findings of the last check.",
    )?;
    let expiry = gauge(
        "certificate_expiry_timestamp_seconds",
        // The library identifies a series by its concatenated label values. The port separates the
        // context from the member, so that `a`, `bc` and `ab`, `c` remain different series.
        &["port", "member"],
        "Unix time of the earliest expiry in the certificate chain that a port presents.",
    )?;
    for report in reports {
        let context = report.context.as_str();
        let set = |gauge: &IntGaugeVec, value: i64| gauge.with_label_values(&[context]).set(value);
        set(&checked, report.checked_at.as_second());
        for (verdict, name) in VERDICTS {
            verdicts
                .with_label_values(&[context, name])
                .set((verdict == report.verdict()).into());
        }
        let Some(assessment) = report.assessment() else {
            continue;
        };
        // Unreachable members may be healthy, so the counts are omitted if the verdict is unknown.
        if assessment.verdict != Verdict::Unknown {
            let quorum = assessment.quorum;
            set(&tolerated, quorum.tolerance);
            set(&voters, quorum.voters as i64);
            set(&healthy, quorum.healthy_voters as i64);
        }
        for finding in &assessment.findings {
            findings
                .with_label_values(&[context, finding.id.as_str(), &finding.severity.to_string()])
                .inc();
        }
        for member in &assessment.observation.members {
            for (port, tls) in [("client", &member.client_tls), ("peer", &member.peer_tls)] {
                let chain = tls.value().into_iter().flat_map(|tls| &tls.chain);
                if let Some(end) = chain.map(|certificate| certificate.not_after).min() {
                    expiry
                        .with_label_values(&[context, port, &member.label])
                        .set(end.as_second());
                }
            }
        }
    }
    gauges.encode()
}
