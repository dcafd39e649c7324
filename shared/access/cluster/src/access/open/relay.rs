// SPDX-License-Identifier: Apache-2.0

//! The programs that ask the members if our own client cannot.

use base::error::ShownError;
use etcd_api::Endpoint;
use model::{HashKv, Probe};

use crate::access::api::etcdctl::{EtcdctlAnswers, PodEtcdctl};
use crate::access::source::talos::TalosRelay;

#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a command has only one")]
pub enum Relay {
    Etcdctl(PodEtcdctl),
    Talosctl(TalosRelay),
}

impl Relay {
    pub fn pods(&self) -> Option<&PodEtcdctl> {
        match self {
            Self::Etcdctl(pods) => Some(pods),
            Self::Talosctl(_) => None,
        }
    }

    pub fn name(&self) -> &'static str {
        match self {
            Self::Etcdctl(_) => "etcdctl in the pod",
            Self::Talosctl(_) => "talosctl",
        }
    }

    #[must_use]
    pub fn without_cache(&self) -> Self {
        match self {
            Self::Etcdctl(pods) => Self::Etcdctl(pods.without_cache()),
            Self::Talosctl(talos) => Self::Talosctl(talos.without_cache()),
        }
    }

    /// Runs an etcdctl command. Of those, talosctl has `defrag` and `alarm disarm`.
    pub async fn call(
        &self,
        endpoint: &Endpoint,
        words: &[&str],
        limit: std::time::Duration,
    ) -> Result<(), ShownError> {
        match self {
            Self::Etcdctl(pods) => pods
                .call(endpoint, words, limit)
                .await
                .map_err(|it| ShownError::failed(it.message)),
            Self::Talosctl(talos) => talos.call(endpoint, words, limit).await,
        }
    }

    pub(crate) async fn probe(&self, endpoint: &Endpoint) -> EtcdctlAnswers {
        match self {
            Self::Etcdctl(pods) => pods.probe(endpoint).await,
            Self::Talosctl(talos) => Box::pin(talos.probe(endpoint)).await,
        }
    }

    pub(crate) async fn hash(&self, endpoint: &Endpoint, revision: i64) -> Probe<HashKv> {
        match self {
            Self::Etcdctl(pods) => pods.hash(endpoint, revision).await,
            Self::Talosctl(_) => Probe::Skipped {
                reason: "talosctl reports no hash".to_owned(),
            },
        }
    }
}
