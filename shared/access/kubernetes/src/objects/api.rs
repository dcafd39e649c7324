// SPDX-License-Identifier: Apache-2.0

//! Sends requests at the pace that the API server allows.

use std::cell::Cell;
use std::time::Duration;

use base::error::ShownError;
use http::Request;
use kube_objects::{FIELD_MANAGER, Object, ObjectKey, ResourceName};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::KubeTarget;

const MAX_PAUSE: Duration = Duration::from_secs(60);
/// How long a request is repeated while the server says that it is busy.
const BUSY_TIMEOUT: Duration = Duration::from_secs(300);
/// A new kind's cache is filled by then. One whose conversion webhook is down never is.
const CACHE_TIMEOUT: Duration = Duration::from_secs(3);
const ATTEMPTS: u32 = 3;
const ONE_METADATA: &str =
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json";

pub struct ObjectApi {
    pub target: KubeTarget,
    /// After a 429, all requests wait until then.
    paused_until: Cell<Instant>,
    /// The requests that may be under way. Each 429 takes one away, down to the last.
    slots: Semaphore,
    slot_count: Cell<usize>,
}

/// The body can hold Secrets, so this has no `Debug`.
pub struct Answer {
    pub status: u16,
    /// A watch has one document for each event.
    pub documents: Vec<Value>,
    pub(super) bytes: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum View {
    Whole,
    Metadata,
}

/// The objects of one resource, in one namespace or in all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Collection {
    pub api_version: String,
    pub resource: ResourceName,
    pub namespace: Option<String>,
    /// Narrows a list to one object.
    pub name: Option<String>,
}

/// Names come from files and users, so none may add to a path or a query.
fn escaped(text: &str) -> String {
    match text {
        "." | ".." => "-".to_owned(),
        _ => url::form_urlencoded::byte_serialize(text.as_bytes())
            .collect::<String>()
            .replace('+', "%20"),
    }
}

impl Collection {
    pub fn of(key: &ObjectKey, api_version: &str) -> Self {
        Self {
            api_version: api_version.to_owned(),
            resource: key.resource.clone(),
            namespace: key.namespace.clone(),
            name: None,
        }
    }

    fn path(&self) -> String {
        let root = match self.api_version.split_once('/') {
            Some((group, version)) => format!("/apis/{}/{}", escaped(group), escaped(version)),
            None => format!("/api/{}", escaped(&self.api_version)),
        };
        let namespace = self
            .namespace
            .as_ref()
            .map(|it| format!("/namespaces/{}", escaped(it)));
        format!(
            "{root}{}/{}",
            namespace.unwrap_or_default(),
            escaped(self.resource.plural())
        )
    }

    pub(super) fn query(&self, query: &str) -> String {
        let selector = self
            .name
            .as_ref()
            .map(|it| format!("&fieldSelector=metadata.name%3D{}", escaped(it)));
        format!("{}?{query}{}", self.path(), selector.unwrap_or_default())
    }

    pub fn key_of(&self, object: &Value) -> ObjectKey {
        let text = |field: &str| object["metadata"][field].as_str().map(str::to_owned);
        ObjectKey {
            resource: self.resource.clone(),
            namespace: text("namespace"),
            name: text("name").unwrap_or_default(),
        }
    }
}

fn path_of(key: &ObjectKey, api_version: &str) -> String {
    format!(
        "{}/{}",
        Collection::of(key, api_version).path(),
        escaped(&key.name)
    )
}

impl Answer {
    pub fn body(&self) -> &Value {
        self.documents.first().unwrap_or(&Value::Null)
    }

    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The server says this with the same status as when it is busy, but it concerns only one kind.
    pub fn is_cache_empty(&self) -> bool {
        self.status == 429 && self.message().contains("initializing")
    }

    /// Kubernetes 1.22 reports a compacted revision as an internal error.
    pub(super) fn is_compacted(&self) -> bool {
        self.status == 410 || self.status == 500 && self.message().contains("compacted")
    }

    pub fn message(&self) -> String {
        self.body()["message"]
            .as_str()
            .map_or(format!("status {}", self.status), base::terminal::printable)
    }
}

impl ObjectApi {
    pub const CONCURRENCY: usize = 16;

    pub fn new(target: KubeTarget) -> Self {
        Self {
            target,
            paused_until: Cell::new(Instant::now()),
            slots: Semaphore::new(Self::CONCURRENCY),
            slot_count: Cell::new(Self::CONCURRENCY),
        }
    }

    pub async fn get(&self, path: &str, view: View) -> Result<Answer, ShownError> {
        let accept = match view {
            View::Whole => "application/json",
            View::Metadata => {
                "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
            }
        };
        self.send(Request::get(path).header("Accept", accept).body(Vec::new()))
            .await
    }

    pub async fn object(&self, key: &ObjectKey, api_version: &str) -> Result<Answer, ShownError> {
        self.get(&path_of(key, api_version), View::Whole).await
    }

    /// Reads an object in the version and the encoding of `old`, so that the two can be compared.
    pub async fn counterpart(
        &self,
        key: &ObjectKey,
        old: &Object,
    ) -> Result<Option<Object>, ShownError> {
        let request =
            Request::get(path_of(key, old.api_version())).header("Accept", old.encode().0);
        let answer = self.send(request.body(Vec::new())).await?;
        Ok(Object::parse(&answer.bytes).filter(|_| answer.is_success()))
    }

