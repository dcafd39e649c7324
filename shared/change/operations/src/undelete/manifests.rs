// SPDX-License-Identifier: Apache-2.0

//! Reads the names of the objects in the files of `-f`, as `kubectl delete -f` does.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use base::error::ShownError;
use kube_objects::{ObjectKey, Pattern, ResourceName};
use kubernetes::objects::Kinds;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const MAX_BYTES: u64 = 64 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifests {
    /// As the user gave them.
    pub(super) paths: Vec<PathBuf>,
    pub(super) is_recursive: bool,
    /// Each has only the fields that identify an object, because a manifest can hold Secrets.
    pub(super) objects: Vec<Value>,
}

pub(super) fn reference(version: &str, kind: &str, namespace: Option<&str>, name: &str) -> Value {
    let mut object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}});
    if let Some(namespace) = namespace {
        object["metadata"]["namespace"] = namespace.into();
    }
    object
}

fn text<'v>(object: &'v Value, pointer: &str) -> &'v str {
    let value = object.pointer(pointer);
    value.and_then(Value::as_str).unwrap_or_default()
}

impl Manifests {
    pub fn read(paths: &[PathBuf], is_recursive: bool) -> Result<Self, ShownError> {
        let mut objects = Vec::new();
        for path in paths {
            let depth = if is_recursive { usize::MAX } else { 1 };
            let unreadable = |error: &dyn std::fmt::Display| {
                ShownError::usage(format!("cannot read {path:?}"))
                    .caused_by(error.to_string())
                    .with_hint(
                        "Name a file or a directory. For a URL, pipe its contents to `-f -`.",
                    )
            };
            let files = match path.is_dir() {
                true => in_directory(path, depth).map_err(|it| unreadable(&it))?,
                false => vec![path.clone()],
            };
            for file in files {
                let content = read_text(&file).map_err(|it| unreadable(&it))?;
                add_objects(&content, &mut objects).map_err(|(line, cause)| {
                    ShownError::usage(format!("{file:?} is not a manifest"))
                        .caused_by(format!("line {line}: {cause}"))
                        .with_hint("Name the files of `kubectl delete -f`. For a chart or a kustomization, pipe the output of `helm template` or `kubectl kustomize` to `-f -`.")
                })?;
            }
        }
        if objects.is_empty() && !paths.is_empty() {
            return Err(ShownError::usage(format!("{paths:?} has no object")).with_hint(
                "In a directory, only .json, .yaml and .yml files count. Add `-R` for its subdirectories.",
            ));
        }
        Ok(Self {
            paths: paths.to_vec(),
            is_recursive,
            objects,
        })
    }

    /// Whether a later command can read the same paths. A pipe is read only once.
    pub(super) fn is_lasting(&self) -> bool {
        self.paths
            .iter()
            .all(|it| it.is_dir() || super::commands::is_lasting(it))
    }

    /// Gives `namespace` to the objects without one. If the user has named it, no object may have another.
    pub(super) fn place(
        &mut self,
        namespace: &str,
        is_named: bool,
        kinds: &Kinds,
    ) -> Result<(), ShownError> {
        let patterns = self.patterns(kinds);
        for (object, pattern) in self.objects.iter_mut().zip(patterns) {
            match pattern.namespace.as_deref() {
                Some("") => object["metadata"]["namespace"] = namespace.into(),
                Some(own) if is_named && own != namespace => {
                    let (kind, name) = (text(object, "/kind"), text(object, "/metadata/name"));
                    return Err(ShownError::usage(format!(
                        "{kind:?} {name:?} is in the namespace {own:?}, but `-n` names {namespace:?}"
                    ))
                    .with_hint("Omit `-n`."));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// One for each object.
    pub(super) fn patterns(&self, kinds: &Kinds) -> Vec<Pattern> {
        let definitions = Vec::from_iter(self.objects.iter().filter(|it| it["spec"].is_object()));
        let pattern = |object: &Value| {
            let (version, kind) = (text(object, "/apiVersion"), text(object, "/kind"));
            let group = version.split_once('/').map_or("", |it| it.0);
            let namespace = text(object, "/metadata/namespace");
            let definition = definitions.iter().find(|it| {
                (text(it, "/spec/group"), text(it, "/spec/names/kind")) == (group, kind)
            });
            let (resource, is_namespaced) = match (kinds.of_reference(version, kind), definition) {
                (Some(kind), _) => (kind.resource.clone(), kind.is_namespaced),
                (None, Some(it)) => (
                    ResourceName::new(text(it, "/metadata/name"), ""),
                    text(it, "/spec/scope") != "Cluster",
                ),
                // The report names such an object as one whose kind the server lacks.
                (None, None) => (
                    ResourceName::new(&format!("{}s", kind.to_lowercase()), group),
                    !namespace.is_empty(),
                ),
            };
            Pattern::from(ObjectKey {
                resource,
                namespace: is_namespaced.then(|| namespace.to_owned()),
                name: text(object, "/metadata/name").to_owned(),
            })
        };
        self.objects.iter().map(pattern).collect()
    }
}

fn in_directory(directory: &Path, depth: usize) -> Result<Vec<PathBuf>, walkdir::Error> {
    let mut files = Vec::new();
    for entry in walkdir::WalkDir::new(directory)
        .max_depth(depth)
        .sort_by_file_name()
    {
        let path = entry?.into_path();
        let extension = path.extension().unwrap_or_default();
        if path.is_file() && ["json", "yaml", "yml"].iter().any(|it| extension == *it) {
            files.push(path);
        }
    }
    Ok(files)
}

fn read_text(path: &Path) -> io::Result<String> {
    let input: Box<dyn Read> = match path == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path)?),
    };
    let mut bytes = Vec::new();
    if input.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("{path:?} is larger than 64 MiB")));
    }
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

