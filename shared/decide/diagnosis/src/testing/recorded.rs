// SPDX-License-Identifier: Apache-2.0

//! Records output as the user sees it, so that a change to it shows in review.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};

use planner::Refusal;
use serde_json::Value;

/// Compares `text` with the section `name` of a file, or writes that section if `INSTA_UPDATE` is `always`.
/// Unlike an insta snapshot, one file serves many tests, such as those of private functions.
#[track_caller]
pub fn assert_section(path: &str, name: &str, text: &str) {
    let lock = File::open(path).unwrap();
    lock.lock().unwrap();
    let old = fs::read_to_string(path).unwrap();
    let (mut sections, mut current) = (BTreeMap::<&str, String>::new(), "");
    for line in old.split_inclusive('\n') {
        current = line.strip_prefix("=== ").map_or(current, str::trim_end);
        *sections.entry(current).or_default() += line;
    }
    let found = format!("=== {name}\n{}\n\n", text.trim_end());
    let recorded = sections.insert(name, found.clone()).unwrap_or_default();
    if std::env::var_os("INSTA_UPDATE").is_some_and(|it| it == "always") {
        fs::write(path, String::from_iter(sections.into_values())).unwrap();
    } else {
        assert!(
            recorded == found,
            "{path} has:\n{recorded}To accept this instead, set INSTA_UPDATE=always:\n{found}"
        );
    }
}

/// Returns the error, and the flag that a command can offer to override it.
pub fn refusal_text(refusal: &Refusal) -> String {
    let flag = refusal.override_flag.as_deref().unwrap_or("none");
    format!("{}\n[override: {flag}]\n", refusal.to_error())
}

/// Compares a refusal with `testdata/refusals.txt` of the crate under test.
#[track_caller]
pub fn assert_refusal(refusal: &Refusal) {
    let text = refusal_text(refusal);
    assert_section("testdata/refusals.txt", refusal.id.as_str(), &text);
}

/// Lists each path in these documents with its types. The keys of the objects named in `maps` are data, and become `*`.
pub fn json_shape(documents: &[Value], maps: &[&str]) -> String {
    let mut types = BTreeMap::<String, BTreeSet<&str>>::new();
    let mut pending = Vec::from_iter(documents.iter().map(|it| (String::new(), it)));
    while let Some((path, value)) = pending.pop() {
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(text) if path.ends_with(".schema") => text,
            Value::String(_) => "string",
            Value::Array(items) => {
                pending.extend(items.iter().map(|it| (format!("{path}[]"), it)));
                "array"
            }
            Value::Object(fields) => {
                let is_map = maps.contains(&path.rsplit('.').next().unwrap());
                for (key, field) in fields {
                    pending.push((format!("{path}.{}", if is_map { "*" } else { key }), field));
                }
                "object"
            }
        };
        types.entry(path).or_default().insert(kind);
    }
    let mut text = String::new();
    for (path, kinds) in types.into_iter().skip(1) {
        text += &format!("{path}: {}\n", Vec::from_iter(kinds).join(" | "));
    }
    text
}
