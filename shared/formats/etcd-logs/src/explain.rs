// SPDX-License-Identifier: Apache-2.0

//! Renders signatures, the catalogue's known problems, for the `explain` command.

use std::fmt::Write as _;

use base::table::{Align, draw};

use crate::catalogue::{Catalogue, Platform, Signature, TextKind};

const WRAP_COLUMNS: usize = 88;

/// Returns the output of `explain ID`, or `None` if there is no such signature.
pub fn explain(catalogue: &Catalogue, id: &str) -> Option<String> {
    let signature = catalogue.get(id)?;
    let mut out = format!("{}: {}\n", signature.id, signature.title);
    let (severity, letter) = (signature.severity.name(), signature.group);
    let group = catalogue.groups().find(|it| it.letter == letter)?;
    let _ = writeln!(out, "severity {severity}, group {letter} ({})", group.title);
    let _ = writeln!(out, "\nWhat it means\n{}", wrap(&signature.meaning, "  "));
    let advice = signature.full_advice(None);
    let _ = writeln!(out, "\nWhat to do\n{}", wrap(&advice, "  "));
    if let Some(command) = &signature.command {
        let _ = writeln!(out, "\n  {command}");
    }
    if !signature.texts.is_empty() {
        out.push_str("\nLog messages\n");
    }
    for text in &signature.texts {
        let _ = writeln!(out, "  {}", text.pattern.readable());
        let versions = text.versions.map_or(String::new(), |it| format!(", {it}"));
        let _ = writeln!(out, "      {}{versions}", text.kind.name());
    }
    for note in notes(signature) {
        let _ = writeln!(out, "\n{}", wrap(&note, ""));
    }
    let _ = writeln!(out, "\nReferences");
    for reference in &signature.references {
        let _ = match issue_url(reference) {
            Some(url) => writeln!(out, "  {reference}  {url}"),
            None => writeln!(out, "  {reference}"),
        };
    }
    Some(out)
}

/// Returns the output of `explain --list`, with one line for each signature.
pub fn explain_list(catalogue: &Catalogue) -> String {
    let id_lengths = catalogue.signatures().iter().map(|s| s.id.len());
    let width = id_lengths.max().unwrap_or(0);
    let mut out = String::new();
    for group in catalogue.groups() {
        let _ = writeln!(out, "{}. {}", group.letter, group.title);
        let rows = group.signatures.iter();
        let rows = rows.map(|it| ["", &it.id, it.severity.name(), &it.title]);
        let _ = writeln!(out, "{}", draw(&[0, width, 8].map(Align::Left), 2, rows));
    }
    out
}

/// Describes the optional settings of a signature in sentences.
fn notes(signature: &Signature) -> Vec<String> {
    let mut notes = Vec::new();
    if signature.rancher_remedy.is_some() {
        let remedy = signature.full_advice(Some(Platform::Rancher));
        notes.push(format!("On k3s and RKE2: {remedy}"));
    }
    if signature.echo {
        notes.push(
            "This is usually a symptom of another problem, often on another member.".to_owned(),
        );
    }
    if signature.min_count > 1 {
        notes.push(format!(
            "Fewer than {} occurrences are reported as a minor finding.",
            signature.min_count
        ));
    }
    if !signature.explained_by.is_empty() {
        notes.push(format!(
            "If the log also shows one of these, it is reported as the cause: {}.",
            signature.explained_by.join(", ")
        ));
    }
    notes
}

/// The address of an issue such as `etcd#10722` or `rancher/rancher#35248`.
fn issue_url(reference: &str) -> Option<String> {
    let (repository, number) = reference.split_once('#')?;
    // Other references, such as a link to a section, have no number after the `#`.
    number.parse::<u32>().ok()?;
    let repository = match repository {
        "etcd" | "bbolt" => format!("etcd-io/{repository}"),
        other if other.contains('/') => other.to_owned(),
        _ => return None,
    };
    Some(format!("https://github.com/{repository}/issues/{number}"))
}

/// Wraps prose. A command in backticks stays on one line.
pub fn wrap(text: &str, indent: &str) -> String {
    let mut out = String::new();
    let mut column = 0;
    let mut in_code = false;
    let words = text.split(|c| {
        in_code ^= c == '`';
        c == ' ' && !in_code
    });
    for word in words {
        let length = word.chars().count();
        if column > 0 && column + 1 + length > WRAP_COLUMNS {
            out.push('\n');
            column = 0;
        }
        if column == 0 {
            out.push_str(indent);
            column = indent.len();
        } else {
            out.push(' ');
            column += 1;
        }
        out.push_str(word);
        column += length;
    }
    out
}

impl TextKind {
    /// Where such a text is found, in words.
    pub fn name(self) -> &'static str {
        match self {
            Self::Any => "in any format",
            Self::Capnslog => "capnslog",
            Self::ZapMsg => "zap, the whole `msg`",
            Self::Plain => "plain text, no logger",
            Self::Os => "from Go, the kernel or the runtime",
        }
    }
}
