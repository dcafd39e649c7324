// SPDX-License-Identifier: Apache-2.0

//! Fencing: checks that the old cluster cannot keep serving beside the one that a recovery creates.
//!
//! A recovery stops each member through its node, over ssh or Docker. A member is "unreached" if
//! there is no such access. It cannot be stopped, so it must already be down.

use base::error::ShownError;
use diagnosis::procedures::static_pod::moved_manifest_hint;
use diagnosis::view::{ClusterView, has_quorum};
use engine::{Failure, refuse};
use etcd_api::Endpoint;
use futures_util::future::join_all;
use model::ProbeErrorKind;
use planner::{Command, Task};
use planner::{Refusal, RefusalId};
use recovery::{Evidence, Role};

use super::member::Member;
use crate::recover::Recovery;

/// The result of probing a member's ports, ordered from the weakest response to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Response {
    Silent,
    Running,
    HasQuorum,
}

impl Recovery {
    /// Refuses if the cluster has a quorum, unless it may be split into groups with different data.
    ///
    /// A recovery calls this twice: with `None`, and then with what the members' files show. The
    /// first call lets a suspected split or a `--source` pass, so that the files can decide.
    pub(crate) fn check_quorum_is_lost(&self, evidence: Option<&Evidence>) -> Result<(), Failure> {
        let view = self.context.view();
        let may_be_split = match evidence {
            Some(evidence) => evidence.is_split(),
            None => {
                view.may_have_started_over()
                    || view.histories().len() > 1
                    || self.record.choices.source.is_some()
            }
        };
        // A single voter that has moved has a quorum, but a recovery may re-create it at its new address.
        let has_moved_alone = view.quorum.voters == 1 && view.have_all_moved();
        if !has_quorum(&self.context.observation)
            || may_be_split
            || has_moved_alone
            || self.record.choices.overwrite
        {
            return Ok(());
        }
        let mut refusal = self.working_cluster_refusal(&view, evidence.is_some());
        if self.resumed_in.is_some() {
            // The health check would only advise to resume this run again.
            refusal.remedy =
                "The quorum has returned, so roll this recovery back, and then check the cluster."
                    .to_owned();
            refusal
                .commands
                .insert(0, self.context.rollback_command().into());
        }
        refuse(refusal)
    }

    fn working_cluster_refusal(&self, view: &ClusterView<'_>, were_files_read: bool) -> Refusal {
        let options = &self.context.options;
        let sentence = if were_files_read {
            "the cluster has a quorum, and the files that were read show no other history"
        } else {
            "the cluster still has a quorum"
        };
        let choices = &self.record.choices;
        if choices.source.is_some() || choices.snapshot.is_some() {
            let remedy = "to replace the data of a working cluster, use `recover --overwrite`. This dry run shows what that would undo";
            return Refusal::new(RefusalId::HasQuorum, sentence, remedy).with_commands([
                self.rerun_command("recover --dry-run", |flags| flags.overwrite = true)
            ]);
        }
        let replace = |member: &Member| {
            Command::run(
                Task::Replace {
                    member: member.name().to_owned(),
                    also_remove: Vec::new(),
                },
                &options.access_flags,
            )
        };
        // `etcd-health` advises `recover --dry-run` for a member that may have data which the majority
        // lost. Pointing back to it would send the user in a circle, so advise replacing that member.
        let may_have_more_data = |member: &&Member| {
            let observed = view.member_of(&member.record.target);
            observed.is_some_and(|observed| view.majority_data_loss_evidence(observed).is_some())
        };
        let reached = || self.members.iter().filter(|member| member.node.is_some());
        if were_files_read && let Some(member) = reached().find(may_have_more_data) {
            let name = base::shell::quote(member.name());
            let remedy = format!(
                "give {name} the data of the running cluster. Its own files are set aside, not deleted"
            );
            let command = replace(member);
            return Refusal::new(RefusalId::HasQuorum, sentence, remedy).with_commands([command]);
        }
        // Likewise, advise adding a member that a forced start has dropped from the list.
        let is_dropped = |member: &&Member| {
            let observed = view.member_of(&member.record.target);
            observed.is_none_or(|it| it.listed().is_none())
        };
        if were_files_read && let Some(member) = reached().find(is_dropped) {
            let name = base::shell::quote(member.name());
            let remedy = format!("add {name} to the running cluster instead");
            let command = replace(member);
            return Refusal::new(RefusalId::HasQuorum, sentence, remedy).with_commands([command]);
        }
        let remedy = "repair single members as `kubectl etcd-health` advises. To restore a snapshot over a working cluster, use `recover --snapshot FILE --overwrite`";
        Refusal::new(RefusalId::HasQuorum, sentence, remedy)
            .with_commands([options.health_command()])
    }

