// SPDX-License-Identifier: Apache-2.0

//! Renders the report of `top` as one screen of text.

use std::cmp::Reverse;

use base::human::pluralize;
use base::terminal::printable;
use base::wrap::TextWidth;
use cli::output::Style;

use crate::report::{
    Cause, Conclusion, KeyGroupUsage, Object, Report, Resource, Source, format_size,
};
use crate::table::Column::{Bar, Name, Number};
use crate::table::{BAR_SYMBOLS, bar, table};

const RESOURCE_ROWS: usize = 6;
const OBJECT_ROWS: usize = 3;
const SUMMARY_BAR_WIDTH: usize = 78;

/// Renders the report for a terminal of this `width`. Without a width, only very long names are
/// shortened. `plain` omits bars and wrapping, for screen readers.
pub fn render(report: &Report, width: Option<usize>, plain: bool) -> String {
    let screen = Screen {
        report,
        width,
        plain,
    };
    let mut blocks = vec![
        screen.summary(),
        screen.resource_table(),
        screen.largest(),
        screen.most_written(),
    ];
    blocks.extend(report.conclusions().map(|it| screen.conclusion(it)));
    blocks.push(screen.notes());
    blocks.retain(|lines| !lines.is_empty());
    Vec::from_iter(blocks.iter().map(|it| it.join("\n"))).join("\n\n")
}

struct Screen<'a> {
    report: &'a Report,
    width: Option<usize>,
    plain: bool,
}

