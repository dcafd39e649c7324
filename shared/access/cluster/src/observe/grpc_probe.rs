// SPDX-License-Identifier: Apache-2.0

//! The gRPC calls with which a member is probed.

use etcd_api::{Endpoint, EtcdClient, EtcdError, alarms_from_status};
use futures_util::FutureExt as _;
use model::{Alarm, Probe, ProbeErrorKind, ReadProbe, Status};
use tokio::sync::oneshot;

use super::hedged_read::{HEDGE_DELAY, first_answer};
use super::probe::{failed, timed};
use super::{EndpointProbes, Prober, no_quorum};

impl Prober {
    /// Requests the status, alarms, member list and both kinds of read. If the linearizable read is
    /// abandoned for lack of a quorum, `no_quorum_sender` gets the reason.
    pub(super) async fn probe_grpc(
        &self,
        endpoint: &Endpoint,
        no_quorum_sender: oneshot::Sender<String>,
    ) -> EndpointProbes {
        let mut client = match EtcdClient::connect(&self.dialer, endpoint, self.call_timeout).await
        {
            Ok(client) => client,
            Err(error) => return all_failed(endpoint, &error),
        };
        if let Some(login) = &self.login {
            use ProbeErrorKind::{NoAnswer, NoLeader};
            client = match login.log_in(&client, self.call_timeout).await {
                Ok(client) => client,
                Err(error) if matches!(error.probe_error_kind(), NoAnswer | NoLeader) => {
                    return without_login(endpoint, client, &error).await;
                }
                Err(error) => return all_failed(endpoint, &error),
            };
        }
        let status_and_alarms = async {
            let status = timed(client.status()).await;
            let alarms = alarms(&client, &status).await;
            (status, alarms)
        };
        // The member answers these calls from its local state, normally without a quorum. Their results are
        // shared, because `no_quorum_reason` needs them while the linearizable read is still pending.
        let local_calls = async {
            tokio::join!(
                status_and_alarms,
                timed(client.read(/* serializable */ true)),
                timed(client.member_list(/* linearizable */ false))
            )
        }
        .shared();
        // Cuts the read short if the member has no leader (id 0) and cannot elect one.
        let no_quorum_reason = async {
            let ((status, _), _, list) = local_calls.clone().await;
            let leaderless = status.value().filter(|status| status.leader.0 == 0)?;
            let (_, members) = list.value()?;
            no_quorum::reason(self, endpoint, leaderless.header.member_id, members).await
        };
        let read = async {
            tokio::select! {
                biased;
                read = self.linearizable_read(&client) => read,
                Some(reason) = no_quorum_reason => {
                    let _ = no_quorum_sender.send(reason.clone());
                    Probe::failed(ProbeErrorKind::NoLeader, reason)
                }
            }
        };
        let (((mut status, alarms), serializable_read, member_list), linearizable_read) =
            tokio::join!(local_calls.clone(), read);
        // Ends the borrow of `client`, which is moved below.
        drop(local_calls);
        // A successful read proves that there is a leader, so this status predates its election.
        if linearizable_read.value().is_some() && status.value().is_some_and(|s| s.leader.0 == 0) {
            status = timed(client.status()).await;
        }
        EndpointProbes {
            status,
            linearizable_read,
            serializable_read,
            member_list,
            alarms,
            client: Some(client),
            ..EndpointProbes::not_probed(endpoint.clone())
        }
    }

    /// Performs a linearizable read, with retries for an election or a slow cluster.
    pub(super) async fn linearizable_read(&self, client: &EtcdClient) -> Probe<ReadProbe> {
        let read = |remaining| {
            let client = client.with_timeout(remaining);
            async move {
                client.read(/* serializable */ false).await
            }
        };
        match first_answer(
            self.call_timeout + self.dialer.link_allowance(),
            HEDGE_DELAY,
            read,
        )
        .await
        {
            Ok((read, took)) => Probe::answered(read, took),
            Err(error) => failed(&error),
        }
    }
}

/// Takes the alarms from the status if it lists them, and otherwise requests them.
async fn alarms(client: &EtcdClient, status: &Probe<Status>) -> Probe<Vec<Alarm>> {
    match status {
        Probe::Answered { value, took_ms } => match alarms_from_status(value) {
            Some(alarms) => Probe::Answered {
                value: alarms,
                took_ms: *took_ms,
            },
            None => timed(client.alarms()).await,
        },
        // Some releases show the status only to root, but the alarms to every user.
        Probe::Failed { error } if error.kind == ProbeErrorKind::Auth => {
            timed(client.alarms()).await
        }
        // Do not spend a second timeout on a member whose status failed.
        Probe::Failed { error } => Probe::Failed {
            error: error.clone(),
        },
        Probe::Skipped { .. } | Probe::NotTried => Probe::NotTried,
    }
}

/// Makes only the calls that need no quorum, after a login that timed out or found no leader. A login needs a
/// quorum. Even if etcd rejects these unauthenticated calls, the rejection shows that it runs.
async fn without_login(
    endpoint: &Endpoint,
    client: EtcdClient,
    login_error: &EtcdError,
) -> EndpointProbes {
    // The login may already have used a whole timeout. A running member answers well within `HEDGE_DELAY`.
    let short_timeout_client = client.with_timeout(HEDGE_DELAY);
    let (status, serializable_read, member_list) = tokio::join!(
        timed(short_timeout_client.status()),
        timed(short_timeout_client.read(/* serializable */ true)),
        timed(short_timeout_client.member_list(/* linearizable */ false)),
    );
    EndpointProbes {
        status,
        serializable_read,
        member_list,
        client: Some(client),
        ..all_failed(endpoint, login_error)
    }
}

fn all_failed(endpoint: &Endpoint, error: &EtcdError) -> EndpointProbes {
    let mut probes = EndpointProbes::not_probed(endpoint.clone());
    probes.fail_all_grpc_calls(&error.to_probe_error());
    probes
}
