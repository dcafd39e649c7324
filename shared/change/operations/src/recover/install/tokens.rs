// SPDX-License-Identifier: Apache-2.0

//! The tokens and the certificates of RKE2 and k3s servers in a recovery. The restored data has its own CAs and
//! keys, which only the token that it was written with decrypts.

use node_helper::Command;
use std::path::Path;

use base::error::ShownError;
use engine::{Failure, refuse};
use planner::{Refusal, RefusalId};
use recovery::fit::{Aspect, Check};

use crate::recover::Recovery;
use crate::recover::evidence::member::Member;

/// Below `data-dir`. A server does not start while files in these differ from the datastore's and are newer.
const CREDENTIALS: [&str; 2] = ["server/cred", "server/tls"];
/// Between them, these show whether the servers have the same credentials. They hold no secret.
const AUTHORITIES: [&str; 2] = ["server/tls/etcd/server-ca.crt", "server/tls/server-ca.crt"];

/// No flag overrides this, because the restore could only fail.
pub(crate) fn check_tokens(checks: &[Check], next: &str) -> Result<(), Failure> {
    let faults = checks.iter().filter(|it| it.aspect == Aspect::ServerToken);
    let refusals = faults.filter_map(|check| {
        let sentence = format!("on {}, {}", check.nodes.join(", "), check.detail);
        let remedy = format!("{} {next}", check.remedy.as_ref()?);
        let sentence = base::terminal::printable(&sentence);
        Some(Refusal {
            override_flag: None,
            ..Refusal::new(RefusalId::BackupDoesNotFit, sentence, remedy)
        })
    });
    Failure::check_refusals(refusals.collect())
}

impl Recovery {
    /// This needs no data, so it also covers a source that is not known before the members have stopped.
    pub(crate) async fn check_restore_token(&self) -> Result<(), Failure> {
        let first = self.first_member();
        let (Some(server), Some(workspace)) = (&first.server, &first.workspace) else {
            return Ok(());
        };
        let token = server.reset_token(&*workspace.machine).await;
        if token.text.is_some() {
            return Ok(());
        }
        let sentence = format!(
            "the restore needs the cluster's token, but {} is missing or empty on the node of {}",
            token.place,
            first.name()
        );
        let remedy = "copy that file from another server or from a backup";
        refuse(Refusal::new(RefusalId::CannotRecoverHere, sentence, remedy))
    }

    pub(super) async fn check_recovered_tokens(&self, next: &str) -> Result<(), Failure> {
        check_tokens(
            &self.fit_of(&self.record.recovered_data()?.snapshot).await?,
            next,
        )
    }

    /// The operator may have given the servers the backup's token, with which they cannot start on their own data.
    pub(super) async fn warn_of_changed_tokens(&self) {
        let path = self.builder().overwritten_snapshot_path();
        if !self.is_restored_by_operator() || !path.exists() {
            return;
        }
        for check in self.fit_of(&path).await.unwrap_or_default() {
            if check.aspect == Aspect::ServerToken && check.remedy.is_some() {
                let (nodes, detail) = (check.nodes.join(", "), check.detail);
                self.context.warn(&format!("on {nodes}, {detail}. Put this cluster's own token back, and run `systemctl daemon-reload`. The server fails until then."));
            }
        }
    }

    async fn fit_of(&self, path: &Path) -> Result<Vec<Check>, ShownError> {
        if !path.exists() {
            return Ok(Vec::new());
        }
        let servers = self.api_servers().await;
        Ok(servers
            .profile_of(path)
            .await?
            .map(|it| servers.compare(&it))
            .unwrap_or_default())
    }

    /// Sets aside the credentials of each server that has other CAs than the restored one. It gets the backup's when
    /// it joins. The members are then found again, with the certificate that is left.
    pub(super) async fn adopt_restored_credentials(&mut self) -> Result<(), Failure> {
        let Some(restored) = authorities(self.first_member()).await else {
            return Ok(());
        };
        for (position, node) in self.locked_nodes() {
            let member = &self.members[position];
            if !self.has_new_data(node)
                && authorities(member).await.is_some_and(|it| it != restored)
            {
                for (path, aside) in self.credential_paths(member) {
                    self.rename_once(member, &path, &aside).await?;
                }
            }
        }
        self.context.cluster.observe_without_hashes().await?;
        Ok(())
    }

    /// Reverses that for a rollback.
    pub(super) async fn return_credentials(&self, member: &Member) -> Result<(), Failure> {
        for (path, aside) in self.credential_paths(member) {
            let (_, workspace) = member.node_and_workspace()?;
            if workspace.metadata(&aside).await?.is_some()
                && workspace.metadata(&path).await?.is_none()
            {
                workspace.run_helper(Command::rename(&aside, &path)).await?;
            }
        }
        Ok(())
    }

    fn credential_paths(&self, member: &Member) -> Vec<(String, String)> {
        let paths = member
            .server
            .iter()
            .flat_map(|server| CREDENTIALS.map(|it| server.data_path(it)));
        paths
            .map(|path| (path.clone(), format!("{path}.before-{}", self.record.stamp)))
            .collect()
    }

    async fn rename_once(&self, member: &Member, from: &str, to: &str) -> Result<(), Failure> {
        let (_, workspace) = member.node_and_workspace()?;
        if workspace.metadata(from).await?.is_some() && workspace.metadata(to).await?.is_none() {
            workspace.run_helper(Command::rename(from, to)).await?;
            self.context
                .note(&format!("renamed {from} of {} to {to}", member.name()));
        }
        Ok(())
    }
}

/// Returns `None` if the server has none.
async fn authorities(member: &Member) -> Option<String> {
    let (server, machine) = member.server.as_ref().zip(member.machine.as_ref())?;
    let mut text = String::new();
    for path in AUTHORITIES {
        text += &machine
            .read_text(&server.data_path(path))
            .await
            .unwrap_or_default();
    }
    (!text.is_empty()).then_some(text)
}
