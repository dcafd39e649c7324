// SPDX-License-Identifier: Apache-2.0

//! How the engine reaches members and nodes. Tests substitute a simulated cluster here.

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::{self, Access, Settings};
use member_manager::{NodeRequest, OpenOutcome};

#[async_trait(?Send)]
pub trait Backend {
    /// Finds the members and the way to connect to them.
    async fn access(&self, settings: Settings) -> Result<Access, ShownError>;

    /// Opens the node of a member. A refusal suggests `health_command`.
    async fn node(
        &self,
        request: &NodeRequest<'_>,
        health_command: &str,
    ) -> Result<OpenOutcome, ShownError>;
}

/// The real cluster that the access flags select.
pub struct NetworkBackend;

#[async_trait(?Send)]
impl Backend for NetworkBackend {
    async fn access(&self, settings: Settings) -> Result<Access, ShownError> {
        access::open(settings).await
    }

    async fn node(
        &self,
        request: &NodeRequest<'_>,
        health_command: &str,
    ) -> Result<OpenOutcome, ShownError> {
        member_manager::open(request, health_command).await
    }
}
