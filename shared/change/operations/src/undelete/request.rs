// SPDX-License-Identifier: Apache-2.0

//! What the user has asked for, in kubectl's terms. A run keeps it in `undelete.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use base::error::ShownError;
use base::shell::{join, quote};
use kube_objects::{ObjectKey, Pattern, ResourceName, Selection};
use kubernetes::objects::Kinds;
use recreation::{LabelSelector, Window};
use serde::{Deserialize, Serialize};

use super::Manifests;

pub(super) const FILE: &str = "undelete.json";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Namespaces {
    #[default]
    OfContext,
    One(String),
    /// With the objects outside any namespace.
    All,
}

/// What to do with a value that is not proved to be an object's last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OlderValues {
    #[default]
    LeftOut,
    Included,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// `TYPE/NAME…`, or `TYPE[,TYPE…] NAME…`. With `all`, it has at most the types.
    pub words: Vec<String>,
    pub all: bool,
    pub namespaces: Namespaces,
    pub from: Option<PathBuf>,
    pub encryption_config: Option<PathBuf>,
    pub selector: Option<LabelSelector>,
    #[serde(flatten)]
    pub window: Window,
    #[serde(default)]
    pub manifests: Manifests,
    #[serde(default)]
    pub older: OlderValues,
    /// A saved file can gain objects, and a resumed run creates only these.
    pub confirmed: Option<BTreeSet<ObjectKey>>,
    /// The definitions whose resources can be read from the history only once they are back.
    #[serde(default)]
    pub unread_definitions: BTreeSet<ObjectKey>,
    /// The names that other objects had taken before the run began.
    pub taken: Option<BTreeSet<ObjectKey>>,
    /// For the new UID of each object that the run has created, its old one.
    #[serde(default)]
    pub returned: BTreeMap<String, String>,
}

impl Request {
    /// Each type with a name, or with none for `--all`. This needs no server, so a mistake is reported at once.
    pub(super) fn pairs(&self) -> Result<Vec<(&str, Option<&str>)>, ShownError> {
        let invalid = |why: &str| {
            Err(ShownError::usage(format!(
                "cannot tell what to undelete from {:?}",
                self.words.join(" ")
            ))
            .caused_by(why)
            .with_hint(
                "Name objects as `secret/NAME` or `secret NAME`, or use `--all -n NAMESPACE`.",
            ))
        };
        let Some((first, rest)) = self.words.split_first() else {
            return Ok(Vec::new());
        };
        let mut pairs = Vec::new();
        if self.words.iter().any(|it| it.contains('/')) {
            for word in &self.words {
                match Vec::from_iter(word.split('/'))[..] {
                    [kind, name] if !kind.is_empty() && !name.is_empty() => {
                        pairs.push((kind, Some(name)))
                    }
                    _ => {
                        return invalid(
                            "if one argument has the form TYPE/NAME, each must have it",
                        );
                    }
                }
            }
        } else {
            for kind in first.split(',') {
                pairs.extend(rest.iter().map(|name| (kind, Some(name.as_str()))));
                pairs.extend(rest.is_empty().then_some((kind, None)));
            }
        }
        match (self.all, pairs.iter().any(|it| it.1.is_some())) {
            (true, true) => invalid("`--all` and `-l` take no names"),
            (false, true) if self.namespaces == Namespaces::All => {
                invalid("`--all-namespaces` takes no names")
            }
            (false, false) => invalid("a type needs a name or `--all`"),
            _ => Ok(pairs),
        }
    }

    pub(super) fn selection(&self, kinds: &Kinds) -> Result<Selection, ShownError> {
        let namespace = match &self.namespaces {
            Namespaces::One(name) => Some(name.clone()),
            _ => None,
        };
        let mut patterns = self.manifests.patterns(kinds);
        for (word, name) in self.pairs()? {
            let category = Vec::from_iter(
                kinds
                    .all
                    .iter()
                    .filter(|it| it.categories.iter().any(|it| it == word)),
            );
            if self.all && !category.is_empty() {
                let collections = category
                    .iter()
                    .map(|it| it.collection(namespace.as_deref(), None));
                patterns.extend(collections.map(|it| Pattern {
                    resource: Some(it.resource),
                    namespace: it.namespace,
                    name: None,
                }));
                continue;
            }
            let (resource, namespace) = match kinds.named(word) {
                Some(kind) => (kind.resource.clone(), kind.collection(namespace.as_deref(), None).namespace),
                // A file can have the definition of a kind that the server lacks.
                None if self.from.is_some() && word.matches('.').count() > 1 => (ResourceName::new(word, ""), namespace.clone()),
                None => return Err(ShownError::usage(format!("the server has no resource type {word:?} that can be created"))
                    .with_hint("List the types with `kubectl api-resources`. If its definition was deleted too, undelete `crd/PLURAL.GROUP` instead.")),
            };
            patterns.push(Pattern {
                resource: Some(resource),
                namespace,
                name: name.map(str::to_owned),
            });
        }
        if patterns.is_empty() {
            patterns.push(Pattern {
                namespace,
                ..Pattern::default()
            });
        }
        Ok(Selection(patterns))
    }

