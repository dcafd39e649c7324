// SPDX-License-Identifier: Apache-2.0

//! Builds the commands that an undeletion prints.

use std::collections::BTreeSet;
use std::path::Path;

use base::shell::{for_user_shell, join};
use jiff::{SignedDuration, Timestamp};
use kube_objects::{ObjectKey, ResourceName};
use model::{kubectl_with, translate_flags};
use recreation::Group;
use recreation::helm::Release;
use serde_json::{Value, json};

use super::manifests::{Manifests, reference};
use super::{Namespaces, Request, Undeletion};

/// A command selects more objects by their time, or through a file with their names.
const MAX_NAMES: usize = 3;
const SETTLING_TIME: SignedDuration = SignedDuration::from_secs(11);

/// The name of a pipe means nothing to a later command.
pub(super) fn is_lasting(path: &Path) -> bool {
    path.is_file() && !path.starts_with("/dev")
}

pub(super) fn list_of(objects: &[Value]) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": objects})
}

impl Undeletion {
    pub(super) fn command(&self, request: &Request) -> String {
        let mut request = request.clone();
        if let Some(path) = request
            .encryption_config
            .as_mut()
            .filter(|it| !is_lasting(it))
        {
            *path = "FILE".into();
        }
        if !request.manifests.is_lasting() {
            request.manifests = self
                .in_file(&request.manifests.objects)
                .unwrap_or(request.manifests);
        }
        self.context.options.command(&request.arguments())
    }

    fn in_file(&self, references: &[Value]) -> Option<Manifests> {
        let path = self.store().save_input("names-", &list_of(references));
        Some(Manifests {
            paths: vec![path.ok()?],
            ..Manifests::default()
        })
    }

    /// The request that repeats this one.
    pub(super) fn again(&self) -> Request {
        Request {
            window: self.window,
            ..self.request.clone()
        }
    }

    /// Spells a resource as briefly as kubectl and `undelete` understand it.
    pub(super) fn short_name<'r>(&self, resource: &'r ResourceName) -> &'r str {
        match self.kinds.named(resource.plural()) {
            Some(kind) if kind.resource == *resource => resource.plural(),
            _ => resource.as_str(),
        }
    }

    pub(super) fn request_for<'k>(&self, keys: impl IntoIterator<Item = &'k ObjectKey>) -> Request {
        let keys = Vec::from_iter(keys);
        let mut request = Request {
            from: self.request.from.clone(),
            encryption_config: self.request.encryption_config.clone(),
            ..Request::default()
        };
        let namespaces = BTreeSet::from_iter(keys.iter().flat_map(|it| &it.namespace));
        let references = keys.iter().map(|key| {
            let kind = self.kinds.of(&key.resource)?;
            Some(reference(
                &kind.api_version,
                &kind.kind,
                key.namespace.as_deref(),
                &key.name,
            ))
        });
        if (keys.len() > MAX_NAMES || namespaces.len() > 1)
            && let Some(references) = references.collect::<Option<Vec<_>>>()
            && let Some(manifests) = self.in_file(&references)
        {
            request.manifests = manifests;
            return request;
        }
        for key in keys {
            request
                .words
                .push(format!("{}/{}", self.short_name(&key.resource), key.name));
            if let Some(namespace) = &key.namespace {
                request.namespaces = Namespaces::One(namespace.clone());
            }
        }
        request
    }

    pub(super) fn kubectl<'k>(
        &self,
        verb: &str,
        keys: impl IntoIterator<Item = &'k ObjectKey>,
        flags: &str,
    ) -> String {
        let words = format!("{verb} {} {flags}", self.request_for(keys).subject());
        for_user_shell(&kubectl_with(
            &self.context.options.access_flags,
            words.trim_end(),
        ))
    }

    pub(super) fn helm(&self, verb: &str, release: &Release, argument: &str) -> String {
        let flags = [
            ("--kubeconfig", "--kubeconfig"),
            ("--context", "--kube-context"),
        ];
        let mut line = join([
            "helm",
            verb,
            &release.name,
            argument,
            "-n",
            &release.namespace,
        ]);
        for (flag, value) in translate_flags(&self.context.options.access_flags, &flags) {
            line += &format!(" {flag} {value}");
        }
        for_user_shell(&line)
    }

    /// The command that returns only this group.
    pub(super) fn group_command(&self, group: &Group) -> String {
        let is_unique = self.window.is_open() && self.refusals.is_empty();
        if group.window.is_open() || is_unique && group.keys.len() <= MAX_NAMES {
            return self.command(&self.request_for(&group.keys));
        }
        self.command(&self.request_at(group))
    }

    pub(super) fn request_at(&self, group: &Group) -> Request {
        let mut window = group.window;
        // Later deletions stay out. An estimate can still move until a Lease has been renewed after it.
        let end = group.end.and_then(|it| it.checked_add(SETTLING_TIME).ok());
        window.until = window.until.or(end.filter(|it| *it < Timestamp::now()));
        let types = BTreeSet::from_iter(group.keys.iter().map(|it| self.short_name(&it.resource)));
        let (words, namespaces) = match &group.namespace {
            Some(name) if window.since.is_some() => {
                (self.request.words.clone(), Namespaces::One(name.clone()))
            }
            None if window.since.is_some() && group.keys.len() > MAX_NAMES => {
                (vec![Vec::from_iter(types).join(",")], Namespaces::OfContext)
            }
            _ => {
                return Request {
                    window,
                    ..self.request_for(&group.keys)
                };
            }
        };
        Request {
            words,
            namespaces,
            window,
            ..self.request.clone()
        }
    }
}