/// The error has a line and a cause. It never quotes the text, which can hold Secrets.
fn add_objects(content: &str, objects: &mut Vec<Value>) -> Result<(), (usize, &'static str)> {
    let lines = Vec::from_iter(content.lines());
    let is_separator = |line: &&str| {
        let rest = line.strip_prefix("---").map(str::trim_start);
        rest.is_some_and(|it| it.is_empty() || it.starts_with('#'))
    };
    let mut first = 1;
    for lines in lines.split(is_separator) {
        let document = lines.join("\n");
        // kubectl also accepts JSON objects that follow each other without a separator.
        let stream = serde_json::Deserializer::from_str(&document).into_iter();
        let values = match stream.collect::<Result<Vec<Value>, _>>() {
            Ok(values) => values,
            Err(_) => vec![
                base::yaml::parse_with_duplicates(&document).map_err(|error| {
                    let line = error.location().map_or(1, |it| it.line() as usize);
                    (first + line.max(1) - 1, "it is not valid YAML or JSON")
                })?,
            ],
        };
        let is_blank = |it: &&&str| it.trim().is_empty() || it.trim_start().starts_with('#');
        let line = first + lines.iter().take_while(is_blank).count();
        for value in values.iter().filter(|it| !it.is_null()) {
            add_object(value, objects).map_err(|cause| (line, cause))?;
        }
        first += lines.len() + 1;
    }
    Ok(())
}

fn add_object(value: &Value, objects: &mut Vec<Value>) -> Result<(), &'static str> {
    let [version, kind, namespace, name] = [
        "/apiVersion",
        "/kind",
        "/metadata/namespace",
        "/metadata/name",
    ]
    .map(|it| text(value, it));
    if version.is_empty() || kind.is_empty() {
        return Err("the document that begins here lacks `apiVersion` or `kind`");
    }
    if let (true, Some(items)) = (kind.ends_with("List"), value["items"].as_array()) {
        return items.iter().try_for_each(|it| add_object(it, objects));
    }
    if name.is_empty() {
        // kubectl cannot have deleted an object whose name the server has generated.
        return match text(value, "/metadata/generateName") {
            "" => Err("the document that begins here lacks `metadata.name`"),
            _ => Ok(()),
        };
    }
    let mut object = reference(
        version,
        kind,
        Some(namespace).filter(|it| !it.is_empty()),
        name,
    );
    if kind == "CustomResourceDefinition" {
        let [group, scope, kind] =
            ["/spec/group", "/spec/scope", "/spec/names/kind"].map(|it| text(value, it));
        object["spec"] = json!({"group": group, "scope": scope, "names": {"kind": kind}});
    }
    objects.push(object);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const FILE: &str = "# The application
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.example.com}
spec: {group: example.com, scope: Namespaced, names: {kind: Mouse, plural: mice}}
--- # its data
apiVersion: v1
kind: List
items:
- apiVersion: example.com/v1
  kind: Mouse
  metadata: {name: a, name: a}
  spec: {password: s3cret}
---
{\"apiVersion\": \"example.com/v1\", \"kind\": \"Mouse\", \"metadata\": {\"name\": \"b\", \"namespace\": \"shop\"}}
{\"apiVersion\": \"batch/v1\", \"kind\": \"Job\", \"metadata\": {\"generateName\": \"once-\"}}
---
";

    fn read(bytes: &[u8]) -> Result<Manifests, ShownError> {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("all.yml"), bytes).unwrap();
        fs::write(directory.path().join("README.md"), "# Notes").unwrap();
        Manifests::read(&[directory.path().to_owned()], false)
    }

    #[test]
    fn a_file_gives_the_same_names_however_it_was_saved() {
        let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
        let wide = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [FILE.as_bytes(), windows.as_bytes(), &wide] {
            let (mut manifests, kinds) = (read(bytes).unwrap(), Kinds::default());
            assert!(manifests.clone().place("web", true, &kinds).is_err());
            manifests.place("web", false, &kinds).unwrap();
            let keys = manifests.patterns(&kinds).into_iter().skip(1);
            assert_eq!(
                Vec::from_iter(keys.map(|it| it.key().unwrap().to_string())),
                ["mice.example.com/a in web", "mice.example.com/b in shop"]
            );
            assert!(!format!("{manifests:?}").contains("s3cret"));
        }
    }

    #[test]
    fn an_error_has_its_line_and_no_value() {
        for (end, line) in [
            ("\n# Values\npassword: s3cret\n", "line 21:"),
            ("kind: Secret\ndata: s3cret: a\n", "line 20:"),
            ("apiVersion: v1\nkind: s3cret\n", "line 19:"),
            ("s3cret", "line 19:"),
        ] {
            let error = read(format!("{FILE}{end}").as_bytes())
                .unwrap_err()
                .one_line();
            assert!(error.contains(line) && !error.contains("s3cret"), "{error}");
        }
        assert!(read(b"# nothing\n").is_err());
    }
}