    /// The arguments that select the objects, quoted for a shell.
    pub(super) fn subject(&self) -> String {
        let mut words = Vec::from_iter(self.words.iter().map(String::as_str));
        let paths = Vec::from_iter(self.manifests.paths.iter().map(|it| it.to_string_lossy()));
        words.extend(paths.iter().flat_map(|it| ["-f", it]));
        words.extend(self.manifests.is_recursive.then_some("-R"));
        let selector = self.selector.as_ref().map(LabelSelector::to_string);
        match &selector {
            Some(selector) => words.extend(["-l", selector]),
            None => words.extend(self.all.then_some("--all")),
        }
        match &self.namespaces {
            Namespaces::One(name) => words.extend(["-n", name]),
            Namespaces::All => words.push("--all-namespaces"),
            Namespaces::OfContext => {}
        }
        join(words)
    }

    /// It is empty, or begins with a space.
    pub(super) fn window_arguments(&self) -> String {
        let mut line = String::new();
        for (flag, time) in [
            ("--since", self.window.since),
            ("--until", self.window.until),
        ] {
            line.extend(time.map(|it| format!(" {flag} {}", base::human::human_time(it))));
        }
        line
    }

    pub(super) fn arguments(&self) -> String {
        let mut line = format!("undelete {}", self.subject());
        line += &self.window_arguments();
        for (flag, path) in [
            ("--from", &self.from),
            ("--encryption-config", &self.encryption_config),
        ] {
            line.extend(
                path.iter()
                    .map(|it| format!(" {flag} {}", quote(&it.to_string_lossy()))),
            );
        }
        line.extend((self.older == OlderValues::Included).then_some(" --include-older"));
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_mean_what_they_mean_in_kubectl() {
        let count = |line: &str, all| {
            Request {
                words: line.split(' ').map(str::to_owned).collect(),
                all,
                ..Request::default()
            }
            .pairs()
            .map(|it| it.len())
            .ok()
        };
        assert_eq!(
            [
                count("secret/a cm/b", false),
                count("secret,cm a b", false),
                count("secrets", true)
            ],
            [Some(2), Some(4), Some(1)]
        );
        for (line, all) in [
            ("shop", false),
            ("secret/a", true),
            ("secret secret/a", false),
            ("secret/", false),
            ("a/b/c", false),
        ] {
            assert_eq!(count(line, all), None, "{line}");
        }
    }

    #[test]
    fn the_stored_files_of_version_1_open() {
        let request: Request =
            serde_json::from_str(include_str!("../../testdata/undelete/undelete.json")).unwrap();
        assert_eq!(
            request.arguments(),
            "undelete cm/settings -n shop --from /backups/deleted.json"
        );
        let request: Request =
            serde_json::from_str(include_str!("../../testdata/undelete/undelete-older.json"))
                .unwrap();
        assert!(request.arguments().ends_with(".json --include-older"));
        let request: Request = serde_json::from_str(include_str!(
            "../../testdata/undelete/undelete-filtered.json"
        ))
        .unwrap();
        assert_eq!(
            request.arguments(),
            "undelete -l app=web -n shop --since 2027-01-04T20:00:00Z"
        );
        assert_eq!(
            (
                request.confirmed.unwrap().len(),
                request.unread_definitions.len()
            ),
            (1, 1)
        );
        let request: Request = serde_json::from_str(include_str!(
            "../../testdata/undelete/undelete-manifests.json"
        ))
        .unwrap();
        assert_eq!(
            request.arguments(),
            "undelete -f app.yaml --until 2027-01-04T20:00:00Z"
        );
        let selection = request.selection(&Kinds::default()).unwrap();
        assert_eq!(Some(selection.named().collect()), request.taken);
        assert_eq!(request.returned["new"], "old");
    }
}
