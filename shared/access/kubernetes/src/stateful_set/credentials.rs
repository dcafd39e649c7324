// SPDX-License-Identifier: Apache-2.0

//! Reads the variables, the password and the certificates that a pod's own definition names.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Pod;
use net::{Pem, TlsMaterial};

use super::requests::get;
use crate::model::command_line::environment;
use crate::model::pod::{etcd_container, resolved_pod};
use crate::model::references::{References, Source};
use crate::model::replica::stateful_set_name;
use crate::{EtcdPod, KubeTarget};

const PASSWORD: &str = "ETCD_ROOT_PASSWORD";

/// Each credential comes with the place from which it was read.
#[derive(Clone, Default)]
pub struct Credentials {
    pub root_password: Option<(String, String)>,
    pub tls: Option<(TlsMaterial, String)>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

struct Reader<'a> {
    target: &'a KubeTarget,
    namespace: &'a str,
    references: References,
    tried: BTreeSet<Source>,
    notes: &'a mut Vec<String>,
}

/// Adds a note for each object that cannot be read.
pub(crate) async fn read_references(
    target: &KubeTarget,
    pods: &[Pod],
    notes: &mut Vec<String>,
) -> (References, Credentials) {
    let Some(first) = pods.first() else {
        return Default::default();
    };
    let namespace = first.metadata.namespace.as_deref().unwrap_or_default();
    let mut reader = Reader {
        target,
        namespace,
        references: References::default(),
        tried: BTreeSet::new(),
        notes,
    };
    for source in Vec::from_iter(
        pods.iter()
            .filter_map(etcd_container)
            .flat_map(Source::of_environment),
    ) {
        reader.load(&source).await;
    }
    let credentials = match resolved_pod(first, &reader.references) {
        Some(etcd) => Credentials {
            root_password: reader.password(first, &etcd).await,
            tls: reader.certificates(first, &etcd).await,
        },
        None => Credentials::default(),
    };
    (reader.references, credentials)
}

impl Reader<'_> {
    async fn load(&mut self, source: &Source) {
        if !self.tried.insert(source.clone()) {
            return;
        }
        let (resource, name) = match source {
            Source::ConfigMap(name) => ("configmaps", name),
            Source::Secret(name) => ("secrets", name),
        };
        match get(
            self.target,
            &format!("/api/v1/namespaces/{}/{resource}/{name}", self.namespace),
        )
        .await
        {
            Ok(object) => {
                let values =
                    object["data"]
                        .as_object()
                        .into_iter()
                        .flatten()
                        .filter_map(|(key, value)| {
                            Some((
                                key.clone(),
                                match source {
                                    Source::ConfigMap(_) => value.as_str()?.to_owned(),
                                    Source::Secret(_) => {
                                        String::from_utf8(STANDARD.decode(value.as_str()?).ok()?)
                                            .ok()?
                                    }
                                },
                            ))
                        });
                self.references.0.insert(source.clone(), values.collect());
            }
            Err(error) => self.notes.push(format!(
                "{source}, which the pods name, was not read: {error}"
            )),
        }
    }

    async fn file(&mut self, pod: &EtcdPod, path: &str) -> Option<(String, String)> {
        let (mount, path) = model::Mount::holding(&pod.mounts, path)?;
        for (source, key) in Source::of_file(&mount.volume, &path) {
            self.load(&source).await;
            if let Some(text) = self.references.0.get(&source).and_then(|it| it.get(&key)) {
                return Some((text.clone(), source.to_string()));
            }
        }
        None
    }

    async fn password(&mut self, pod: &Pod, etcd: &EtcdPod) -> Option<(String, String)> {
        let container = etcd_container(pod)?;
        let mut variables = environment(pod, container, &self.references);
        if let Some(path) = variables.get(&format!("{PASSWORD}_FILE")) {
            let (text, source) = self.file(etcd, path).await?;
            return Some((text.trim_end_matches('\n').to_owned(), source));
        }
        let password = variables
            .remove(PASSWORD)
            .filter(|it| !it.is_empty() && *it != format!("$({PASSWORD})"))?;
        let variable = container
            .env
            .iter()
            .flatten()
            .find(|it| it.name == PASSWORD);
        let source = variable.and_then(|it| Source::of_variable(it.value_from.as_ref()?));
        Some((
            password,
            source.map_or_else(
                || format!("the variable {PASSWORD}"),
                |(source, _)| source.to_string(),
            ),
        ))
    }

    /// The chart kamaji-etcd enables authentication, and keeps the certificate of `root` where no pod mounts it.
    async fn root_certificate(&mut self, pod: &Pod) -> Option<[(String, String); 2]> {
        let mut labels = pod.metadata.labels.iter().flatten();
        if !labels.any(|(_, value)| value == "kamaji-etcd") {
            return None;
        }
        let source = Source::Secret(format!("{}-root-client-certs", stateful_set_name(pod)?));
        self.load(&source).await;
        let values = self.references.0.get(&source)?;
        let read = |key| Some((values.get(key)?.clone(), source.to_string()));
        Some([read("tls.crt")?, read("tls.key")?])
    }

    async fn certificates(&mut self, object: &Pod, pod: &EtcdPod) -> Option<(TlsMaterial, String)> {
        let config = &pod.process.config;
        // The client port may not trust the CA of the peers.
        let has_peer_ca = config.get("peer-trusted-ca-file") != config.get("trusted-ca-file");
        let mut candidates = pod.certificate_paths();
        candidates.sort_by_key(|[_, cert, _]| {
            has_peer_ca && Some(cert.as_str()) == config.get("peer-cert-file")
        });
        for [ca, cert, key] in candidates {
            if let Some(ca) = self.file(pod, &ca).await
                && let Some(cert) = self.file(pod, &cert).await
                && let Some(key) = self.file(pod, &key).await
            {
                let [cert, key] = self.root_certificate(object).await.unwrap_or([cert, key]);
                let source = cert.1.clone();
                let [ca, cert, key] = [ca, cert, key].map(|(text, origin)| {
                    Some(Pem {
                        origin,
                        text: text.into_bytes(),
                    })
                });
                return Some((
                    TlsMaterial {
                        ca,
                        cert,
                        key,
                        insecure: false,
                    },
                    source,
                ));
            }
        }
        None
    }
}
