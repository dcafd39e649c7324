// SPDX-License-Identifier: Apache-2.0

//! A label selector in the syntax of `kubectl -l`.

use std::str::FromStr;

use derive_more::Display;
use kube_objects::Object;
use serde::{Deserialize, Serialize};

use crate::fields::{LABELS, entry};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(try_from = "String", into = "String")]
#[display("{text}")]
pub struct LabelSelector {
    text: String,
    requirements: Vec<Requirement>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Requirement {
    label: String,
    /// `None` stands for any value.
    values: Option<Vec<String>>,
    is_negated: bool,
}

impl LabelSelector {
    pub fn matches(&self, object: &Object) -> bool {
        self.requirements.iter().all(|it| {
            let is_listed = |value| {
                it.values
                    .as_ref()
                    .is_none_or(|all| all.iter().any(|it| it == value))
            };
            entry(object, LABELS, &it.label).is_some_and(is_listed) != it.is_negated
        })
    }
}

impl Requirement {
    fn parse(text: &str) -> Option<Self> {
        let (label, values, is_negated) = if let Some((head, set)) = text.split_once('(') {
            let (label, operator) = head.trim().split_once(' ')?;
            let is_negated = match operator.trim() {
                "in" => false,
                "notin" => true,
                _ => return None,
            };
            (label, Some(set.strip_suffix(')')?), is_negated)
        } else if let Some((label, value)) = text.split_once("!=") {
            (label, Some(value), true)
        } else if let Some((label, value)) = text.split_once("==").or(text.split_once('=')) {
            (label, Some(value), false)
        } else {
            (text.trim_prefix('!'), None, text.starts_with('!'))
        };
        let label = label.trim().to_owned();
        let values =
            values.map(|all| Vec::from_iter(all.split(',').map(|it| it.trim().to_owned())));
        let is_word = |text: &String| {
            text.chars()
                .all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
        };
        let is_valid = !label.is_empty() && values.iter().flatten().chain([&label]).all(is_word);
        is_valid.then_some(Self {
            label,
            values,
            is_negated,
        })
    }
}

impl FromStr for LabelSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut is_in_set = false;
        let parts = text.split(|it| {
            is_in_set = it == '(' || is_in_set && it != ')';
            it == ',' && !is_in_set
        });
        let mut requirements = Vec::new();
        for part in parts {
            requirements.push(Requirement::parse(part.trim()).ok_or_else(|| {
                format!("{part:?} is none of KEY=VALUE, KEY!=VALUE, KEY in (A,B), KEY notin (A,B), KEY and !KEY")
            })?);
        }
        Ok(Self {
            text: text.to_owned(),
            requirements,
        })
    }
}

impl TryFrom<String> for LabelSelector {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<LabelSelector> for String {
    fn from(selector: LabelSelector) -> Self {
        selector.text
    }
}

#[test]
fn a_selector_means_what_it_means_in_kubectl() {
    let object =
        Object::Json(serde_json::json!({"metadata": {"labels": {"app": "web", "a.io/b": ""}}}));
    let matches = |text: &str| {
        text.parse::<LabelSelector>()
            .ok()
            .map(|it| it.matches(&object))
    };
    for text in [
        "app=web",
        "app == web",
        "app in (db, web),!tier",
        "tier!=x",
        "tier notin (x)",
        "a.io/b=,app",
    ] {
        assert_eq!(matches(text), Some(true), "{text}");
    }
    for text in ["app=db", "app,tier", "!app", "app notin (web)", "tier="] {
        assert_eq!(matches(text), Some(false), "{text}");
    }
    for text in [
        "",
        "app=web,",
        "=web",
        "app in (web",
        "app>1",
        "a b",
        "a=b=c",
        "app within (web)",
    ] {
        assert_eq!(matches(text), None, "{text}");
    }
}