    /// Lists the objects as they were at `revision`, or are now. The inner error is the server's refusal.
    pub async fn list(
        &self,
        collection: &Collection,
        revision: Option<i64>,
        view: View,
    ) -> Result<Result<Vec<Value>, Answer>, ShownError> {
        let mut position = revision
            .map_or_default(|it| format!("&resourceVersion={it}&resourceVersionMatch=Exact"));
        let page = match view {
            View::Whole => 1000,
            View::Metadata => 5000,
        };
        let mut objects = Vec::new();
        loop {
            let mut answer = self
                .get(&collection.query(&format!("limit={page}{position}")), view)
                .await?;
            let (true, Some(Value::Object(page))) =
                (answer.is_success(), answer.documents.first_mut())
            else {
                return Ok(Err(answer));
            };
            if let Some(Value::Array(items)) = page.get_mut("items") {
                objects.append(items);
            }
            match answer.body()["metadata"]["continue"].as_str() {
                None | Some("") => return Ok(Ok(objects)),
                Some(token) => position = format!("&continue={}", escaped(token)),
            }
        }
    }

    /// The request is safe to repeat, because a second one for the same name fails with 409.
    pub async fn create(&self, key: &ObjectKey, object: &Object) -> Result<Answer, ShownError> {
        let (content_type, body) = object.encode();
        let path = Collection::of(key, object.api_version())
            .query(&format!("fieldManager={FIELD_MANAGER}"));
        let request = Request::post(path).header("Accept", ONE_METADATA);
        self.send(request.header("Content-Type", content_type).body(body))
            .await
    }

    /// Merges `fields` into the metadata. The server answers with 409 unless that is still `current`.
    pub async fn patch_metadata(
        &self,
        key: &ObjectKey,
        api_version: &str,
        current: &Value,
        mut fields: Value,
    ) -> Result<Answer, ShownError> {
        for field in ["uid", "resourceVersion"] {
            fields[field] = current[field].clone();
        }
        let path = format!("{}?fieldManager={FIELD_MANAGER}", path_of(key, api_version));
        let request = Request::patch(path)
            .header("Accept", ONE_METADATA)
            .header("Content-Type", "application/merge-patch+json");
        self.send(request.body(json!({"metadata": fields}).to_string().into_bytes()))
            .await
    }

    async fn send(&self, request: http::Result<Request<Vec<u8>>>) -> Result<Answer, ShownError> {
        let request = request
            .map_err(|error| ShownError::failed("cannot build a request").caused_by(error))?;
        let (began, mut attempts) = (Instant::now(), 1..ATTEMPTS);
        loop {
            // A watch mostly waits, and the server does not count it either.
            let is_watch = request
                .uri()
                .query()
                .is_some_and(|it| it.starts_with("watch="));
            let slot = if is_watch {
                None
            } else {
                Some(self.slots.acquire().await)
            };
            while self.paused_until.get() > Instant::now() {
                tokio::time::sleep_until(self.paused_until.get()).await;
            }
            let exchange = async {
                let (head, body) = self
                    .target
                    .client
                    .send(request.clone().map(Into::into))
                    .await?
                    .into_parts();
                let bytes = Vec::from(body.collect_bytes().await?);
                let documents = serde_json::Deserializer::from_slice(&bytes).into_iter();
                let answer = Answer {
                    status: head.status.as_u16(),
                    documents: documents.map_while(Result::ok).collect(),
                    bytes,
                };
                Ok((head, answer))
            };
            match exchange.await {
                Ok((_, answer)) if answer.is_cache_empty() => {
                    if began.elapsed() > CACHE_TIMEOUT {
                        return Ok(answer);
                    }
                }
                Ok((head, _)) if head.status == 429 && began.elapsed() < BUSY_TIMEOUT => {
                    let seconds = head
                        .headers
                        .get("Retry-After")
                        .and_then(|it| it.to_str().ok()?.parse().ok());
                    let pause = Duration::from_secs(seconds.unwrap_or(1).max(1)).min(MAX_PAUSE);
                    self.paused_until
                        .set(self.paused_until.get().max(Instant::now() + pause));
                    if let Some(Ok(slot)) = slot
                        && self.slot_count.get() > 1
                    {
                        self.slot_count.set(self.slot_count.get() - 1);
                        slot.forget();
                    }
                    continue;
                }
                Ok((head, _)) if head.status == 401 || head.status == 429 => {
                    return Err(ShownError::failed(format!(
                        "the API server {} answers with {}",
                        self.target.server, head.status
                    ))
                    .with_hint("Check the login and the server:\n  kubectl get --raw /readyz"));
                }
                Ok((head, _)) if head.status.is_server_error() && attempts.next().is_some() => {}
                Ok((_, answer)) => return Ok(answer),
                Err(_) if attempts.next().is_some() => {}
                Err(error) => {
                    return Err(self
                        .target
                        .request_error(request.uri().path(), &error)
                        .into());
                }
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }
}
