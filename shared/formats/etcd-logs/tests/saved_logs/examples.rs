// SPDX-License-Identifier: Apache-2.0

//! Runs the examples in `data/examples`. Each builds a log step by step, and checks its diagnosis.
//!
//! A file consists of blocks, whose steps are indented. `case NAME` begins with an empty log. If it has lines such as
//! `row A | B`, it runs once for each, with the cells as `$1` and `$2`. `part NAME` defines the step `NAME A | B` in
//! the same way. `&&` separates steps on one line, and `#` begins a line of comment.
//!
//! | Step | Effect |
//! |---|---|
//! | `> TEXT`, `>- TEXT` | Adds a line, with or without its line break. `\t` is a tab. |
//! | `zap SECOND LEVEL MESSAGE \| FIELDS` | Adds a record. `SECOND` can be a sum. |
//! | `error SECOND LEVEL MESSAGE \| ERROR` | Adds a record whose only field is `error`. |
//! | `start SECOND NAME VERSION`, `ready SECOND`, `crash SECOND` | Add the records of that event. |
//! | `captured NAME`, `failure NAME` | Add a real log, or one from `data/failures`. |
//! | `each 1,5..20/5 STEP` | Runs the step with 1, 5, 10, 15 and 20 as `$N`. |
//! | `shape TEMPLATE` | Wraps the lines that follow. `$L` is the line, and `\n` a line break. |
//! | `reverse`, `replace OLD \| NEW` | Change the log so far. |
//! | `file NAME`, `new` | Begin another file, or start again without any. |
//! | `? FIELD OPERATOR TEXT` | Checks a field of [`Example::field`]: `=`, `!=`, contains `~`, lacks `!~`, starts `^`, ends `$`. |
//! | `every-shape CAUSE` | Checks that the diagnosis is the same however the log was saved. |

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use super::*;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data");