    /// Refuses if an unreached member responds, because it would keep serving old data. This also
    /// applies to a member named in `--destroyed`, since its response proves that it still exists.
    pub(crate) async fn check_unreached_are_silent(&self) -> Result<(), Failure> {
        let unreached = self.members.iter().filter(|member| member.node.is_none());
        let responses = join_all(unreached.clone().map(|member| self.probe(member))).await;
        let strongest = unreached
            .zip(responses)
            .max_by_key(|(_, response)| *response);
        let Some((member, response)) = strongest else {
            return Ok(());
        };
        let (name, urls) = (member.name(), member.record.target.peer_urls.join(","));
        let access_advice = "make its node reachable with `--ssh USER@HOST` or `--docker-host URL`";
        match response {
            Response::Silent => Ok(()),
            Response::Running => refuse(Refusal::new(
                RefusalId::NodeUnreachable,
                format!(
                    "{name} is still running at {urls}, but its node was not reached, so it can be neither read nor stopped"
                ),
                access_advice,
            )),
            Response::HasQuorum => refuse(Refusal::new(
                RefusalId::HasQuorum,
                format!(
                    "{name} is running at {urls} and has a quorum, so a recovery would create a second cluster"
                ),
                format!(
                    "{access_advice}, then run `kubectl etcd-health`. It prints the command that joins this node to that cluster again"
                ),
            )),
        }
    }

    /// Rejects `--destroyed` for a member whose machine answers. Its manifest, unit or container may only have been
    /// moved, and without that nothing names the directory that may have writes which no other has.
    pub(crate) fn check_machine_is_silent(&self, member: &Member) -> Result<(), ShownError> {
        if member.machine.is_none() {
            return Ok(());
        }
        let name = member.name();
        let message = format!(
            "the machine of {name} responds, so it is not destroyed, and it may have etcd's data"
        );
        Err(ShownError::usage(message).with_hint(self.absent_etcd_advice()))
    }

    /// Replaces the advice to use `--destroyed` if that flag would be rejected.
    pub(crate) fn with_absent_etcd_advice(&self, mut refusal: Refusal) -> Refusal {
        if refusal.id != RefusalId::OldMajorityMayLive {
            return refusal;
        }
        let without_etcd = self.members.iter().filter(|it| {
            it.machine.is_some() && it.workspace.is_none() && it.record.role == Role::Voter
        });
        let names = Vec::from_iter(without_etcd.map(Member::name)).join(", ");
        if !names.is_empty() {
            let advice = self.absent_etcd_advice();
            refusal.remedy =
                format!("no etcd was found on {names}, but each machine responds. {advice}");
        } else if self.is_kubeadm() {
            refusal.steps.insert(0, moved_manifest_hint());
        }
        refusal
    }

    fn absent_etcd_advice(&self) -> String {
        let definition = if self.is_kubeadm() {
            moved_manifest_hint()
        } else {
            "Put its service or container back without starting it, so that its data can be checked.".to_owned()
        };
        format!(
            "{definition} Then run this command again, and do not call that member destroyed. To give up the machine and its data instead, shut it down first."
        )
    }

    /// Checks whether a member responds. Uses the observation if it includes the member, and otherwise
    /// connects to the member's ports.
    async fn probe(&self, member: &Member) -> Response {
        if let Some(observed) = member.find_in(&self.context.observation) {
            // A member that demands a login but cannot process one is running too.
            let is_running = observed.answered()
                || observed.cannot_serve_login()
                || observed.peer_tls.value().is_some();
            return match is_running {
                true => Response::Running,
                false => Response::Silent,
            };
        }
        let (peer_urls, client_urls) = (&member.record.target.peer_urls, self.client_urls(member));
        let peers = peer_urls.iter().map(|url| self.probe_peer_port(url));
        let clients = client_urls.iter().map(|url| self.probe_client_port(url));
        let (peers, clients) = tokio::join!(join_all(peers), join_all(clients));
        let responses = peers.into_iter().chain(clients);
        responses.max().unwrap_or(Response::Silent)
    }

    /// Probes the peer port, which may be all that a member without a quorum serves.
    async fn probe_peer_port(&self, url: &str) -> Response {
        if self.context.cluster.is_peer_port_open(url).await {
            Response::Running
        } else {
            Response::Silent
        }
    }

    /// Tries a linearizable read, which succeeds only with a quorum.
    async fn probe_client_port(&self, url: &str) -> Response {
        let Ok(client) = self.context.cluster.connect(url).await else {
            return Response::Silent;
        };
        match client.read(/* serializable */ false).await {
            Ok(_) => Response::HasQuorum,
            // etcd checks the login only after a quorum has confirmed the read.
            Err(error) if error.probe_error_kind() == ProbeErrorKind::Auth => Response::HasQuorum,
            Err(_) => Response::Running,
        }
    }

    /// Returns the client URLs to probe. Most 3.5 releases store none in their files, so the fallback
    /// is the member's peer host with the client scheme and port of a reached member.
    fn client_urls(&self, member: &Member) -> Vec<String> {
        let parse = |url: &String| Endpoint::parse(url, /* default_tls */ true).ok();
        let mut reached = self.members.iter().filter(|other| other.node.is_some());
        let reached_client = reached.find_map(|m| parse(m.record.target.client_urls.first()?));
        let peer = member.record.target.peer_urls.first().and_then(parse);
        let (Some(mut fallback), Some(peer)) = (reached_client, peer) else {
            return Vec::new();
        };
        // Only URLs on the peer host are used. A loopback URL would lead to the node that connects.
        let mut urls = member.record.target.client_urls.clone();
        urls.retain(|url| parse(url).is_some_and(|endpoint| endpoint.host == peer.host));
        if urls.is_empty() {
            fallback.host = peer.host;
            urls.push(fallback.to_string());
        }
        urls
    }
}
