// SPDX-License-Identifier: Apache-2.0

//! The kinds that an API server has, under the names that kubectl accepts.

use std::time::Duration;

use base::error::ShownError;
use futures_util::{StreamExt as _, stream};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIGroupList, APIResourceList};
use kube_objects::ResourceName;
use serde::Deserialize as _;
use serde_json::Value;

use super::{Collection, ObjectApi, View};

/// The server itself waits much longer for an aggregated API that does not answer.
const GROUP_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Debug)]
pub struct Kind {
    pub resource: ResourceName,
    pub api_version: String,
    /// Every version in which the server accepts it.
    pub served: Vec<String>,
    pub kind: String,
    pub is_namespaced: bool,
    pub has_status: bool,
    /// Names for several kinds, such as `all`.
    pub categories: Vec<String>,
    names: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Kinds {
    /// In the server's order of preference, each in its preferred version.
    pub all: Vec<Kind>,
    /// The API versions that did not answer, as an aggregated API does without its pods.
    pub unavailable: Vec<String>,
}

impl Kind {
    /// The items of a list do not name their kind.
    pub fn stamp(&self, mut object: Value) -> Value {
        if let Some(fields) = object.as_object_mut() {
            fields.insert("apiVersion".to_owned(), self.api_version.as_str().into());
            fields.insert("kind".to_owned(), self.kind.as_str().into());
        }
        object
    }

    pub fn collection(&self, namespace: Option<&str>, name: Option<&str>) -> Collection {
        Collection {
            api_version: self.api_version.clone(),
            resource: self.resource.clone(),
            namespace: if self.is_namespaced {
                namespace.map(str::to_owned)
            } else {
                None
            },
            name: name.map(str::to_owned),
        }
    }
}

impl Kinds {
    pub async fn discover(api: &ObjectApi) -> Result<Self, ShownError> {
        let answer = api.get("/apis", View::Whole).await?;
        let groups = APIGroupList::deserialize(answer.body()).map_err(|_| {
            ShownError::failed(format!(
                "the API server {} does not list its API groups",
                api.target.server
            ))
            .caused_by(answer.message())
            .with_hint("Check the login:\n  kubectl api-resources")
        })?;
        let mut versions = vec!["v1".to_owned()];
        for group in groups.groups {
            base::list::add_new(
                &mut versions,
                group
                    .preferred_version
                    .into_iter()
                    .chain(group.versions)
                    .map(|it| it.group_version),
            );
        }
        let lists = stream::iter(&versions).map(async |it| {
            let path = format!("/{}/{it}", if it == "v1" { "api" } else { "apis" });
            let answer = tokio::time::timeout(GROUP_TIMEOUT, api.get(&path, View::Whole)).await;
            APIResourceList::deserialize(answer.ok()?.ok()?.body()).ok()
        });
        let lists: Vec<_> = lists.buffered(ObjectApi::CONCURRENCY).collect().await;
        let mut kinds = Self::default();
        for (version, list) in versions.iter().zip(lists) {
            let Some(list) = list else {
                kinds.unavailable.push(version.clone());
                continue;
            };
            let with_status = list
                .resources
                .iter()
                .filter_map(|it| it.name.strip_suffix("/status"));
            let with_status = Vec::from_iter(with_status.map(str::to_owned));
            for found in list.resources {
                let resource = ResourceName::new(&found.name, group_of(version));
                if let Some(kind) = kinds.all.iter_mut().find(|it| it.resource == resource) {
                    kind.served.push(version.clone());
                } else if ["create", "list"]
                    .iter()
                    .all(|verb| found.verbs.iter().any(|it| it == verb))
                {
                    let has_status = with_status.contains(&found.name);
                    let mut names =
                        vec![found.name, found.singular_name, found.kind.to_lowercase()];
                    names.extend(found.short_names.into_iter().flatten());
                    kinds.all.push(Kind {
                        resource,
                        api_version: version.clone(),
                        served: vec![version.clone()],
                        kind: found.kind,
                        is_namespaced: found.namespaced,
                        has_status,
                        categories: found.categories.unwrap_or_default(),
                        names,
                    });
                }
            }
        }
        Ok(kinds)
    }

    pub fn of(&self, resource: &ResourceName) -> Option<&Kind> {
        self.all.iter().find(|it| it.resource == *resource)
    }

    pub fn of_reference(&self, api_version: &str, kind: &str) -> Option<&Kind> {
        self.all
            .iter()
            .find(|it| it.kind == kind && it.resource.group() == group_of(api_version))
    }

    /// Resolves `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`, where the name may be short, singular or a kind.
    pub fn named(&self, text: &str) -> Option<&Kind> {
        let text = text.to_lowercase();
        let (name, group) = text.split_once('.').unwrap_or((&text, ""));
        let after_version = group
            .split_once('.')
            .filter(|it| it.0.starts_with('v') && it.0.contains(|c: char| c.is_ascii_digit()))
            .map(|it| it.1);
        self.all.iter().find(|it| {
            let own = it.resource.group();
            !name.is_empty()
                && it.names.iter().any(|it| it == name)
                && (own.starts_with(group) || after_version == Some(own))
        })
    }
}

fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |it| it.0)
}
