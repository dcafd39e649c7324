// SPDX-License-Identifier: Apache-2.0

//! The result of `preflight`, for a terminal and for Prometheus.

use base::human::{human_age, pluralize};
use base::wrap::TextWidth;
use cli::invocation::with_invoked_names;
use diagnosis::backup::{BackupReport, Condition, Storage};
use diagnosis::preflight::{Forecast, Outcome, Unchecked};
use diagnosis::report::Verdict;
use diagnosis::rules::grouped;
use planner::Remedy;
use recovery::fit;

use crate::backup_metrics::{self, LastBackup};
use crate::metrics::Gauges;
use crate::table::table;
use crate::text::{headed_line, verdict_style, write_dim, write_labelled, write_remedy_commands};
use crate::{ReportOptions, render_upgrade};

fn answer(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Healthy => "safe",
        Verdict::Unknown => "unknown",
        Verdict::Warning => "risky",
        Verdict::Degraded | Verdict::QuorumLost => "not safe",
    }
}

/// `next` is the command that would check more, if there is one.
pub fn render_preflight(forecast: &Forecast, next: Option<&str>, options: ReportOptions) -> String {
    let width = TextWidth::new(options.columns.filter(|_| !options.plain));
    let mut out = headed_line(
        &answer(forecast.verdict).to_uppercase(),
        forecast.verdict,
        &forecast.summary,
        width,
    );
    let members = || {
        forecast
            .nodes
            .iter()
            .flat_map(|node| node.members.iter().map(move |member| (node, member)))
    };
    let rows = Vec::from_iter(members().map(|(node, member)| {
        let answer = verdict_style(node.verdict).paint(answer(node.verdict));
        vec![
            member.name.clone(),
            node.name.clone(),
            member.outcome.to_string(),
            answer,
        ]
    }));
    match options.plain {
        true => out.extend(rows.iter().map(|row| {
            format!(
                "Member {} on {}: {}. A reboot now is {}.\n",
                row[0], row[1], row[2], row[3]
            )
        })),
        false if rows.is_empty() => {}
        false => {
            out += &format!(
                "\n{}",
                table(
                    Some(&["MEMBER", "NODE", "AFTER A REBOOT", "REBOOT NOW"]),
                    &rows
                )
            )
        }
    }

    let mut unchecked: Vec<(&Unchecked, Vec<&str>)> = Vec::new();
    for (part, name) in
        members().flat_map(|(_, member)| member.unchecked.iter().map(|it| (it, &member.name)))
    {
        match unchecked.iter_mut().find(|(known, _)| *known == part) {
            Some((_, names)) => names.push(name),
            None => unchecked.push((part, vec![name])),
        }
    }
    out.extend((!unchecked.is_empty()).then_some('\n'));
    for (part, names) in unchecked {
        write_dim(
            &mut out,
            &format!("Not checked on {}: {part}.", names.join(", ")),
            width,
        );
    }

    let mut write_problem = |heading: String, cause: &str, remedy: Remedy| {
        out += &format!("\n{}\n", width.wrap(&heading, 3).join("\n   "));
        let remedy = remedy.flattened();
        write_labelled(&mut out, "cause", cause, width);
        write_labelled(&mut out, "fix", &with_invoked_names(&remedy.text), width);
        write_remedy_commands(&mut out, &remedy, width);
    };
    for group in grouped(members().flat_map(|(_, member)| &member.causes)) {
        let (finding, mut names) = (group.merged(), group.members());
        names.dedup();
        write_problem(
            format!("{}: {} [{}]", names.join(", "), finding.title, finding.id),
            &finding.cause,
            finding.remedy,
        );
    }
    let refused = Vec::from_iter(
        forecast
            .nodes
            .iter()
            .filter_map(|node| Some((node.name.as_str(), node.refusal.as_ref()?))),
    );
    for same in refused.chunk_by(|a, b| a.1 == b.1) {
        let names = Vec::from_iter(same.iter().map(|(name, _)| *name)).join(" or ");
        write_problem(
            format!("The cluster cannot do without {names} now"),
            &same[0].1.sentence,
            same[0].1.to_remedy(),
        );
    }
    for line in forecast.backup.iter().flat_map(|it| {
        backup_lines(it)
            .into_iter()
            .chain(it.not_searched.clone())
            .chain(log_line(it))
    }) {
        out += &format!("\n{}", width.wrap(&line, 3).join("\n   "));
    }
    out.extend(forecast.backup.is_some().then_some('\n'));
    if let Some(command) = next {
        out += &format!(
            "\nTo check the nodes:\n   $ {}\n",
            with_invoked_names(command)
        );
    }
    out.extend(
        forecast
            .upgrade
            .iter()
            .map(|it| format!("\n{}", with_invoked_names(&render_upgrade(it)))),
    );
    out
}

fn log_line(report: &BackupReport) -> Option<String> {
    let log = report.log.as_ref()?;
    let effect = match log.reaches_backup {
        Some(true) => "It reaches the newest backup, so no write is missing between the two.",
        Some(false) => {
            "It does not reach the newest backup, or the cluster was restored since. A value that was written between the two may be lost, so take a backup now."
        }
        None if report.newest.is_some() => {
            "It is unknown whether it reaches a backup of this cluster."
        }
        None => "Without a backup, an object that was last written before then may be lost.",
    };
    Some(format!(
        "For `undelete`, the log of {} reaches back {}. {effect}",
        log.member,
        human_age(log.since)
    ))
}