impl Screen<'_> {
    fn wrap(&self, text: &str, indentation: usize) -> Vec<String> {
        TextWidth::new(self.width.filter(|_| !self.plain)).wrap(text, indentation)
    }

    /// Renders the headline, any alarm, and the division of the space if the source shows it.
    fn summary(&self) -> Vec<String> {
        let report = self.report;
        let counts = report.resources.iter().map(|it| it.total.objects);
        let objects = counts.fold(0, u64::saturating_add);
        let mut title = format!("etcd holds {}", pluralize(objects, "object"));
        if let Some(file) = report.file_bytes {
            title += &format!(" in {}", format_size(file));
            if let Some(quota) = report.quota_bytes {
                let share = percent(file, quota);
                title += &format!(", {share} of its {} quota", format_size(quota));
            }
        }
        let mut lines = vec![Style::Heading.paint(title + ".")];
        if report.has_alarm {
            lines.push(Style::Bad.paint("The NOSPACE alarm is active, so etcd rejects writes."));
        }
        let (Some(current), Some(history), Some(other), Some(free)) = (
            report.current_bytes,
            report.history_bytes,
            report.other_bytes,
            report.free_bytes,
        ) else {
            return lines;
        };
        let parts = [current, history, other, free];
        let labels = ["current", "history", "other", "free"]
            .into_iter()
            .zip(parts)
            .map(|(name, bytes)| format!("{name} {}", format_size(bytes)));
        if self.plain {
            lines.push(format!("Space: {}.", Vec::from_iter(labels).join(", ")));
        } else {
            let bar_width = self.width.unwrap_or(usize::MAX).min(SUMMARY_BAR_WIDTH);
            lines.push(bar(&parts, parts.iter().sum(), bar_width));
            let legend = labels
                .zip(BAR_SYMBOLS)
                .map(|(label, (symbol, style))| format!("{} {label}", style.paint(symbol)));
            lines.push(Vec::from_iter(legend).join("  "));
        }
        lines
    }

    /// Renders the largest resources and namespaces, and sums up the others if that saves a row.
    fn resource_table(&self) -> Vec<String> {
        let mut groups = Vec::from_iter(self.report.resources.iter().flat_map(resource_rows));
        groups.sort_by_key(|(_, group)| Reverse(group.total_bytes()));
        if groups.len() > RESOURCE_ROWS + 1 {
            let rest = groups.split_off(RESOURCE_ROWS);
            let sum = |part: fn(&KeyGroupUsage) -> Option<u64>| {
                rest.iter()
                    .filter_map(|(_, group)| part(group))
                    .reduce(u64::saturating_add)
            };
            let group = KeyGroupUsage {
                objects: sum(|it| Some(it.objects)).unwrap_or(0),
                current_bytes: sum(|it| it.current_bytes),
                history_bytes: sum(|it| it.history_bytes),
                ..KeyGroupUsage::default()
            };
            groups.push((format!("({} more)", rest.len()), group));
        }
        let sizes = groups.iter().map(|(_, group)| group.total_bytes());
        let largest_bytes = sizes.max().unwrap_or(0);
        let is_narrow = self.width.is_some_and(|it| it < 100);
        let bar_width = if is_narrow { 6 } else { 12 };
        let rows = Vec::from_iter(groups.into_iter().map(|(resource, group)| {
            let parts = [group.current_bytes, group.history_bytes];
            let [current, history] = parts.map(|it| it.map(format_size).unwrap_or_default());
            // Name the creator if current values outweigh the history, else the last writer, else the owner.
            let is_mostly_current = group.current_bytes > group.history_bytes;
            let creator = group.creator.filter(|_| is_mostly_current);
            let writer = creator
                .or(group.writer)
                .or(group.owner.map(|it| format!("owner {it}")));
            let bar = bar(&parts.map(|it| it.unwrap_or(0)), largest_bytes, bar_width);
            vec![
                resource,
                group.name,
                group.objects.to_string(),
                current,
                history,
                bar,
                writer.unwrap_or_default(),
            ]
        }));
        let columns = [
            ("Resource", Name),
            ("namespace", Name),
            ("objects", Number),
            ("current", Number),
            ("history", Number),
            ("", Bar(bar_width)),
            ("writer", Name),
        ];
        table(&columns, &rows, self.width, self.plain)
    }

    fn largest(&self) -> Vec<String> {
        let titles = ["Largest", "current", "history"];
        self.object_table(titles, &self.report.largest, &|it| {
            [it.current_bytes, it.history_bytes].map(|bytes| bytes.map(format_size))
        })
    }

    /// Renders the sampled write rates or, without a sample, the objects with the most history.
    fn most_written(&self) -> Vec<String> {
        let objects = &self.report.most_written;
        if self.report.sample_seconds.is_none() {
            let total_history = self.report.history_bytes.unwrap_or(0);
            let titles = ["Most written", "old revisions", "share of history"];
            return self.object_table(titles, objects, &|it| {
                let share = it.history_bytes.map(|it| percent(it, total_history));
                [it.old_revisions.map(|it| it.to_string()), share]
            });
        }
        if objects.is_empty() {
            return vec!["Nothing was written during the sample.".to_owned()];
        }
        self.object_table(["Most written", "writes/s", "bytes/s"], objects, &|it| {
            let rates = it.rates.unwrap_or_default();
            [
                Some(format!("{:.1}", rates.writes_per_second)),
                rates.bytes_per_second.map(|it| format_size(it as u64)),
            ]
        })
    }

    fn object_table(
        &self,
        titles: [&str; 3],
        objects: &[Object],
        figures: &dyn Fn(&Object) -> [Option<String>; 2],
    ) -> Vec<String> {
        let rows = Vec::from_iter(objects.iter().take(OBJECT_ROWS).map(|object| {
            let [first, second] = figures(object).map(Option::unwrap_or_default);
            let writer = object.writer.clone().unwrap_or_default();
            vec![object.label(), first, second, writer]
        }));
        let columns = [
            (titles[0], Name),
            (titles[1], Number),
            (titles[2], Number),
            ("writer", Name),
        ];
        table(&columns, &rows, self.width, self.plain)
    }

    fn conclusion(&self, conclusion: &Conclusion) -> Vec<String> {
        let (title, style) = match conclusion.kind {
            Cause::Accumulation => ("ACCUMULATION", Style::Bad),
            Cause::Rewrites => ("REWRITES", Style::Bad),
            Cause::NoCompaction => ("NO COMPACTION", Style::Bad),
            Cause::FreePages => ("FREE PAGES", Style::Warning),
            Cause::Damaged => ("DAMAGED", Style::Bad),
            Cause::NothingUnusual => ("NOTHING UNUSUAL", Style::Good),
        };
        let text = self
            .wrap(&format!("{title}: {}", conclusion.text), 2)
            .join("\n  ");
        let mut lines = vec![text.replacen(title, &style.paint(title), 1)];
        let prompt = if self.plain { "Run:" } else { "  $" };
        let command =
            |shell_line: &String| format!("{prompt} {}", Style::Heading.paint(shell_line));
        lines.extend(conclusion.commands.iter().map(command));
        if !conclusion.delete.is_empty() {
            let advice =
                "Events expire anyway. To free their space now, stop their writer and delete them:";
            lines.extend(self.wrap(advice, 2).iter().map(|line| format!("  {line}")));
            lines.extend(conclusion.delete.iter().map(command));
        }
        lines
    }

    fn notes(&self) -> Vec<String> {
        let (report, name) = (self.report, &self.report.source_name);
        let mut text = match report.source {
            Source::File => {
                format!("Read from {name}. A file shows no rates, and a quota of 2 GiB is assumed.")
            }
            Source::Member => format!("Read from member {name}. History is estimated."),
            Source::ApiServer => format!("Read from the metrics of {name}."),
        };
        if let Some(seconds) = report.sample_seconds {
            text += &format!(" Writes were sampled for {seconds:.1} s.");
        }
        let lines = [&text]
            .into_iter()
            .chain(&report.notes)
            .flat_map(|it| self.wrap(&printable(it), 0));
        lines.map(|line| Style::Dim.paint(line)).collect()
    }
}

