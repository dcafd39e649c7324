// SPDX-License-Identifier: Apache-2.0

//! Checks that no part of the old cluster is running where the recovery cannot stop it.

use diagnosis::model::{ProbeErrorKind, Refusal, RefusalId};
use diagnosis::recovery::{Evidence, has_quorum};
use diagnosis::view::ClusterView;
use engine::Failure;
use engine::refuse;
use etcd_api::Endpoint;
use futures_util::future::join_all;

use super::Recovery;
use super::member::Member;

/// The result of probing a member's ports, ordered from the weakest response to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Response {
    None,
    Running,
    HasQuorum,
}

impl Recovery {
    /// Refuses if the cluster has a quorum, unless members outside that quorum may hold different data.
    /// Before the files are read, `evidence` is `None`, and a suspicion or `--source` is enough to pass.
    pub(crate) fn check_quorum_is_lost(&self, evidence: Option<&Evidence>) -> Result<(), Failure> {
        let view = ClusterView::new(&self.observation);
        let may_be_split = match evidence {
            Some(evidence) => evidence.is_split(),
            None => {
                view.may_have_started_over()
                    || view.histories().len() > 1
                    || self.record.choices.source.is_some()
            }
        };
        // A cluster of one keeps its quorum when its address changes, but may still be recovered.
        let has_moved_alone = view.quorum.voters == 1 && view.have_all_moved();
        if !has_quorum(&self.observation) || may_be_split || has_moved_alone {
            return Ok(());
        }
        let refusal = Refusal::new(
            RefusalId::HasQuorum,
            match evidence {
                Some(_) => {
                    "the cluster has a quorum, and the files that were read show no other history"
                }
                None => "the cluster still has a quorum",
            },
            "repair single members as `kubectl etcd-health` advises. To restore a snapshot over a working cluster, stop its members first",
        );
        // If `etcd-health` suspects that a member has data which the majority lost, it would only advise
        // `recover --dry-run` again. The refusal then gives the command that replaces that member.
        let minority_member = self.members.iter().find(|member| {
            let observed = view.member_of(&member.record.target);
            evidence.is_some()
                && member.node.is_some()
                && observed
                    .is_some_and(|observed| view.majority_data_loss_evidence(observed).is_some())
        });
        let Some(name) = minority_member.map(|member| base::shell::quote(member.name())) else {
            return refuse(refusal.with_commands([self.context.options.health_command()]));
        };
        let remedy = format!(
            "give {name} the data of the running cluster. Its own files are set aside, not deleted"
        );
        let command = self
            .context
            .options
            .command(&format!("node {name} --even-if-more-data"));
        refuse(Refusal { remedy, ..refusal }.with_commands([command]))
    }

    /// Refuses if a member that cannot be stopped responds, because it would keep serving old data.
    /// `--destroyed` does not override this: the response shows that the statement is wrong.
    pub(crate) async fn check_unreached_are_silent(&self) -> Result<(), Failure> {
        let unreached = self.members.iter().filter(|member| member.node.is_none());
        let responses = join_all(unreached.clone().map(|member| self.probe(member))).await;
        let strongest_response = unreached
            .zip(responses)
            .max_by_key(|(_, response)| *response);
        let access_advice = "make its node reachable with `--ssh USER@HOST` or `--docker-host URL`";
        match strongest_response {
            None | Some((_, Response::None)) => Ok(()),
            Some((member, Response::Running)) => refuse(Refusal::new(
                RefusalId::NodeUnreachable,
                format!(
                    "{} is still running at {}, but its node was not reached, so it can be neither read nor stopped",
                    member.name(),
                    member.record.target.peer_urls.join(",")
                ),
                access_advice,
            )),
            Some((member, Response::HasQuorum)) => refuse(Refusal::new(
                RefusalId::HasQuorum,
                format!(
                    "{} is running at {} and has a quorum, so a recovery would create a second cluster",
                    member.name(),
                    member.record.target.peer_urls.join(",")
                ),
                format!(
                    "{access_advice}, then run `kubectl etcd-health`. It prints the command that joins this node to that cluster again"
                ),
            )),
        }
    }

    /// Checks whether a member responds. A member known only from files was not observed, so it is dialed.
    async fn probe(&self, member: &Member) -> Response {
        if let Some(observed) = member.find_in(&self.observation) {
            return match observed.answered()
                || observed.cannot_serve_login()
                || observed.peer_tls.value().is_some()
            {
                true => Response::Running,
                false => Response::None,
            };
        }
        let peers = member.record.target.peer_urls.iter().map(async |url| {
            // A member without a quorum may serve nothing but its peer port.
            match self
                .context
                .cluster
                .connect(url)
                .await
                .map_err(|error| error.probe_error_kind())
            {
                Ok(_) | Err(ProbeErrorKind::ClientCertificate | ProbeErrorKind::NotEtcd) => {
                    Response::Running
                }
                Err(_) => Response::None,
            }
        });
        let clients = self.client_urls(member).into_iter().map(async |url| {
            let Ok(client) = self.context.cluster.connect(&url).await else {
                return Response::None;
            };
            let serializable = false;
            match client.read(serializable).await {
                Ok(_) => Response::HasQuorum,
                // etcd checks the login only after a quorum has confirmed the read.
                Err(error) if error.probe_error_kind() == ProbeErrorKind::Auth => {
                    Response::HasQuorum
                }
                Err(_) => Response::Running,
            }
        });
        let (peers, clients) = tokio::join!(join_all(peers), join_all(clients));
        let responses = peers.into_iter().chain(clients);
        responses.max().unwrap_or(Response::None)
    }

    /// Returns the URLs to probe. Most 3.5 releases store none, so a reached member's port is assumed.
    fn client_urls(&self, member: &Member) -> Vec<String> {
        let parse = |urls: &[String]| Endpoint::parse(urls.first()?, true).ok();
        let reached = self.members.iter().filter(|other| other.node.is_some());
        let mut known = reached.filter_map(|other| parse(&other.record.target.client_urls));
        let guess = known.next().zip(parse(&member.record.target.peer_urls));
        let guess = guess.map(|(known, peer)| Endpoint {
            host: peer.host,
            ..known
        });
        // Only URLs on the peer host are used. A loopback URL would lead to the node that connects.
        let stored_urls = member.record.target.client_urls.iter();
        let stored_urls = stored_urls.filter(|url| {
            let host = Endpoint::parse(url, true).map(|endpoint| endpoint.host);
            host.is_ok_and(|host| guess.as_ref().is_some_and(|guess| guess.host == host))
        });
        match stored_urls.cloned().collect::<Vec<_>>() {
            stored_urls if stored_urls.is_empty() => {
                Vec::from_iter(guess.map(|guess| guess.to_string()))
            }
            stored_urls => stored_urls,
        }
    }
}