fn backup_lines(report: &BackupReport) -> Vec<String> {
    let Some(backup) = &report.newest else {
        let places = match report.searched_nodes as u64 {
            0 => "this machine, and no node was searched".to_owned(),
            count => format!("this machine or {}", pluralize(count, "node")),
        };
        return vec![match &report.path {
            Some(path) => format!(
                "No backup was found in {path:?} on {places}. Check the path, and the job that takes the backups."
            ),
            None => format!(
                "No backup was found in the usual places on {places}. To name yours, add `--backups PATH`. To take one, run `kubectl etcd-replace snapshot`. To schedule them, see docs/guides/backups.md."
            ),
        }];
    };
    let condition = match (&backup.condition, backup.fit_outcome()) {
        (Condition::Damaged, _) => "damaged. Take a new one",
        (Condition::WithoutChecksum, _) => {
            "without a checksum, so it may be truncated. Take a new one"
        }
        (Condition::NotChecked(reason), _) => &format!("not checked: {reason}"),
        (Condition::Sound, fit::Outcome::Matches) => "sound, and fits this cluster",
        (Condition::Sound, fit::Outcome::NotChecked) => {
            "sound, but it is unknown whether it fits this cluster"
        }
        (Condition::Sound, _) => "sound, but does not fit this cluster",
    };
    let storage = match backup.storage {
        Storage::EtcdDisk => " It is on etcd's own disk, so keep a copy elsewhere.",
        Storage::OtherFileSystem => " It is on another file system than etcd's data.",
        Storage::Unknown => "",
    };
    let age = human_age(backup.taken_at());
    let mut lines = vec![format!(
        "Newest backup file: {}: {age} old, {condition}.{storage}",
        backup.location
    )];
    if backup.is_old(jiff::Timestamp::now()) {
        lines.push("- Warning: it is more than a day old. Take one with `kubectl etcd-replace snapshot`, and check the job that takes them (docs/guides/backups.md).".to_owned());
    }
    if backup.has_these_members == Some(false) {
        lines.push("- It lists none of this cluster's members.".to_owned());
    }
    for check in backup
        .fit
        .iter()
        .filter(|it| it.outcome != fit::Outcome::Matches)
    {
        // A remedy prepares a restore, and could break the cluster that runs now.
        lines.push(format!("- {}: {}.", check.aspect.label(), check.text()));
    }
    lines
}

/// Without a forecast, only the verdict is reported, so that monitoring learns that it is unknown.
pub fn preflight_metrics(context: &str, access: &str, forecast: Option<&Forecast>) -> String {
    // The library rejects only invalid metric and label names, and those are constants.
    try_encode(context, access, forecast).unwrap_or_default()
}

fn add_backup(gauges: &Gauges, context: &str, report: &BackupReport) -> prometheus::Result<()> {
    if let Some(reaches) = report.log.as_ref().and_then(|it| it.reaches_backup) {
        let help = "1 if a member's log has every write since the newest backup, 0 if not.";
        let gauge = gauges.add("log_reaches_backup", &[], help)?;
        gauge.with_label_values(&[context]).set(reaches.into());
    }
    let verified = report.newest.as_ref().filter(|it| {
        it.condition == Condition::Sound && it.fit_outcome() <= fit::Outcome::NotChecked
    });
    let last = verified.map(|it| LastBackup {
        time: it.taken_at(),
        bytes: it.bytes,
        revision: it.revision,
    });
    backup_metrics::add(gauges, context, last)
}

fn try_encode(
    context: &str,
    access: &str,
    forecast: Option<&Forecast>,
) -> prometheus::Result<String> {
    let gauges = Gauges::new("etcd_preflight", "context", access)?;
    let gauge = |name, labels, help| gauges.add(name, labels, help);
    if let Some(report) = forecast.and_then(|it| it.backup.as_ref()) {
        add_backup(&gauges, context, report)?;
    }
    let checked = gauge(
        "check_timestamp_seconds",
        &[],
        "Unix time at which the last preflight ended.",
    )?;
    let passed = gauge(
        "passed",
        &[],
        "1 if every checked node may be rebooted, 0 if not or if that is unknown.",
    )?;
    let nodes = gauge(
        "reboot_safe",
        &["node"],
        "1 if the node may be rebooted now, 0 if not or if that is unknown.",
    )?;
    let outcomes = gauge(
        "member",
        &["outcome", "member"],
        "1 for what the member would do after a reboot, 0 for the other outcomes.",
    )?;
    let causes = gauge("causes", &["id"], "Faults that a next start would meet.")?;
    checked
        .with_label_values(&[context])
        .set(jiff::Timestamp::now().as_second());
    passed.with_label_values(&[context]).set(
        forecast
            .is_some_and(|it| it.verdict == Verdict::Healthy)
            .into(),
    );
    for node in forecast.iter().flat_map(|it| &it.nodes) {
        nodes
            .with_label_values(&[context, &node.name])
            .set((node.verdict == Verdict::Healthy).into());
        for member in &node.members {
            for outcome in [
                Outcome::WouldStart,
                Outcome::Unknown,
                Outcome::MightNotStart,
                Outcome::WouldNotStart,
            ] {
                let name = outcome.to_string().replace(' ', "-");
                outcomes
                    .with_label_values(&[context, &name, &member.name])
                    .set((outcome == member.outcome).into());
            }
            for cause in &member.causes {
                causes
                    .with_label_values(&[context, cause.id.as_str()])
                    .inc();
            }
        }
    }
    gauges.encode()
}
