// SPDX-License-Identifier: Apache-2.0

//! Logs in to the members during one observation.

use std::time::Duration;

use etcd_api::{EtcdClient, EtcdError};
use model::ProbeErrorKind;
use tokio::sync::watch;

use super::hedged_read::{HEDGE_DELAY, first_answer};
use crate::access::Login;

/// An etcd user whose token is shared among the probes of all members.
#[derive(Clone)]
pub struct SharedLogin {
    login: Login,
    /// A client that has logged in. A learner rejects logins, but accepts the token of a voter.
    voter: watch::Sender<Option<EtcdClient>>,
}

impl SharedLogin {
    pub(super) fn new(login: Login) -> Self {
        let voter = watch::Sender::new(None);
        Self { login, voter }
    }

    /// Returns a copy of `client` that is logged in.
    pub(super) async fn log_in(
        &self,
        client: &EtcdClient,
        timeout: Duration,
    ) -> Result<EtcdClient, EtcdError> {
        let attempt = |remaining| async move {
            let (mut client, login) = (client.with_timeout(remaining), &self.login);
            client.authenticate(&login.name, &login.password).await?;
            Ok(client.with_timeout(timeout))
        };
        match first_answer(timeout, HEDGE_DELAY, attempt).await {
            Ok((client, _)) => {
                self.voter.send_replace(Some(client.clone()));
                Ok(client)
            }
            // This is a learner. Wait for a voter's token, and go on without one after the timeout.
            Err(error) if error.probe_error_kind() == ProbeErrorKind::Unsupported => {
                let mut voter = self.voter.subscribe();
                drop(tokio::time::timeout(timeout, voter.wait_for(Option::is_some)).await);
                let voter = voter.borrow();
                Ok(client.with_token_of(voter.as_ref().unwrap_or(client)))
            }
            Err(error) => Err(error),
        }
    }
}