#[test]
fn every_example_holds() {
    let mut failures = Vec::new();
    for entry in fs::read_dir(format!("{DATA}/examples")).unwrap() {
        let path = entry.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        let mut parts = BTreeMap::new();
        for block in text.split("\n\n") {
            let mut lines = block.lines().map(str::trim);
            let Some(heading) = lines.find(|line| !line.starts_with('#')) else {
                continue;
            };
            let (mut rows, steps): (Vec<_>, Vec<_>) = lines.partition(|it| it.starts_with("row "));
            let steps = steps.join("\n");
            if let Some(name) = heading.strip_prefix("part ") {
                parts.insert(name, steps);
                continue;
            }
            assert!(heading.starts_with("case "), "{heading}");
            if rows.is_empty() {
                rows.push("row ");
            }
            for row in rows {
                let mut example = Example::default();
                example.run(&fill(&steps, &row["row ".len()..]), &parts);
                for failure in example.failures {
                    failures.push(format!("{}: {heading}: {row}\n{failure}", path.display()));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

fn fill(steps: &str, cells: &str) -> String {
    let mut steps = steps.to_owned();
    for (number, cell) in (1..).zip(cells.split(" | ").chain([""; 4])) {
        steps = steps.replace(&format!("${number}"), cell);
    }
    steps
}

fn split<'a>(text: &'a str, separator: &str) -> (&'a str, &'a str) {
    text.split_once(separator).unwrap_or((text, ""))
}

fn sum(text: &str) -> i64 {
    text.split('+').map(|it| it.parse::<i64>().unwrap()).sum()
}

#[derive(Default)]
struct Example {
    earlier_files: Vec<(String, String)>,
    name: Option<String>,
    log: String,
    shape: Option<String>,
    failures: Vec<String>,
}

impl Example {
    fn run(&mut self, steps: &str, parts: &BTreeMap<&str, String>) {
        let lines = steps.lines().filter(|line| !line.starts_with('#'));
        for step in lines.flat_map(|line| line.split(" && ")) {
            let (verb, rest) = split(step, " ");
            let (first, others) = split(rest, " ");
            let (second, others) = split(others, " ");
            let (message, fields) = split(others, " | ");
            match verb {
                ">" => self.add(format!("{}\n", rest.replace("\\t", "\t"))),
                ">-" => self.log += rest,
                "zap" if fields.is_empty() => self.add(zap(sum(first), second, message, "")),
                "zap" => self.add(zap(sum(first), second, message, &format!(",{fields}"))),
                "error" => {
                    let fields = format!(r#","error":"{fields}""#);
                    self.add(zap(sum(first), second, message, &fields));
                }
                "start" => self.add(start(sum(first), second, others)),
                "ready" => self.add(ready(sum(rest))),
                "crash" => self.add(crash(sum(rest))),
                "captured" => self.add(captured(rest)),
                "failure" => {
                    self.add(fs::read_to_string(format!("{DATA}/failures/{rest}.log")).unwrap())
                }
                "each" => {
                    for range in first.split(',') {
                        let (range, step) = range.split_once('/').unwrap_or((range, "1"));
                        let (from, to) = range.split_once("..").unwrap_or((range, range));
                        for number in (sum(from)..=sum(to)).step_by(step.parse().unwrap()) {
                            self.run(
                                &split(rest, " ").1.replace("$N", &number.to_string()),
                                parts,
                            );
                        }
                    }
                }
                "shape" => self.shape = Some(rest.replace("\\n", "\n")),
                "reverse" => self.log = reversed(&self.log),
                "replace" => {
                    let (old, new) = split(rest, " | ");
                    assert!(self.log.contains(old), "{step}");
                    self.log = self.log.replace(old, new);
                }
                "file" => {
                    if let Some(name) = self.name.replace(rest.to_owned()) {
                        self.earlier_files
                            .push((name, std::mem::take(&mut self.log)));
                    }
                }
                "new" => {
                    let failures = std::mem::take(&mut self.failures);
                    *self = Self {
                        failures,
                        ..Self::default()
                    };
                }
                "?" => self.check(first, second, others),
                "every-shape" => shapes::assert_same_in_every_shape(&self.log, rest),
                _ => self.run(&fill(parts.get(verb).expect(step), rest), parts),
            }
        }
    }

    fn add(&mut self, lines: String) {
        self.log += &match &self.shape {
            Some(template) => shapes::wrapped(template, "", &lines),
            None => lines,
        };
    }

    fn check(&mut self, path: &str, operator: &str, expected: &str) {
        let found = self.field(path);
        let holds = match operator {
            "=" => found == expected,
            "!=" => found != expected,
            "~" => found.contains(expected),
            "!~" => !found.contains(expected),
            "^" => found.starts_with(expected),
            "$" => found.ends_with(expected),
            _ => panic!("unknown operator {operator}"),
        };
        if !holds {
            let log = &self.log;
            self.failures.push(format!(
                "expected {path} {operator} {expected}, found {found}, in:\n{log:.3000}"
            ));
        }
    }

    /// Returns a field of the only member's JSON, such as `cause.id`, or one of those below. Null is `none`.
    fn field(&self, path: &str) -> String {
        let mut files = Vec::from_iter(self.earlier_files.iter().map(|(name, log)| (&**name, log)));
        files.push((self.name.as_deref().unwrap_or("etcd.log"), &self.log));
        let members = match read_files(&files) {
            Ok(members) => members,
            Err(error) => {
                assert_eq!(path, "error", "{error}: {}", self.log);
                return format!("{error:?}");
            }
        };
        let (catalogue, diagnosis) = (catalogue().unwrap(), &members[0].diagnosis);
        let scan = || catalogue.scan(self.log.lines()).unwrap();
        let (root, _) = split(path, ".");
        let mut value = match root {
            "error" => Value::Null,
            "members" => json!(members),
            "causes" => json!(
                Vec::from_iter(
                    causes(&members)
                        .iter()
                        .map(|(name, id)| format!("{name}:{id}"))
                )
                .join(" ")
            ),
            _ if members.len() != 1 => panic!("{:?}: {}", causes(&members), self.log),
            "report" => {
                json!(Vec::from_iter(report_text(diagnosis, "log").split_whitespace()).join(" "))
            }
            "current" => json!(Vec::from_iter(diagnosis.current_findings())),
            "no_leader" => json!(diagnosis.no_leader_finding().is_some()),
            "debug" => json!(format!("{diagnosis:?}")),
            "exit_code" => json!(diagnosis.verdict.exit_code()),
            // What a check of a running cluster makes of the same lines.
            "live" => json!(catalogue.diagnose(&scan())),
            "hits" => json!(scan().hits),
            "without_quorum" => {
                let mut diagnosis = diagnosis.clone();
                catalogue.assume_lost_quorum(&mut diagnosis);
                json!(diagnosis)
            }
            _ => json!(members[0]).get(root).expect(path).clone(),
        };
        for key in path.split('.').skip(1) {
            value = match value {
                Value::Array(items) if key == "length" => json!(items.len()),
                Value::Array(items) => items.get(sum(key) as usize).cloned().unwrap_or_default(),
                Value::Object(fields) => fields.get(key).expect(path).clone(),
                _ => Value::Null,
            };
        }
        match value {
            Value::Null => "none".to_owned(),
            Value::String(text) => text,
            other => other.to_string(),
        }
    }
}