/// Returns a row for each namespace with over a fifth of the resource's size, and one for the rest. A row is
/// the text of the resource column, and a group whose `name` fills the namespace column.
fn resource_rows(resource: &Resource) -> Vec<(String, KeyGroupUsage)> {
    let (total, namespaces) = (&resource.total, &resource.namespaces);
    // The largest namespace comes first.
    let large_count = namespaces
        .iter()
        .take_while(|it| it.total_bytes() > total.total_bytes() / 5)
        .count();
    // A single remaining namespace is shown by name, because "(1 more)" would also take a row.
    let shown_count = if namespaces.len() == large_count + 1 {
        namespaces.len()
    } else {
        large_count
    };
    let (mut rows, mut rest) = (Vec::new(), total.clone());
    for group in &namespaces[..shown_count] {
        let subtract = |all: Option<u64>, part: Option<u64>| Some(all? - part?);
        rest = KeyGroupUsage {
            objects: rest.objects - group.objects,
            current_bytes: subtract(rest.current_bytes, group.current_bytes),
            history_bytes: subtract(rest.history_bytes, group.history_bytes),
            ..KeyGroupUsage::default()
        };
        rows.push(match resource.is_kubernetes {
            true => (total.name.clone(), group.clone()),
            // Other keys are grouped by their next path segment, so `/app/` and `jobs` give `/app/jobs/`.
            false => (
                format!("{}{}/", total.name, group.name),
                KeyGroupUsage {
                    name: String::new(),
                    ..group.clone()
                },
            ),
        });
    }
    rest.name = match namespaces.len() - shown_count {
        count if count == 0 || !resource.is_kubernetes => String::new(),
        count if shown_count == 0 => format!("(all {count})"),
        count => format!("({count} more)"),
    };
    if rest.objects > 0 || rest.total_bytes() > 0 {
        rows.push((total.name.clone(), rest));
    }
    rows
}

fn percent(part: u64, whole: u64) -> String {
    match part as f64 * 100.0 / whole.max(1) as f64 {
        share if share < 1.0 => "under 1%".to_owned(),
        share => format!("{share:.0}%"),
    }
}
