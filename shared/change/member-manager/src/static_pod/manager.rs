// SPDX-License-Identifier: Apache-2.0

//! Implements [`MemberManager`] for a static pod by moving its manifest.
//!
//! The *active* manifest is in the kubelet's directory. Moving it out stops the member and makes it
//! the *stopped* manifest. The new manifest is *staged* next to that one, and moving it in starts the
//! member. The *template* is the manifest on which the new one is based. The *runner* runs the node helper,
//! and the *observer* watches and stops the pod.

use std::rc::Rc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::stop_flag::StopFlag;
use node_helper::{Command, Outcome};
use planner::RefusalId;
use serde_json::json;

use super::manifest::Manifest;
use super::manifest_edit::edit_manifest;
use super::manifest_files::Manifests;
use super::node::StaticPodNode;
use super::{names, script};
use crate::command_line::has_join_settings;
use crate::data::{self, DataPaths};
use crate::quota::{Direction, QuotaChange, QuotaPlan};
use crate::view::NodeView;
use crate::{
    DataAccess, JoinSettings, Leftover, LeftoverKind, MemberData, MemberDefinition, MemberManager,
    NodeError, NodeStep, WaitFor,
};

/// A kubelet that cannot watch its directory polls it every 20 s, and the pod then has 30 s to exit.
const STOP_DEADLINE: Duration = Duration::from_secs(150);
const READY_DEADLINE: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// If the database is still locked this long after the pod disappeared, another process holds the lock.
const UNLOCK_DEADLINE: Duration = Duration::from_secs(20);

#[async_trait(?Send)]
impl MemberManager for StaticPodNode {
    fn description(&self) -> String {
        format!("static pod \"etcd\" on node {}", self.node)
    }

    /// Adopts the ID of an interrupted operation (a run), so that `release` removes its helper pods.
    fn set_run_id(&mut self, run: &str) {
        self.observer.set_run_id(run);
    }

    async fn observe(&self) -> Result<NodeView, NodeError> {
        self.view().await
    }

    fn clear_cache(&self) {
        self.invalidate_data_cache();
        self.observer.clear_cache();
    }

    async fn definition(&self, join: &JoinSettings) -> Result<MemberDefinition, NodeError> {
        let manifests = self.manifests().await?;
        let template = self.template(&manifests)?;
        let after = edit_manifest(template, join).map_err(|error| self.unexpected(error))?;
        let file = manifests.file_name().to_owned();
        let paths = template.data_paths().ok();
        let member_dir = paths.map(|paths| paths.member_dir());
        Ok(MemberDefinition {
            definition: json!({ "path": names::active_manifest_path(&file), "manifest": template.text }),
            rescue_before: script::rescue_script(&file, &template.text, member_dir.as_deref()),
            rescue_after: script::rescue_script(&file, &after, /* required_dir */ None),
            was_running: !manifests.active.is_empty(),
            name: file,
            ..MemberDefinition::default()
        })
    }

    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError> {
        let (manifests, paths) = self.manifests_and_paths().await?;
        // If the kubelet starts etcd with its old settings and no data, it may create a new cluster.
        let moves_data = matches!(access, DataAccess::SetAside | DataAccess::Archive);
        if moves_data && !manifests.active.is_empty() {
            return Err(self.foreign_manifest_error());
        }
        // The kubelet creates a missing data directory only for a pod that it runs.
        if matches!(access, DataAccess::Lock) && manifests.active.is_empty() {
            self.adopt_moved_manifest(&manifests).await?;
            data::create_data_dir(&*self.runner, &paths).await?;
        }
        self.invalidate_data_cache();
        let runner = Rc::clone(&self.runner);
        Ok(Some(MemberData { runner, paths }))
    }

    async fn release(&self) -> Result<(), NodeError> {
        self.runner.stop_lock_holder().await?;
        self.invalidate_data_cache();
        let manifests = self.manifests().await?;
        let Some(template) = manifests.template() else {
            return Ok(());
        };
        let paths = self.mount_manifest_paths(template).await?;
        data::remove_run_files(self.runner.as_ref(), &paths).await?;
        self.observer.remove_helper_pods().await;
        Ok(())
    }

    /// Moves the active manifest out, waits for etcd to exit, and starts the lock holder: a helper
    /// process that keeps etcd's database locked. Refuses if the manifest has changed since the plan.
    async fn stop(&self) -> Result<(), NodeError> {
        let (manifests, paths) = self.manifests_and_paths().await?;
        self.deactivate_manifest(&manifests).await?;
        self.observer.stop(&manifests.api_servers).await;
        self.wait_until_stopped(Some(&paths)).await?;
        data::lock_database(self.runner.as_ref(), &paths).await
    }

    /// Unlocks the database, stages the new manifest, and renames the old one with the timestamp `stamp`.
    async fn write_join_settings(&self, join: &JoinSettings, stamp: &str) -> Result<(), NodeError> {
        let manifests = self.manifests().await?;
        let mut active = manifests.active.iter().map(|(_, manifest)| manifest);
        if active.any(|manifest| !has_join_settings(&manifest.config().flags, join)) {
            // Keep the database locked, so that this pod cannot open it.
            return Err(self.foreign_manifest_error());
        }
        self.runner.stop_lock_holder().await?;
        self.invalidate_data_cache();
        let manifests = self.manifests().await?;
        // Check again, now that the database is unlocked. An active manifest with the join settings
        // means that an interrupted run has already started the member.
        if let Some((_, manifest)) = manifests.active.first() {
            if has_join_settings(&manifest.config().flags, join) {
                return self.back_up_old_manifest(&manifests, stamp).await;
            }
            return Err(self.foreign_manifest_error());
        }
        if !can_reuse_staged(&manifests, join) {
            let template = self.template(&manifests)?;
            let text = edit_manifest(template, join).map_err(|error| self.unexpected(error))?;
            let staged = names::staged_manifest_path();
            let stopped = names::stopped_manifest_path();
            let write = Command::write(&staged, text).like(&stopped);
            self.runner
                .execute(Command::mkdir(names::BACKUP_DIR).then(write))
                .await?;
        }
        self.back_up_old_manifest(&manifests, stamp).await
    }

    /// Unlocks the database, and makes the staged manifest active, or the stopped one if none is staged.
    async fn start(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        self.runner.stop_lock_holder().await?;
        self.invalidate_data_cache();
        let manifests = self.manifests().await?;
        if let Some((_, current)) = manifests.active.first() {
            // An active manifest means that the move is done, unless a different manifest is still staged. In
            // that case someone else added the active manifest, and etcd would create a new cluster if it
            // started with the old settings and no data.
            let differs = |staged: &Manifest| staged.config() != current.config();
            if manifests.staged.as_ref().is_some_and(differs) {
                return Err(self.foreign_manifest_error());
            }
            return Ok(());
        }
        let from = if manifests.staged.is_some() {
            names::staged_manifest_path()
        } else if manifests.stopped.is_some() {
            names::stopped_manifest_path()
        } else {
            return Err(self.unexpected("its manifest is gone"));
        };
        self.move_manifest(&from, &names::active_manifest_path(&saved.name))
            .await
    }

    /// Makes the backup with `stamp` the stopped manifest again, and backs up the new manifest.
    /// Does nothing if there is no such backup.
    async fn undo_join_settings(&self, _: &MemberDefinition, stamp: &str) -> Result<(), NodeError> {
        self.invalidate_data_cache();
        let manifests = self.manifests().await?;
        let original = names::backup_manifest_path(stamp);
        if !manifests.backups.contains(&original) {
            return Ok(());
        }
        let stopped = names::stopped_manifest_path();
        let backup = names::backup_manifest_path(&base::stamp::stamp(jiff::Timestamp::now()));
        let rename = |from: &str, to: &str| self.runner.execute(Command::rename(from, to));
        // The new manifest is the stopped one if it was ever started, and otherwise still staged.
        if manifests.stopped.is_some() {
            rename(&stopped, &backup).await?;
        } else if manifests.staged.is_some() {
            rename(&names::staged_manifest_path(), &backup).await?;
        }
        rename(&original, &stopped).await
    }

    /// Unlocks the database, and moves the stopped manifest back if it was active before the run.
    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        self.runner.stop_lock_holder().await?;
        self.invalidate_data_cache();
        let manifests = self.manifests().await?;
        if !saved.was_running || manifests.stopped.is_none() {
            return Ok(());
        }
        if !manifests.active.is_empty() {
            return Err(self.unexpected(format!(
                "someone has put a manifest into {}: the stopped one stays in {}",
                names::MANIFEST_DIR,
                names::stopped_manifest_path()
            )));
        }
        let to = names::active_manifest_path(&saved.name);
        self.move_manifest(&names::stopped_manifest_path(), &to)
            .await
    }

    async fn halt(&self) -> Result<(), NodeError> {
        let manifests = self.manifests().await?;
        let data = match self.template(&manifests)?.data_paths() {
            Ok(paths) => Some(self.mount_paths(paths).await?),
            Err(_) => None,
        };
        self.deactivate_manifest(&manifests).await?;
        self.observer.kill(&manifests.api_servers).await;
        self.wait_until_stopped(data.as_ref()).await
    }

    async fn restart(&self) -> Result<(), NodeError> {
        let manifests = self.manifests().await?;
        self.adopt_moved_manifest(&manifests).await?;
        if manifests.staged.is_some() {
            return Err(self.unexpected("an unfinished replacement has prepared another manifest"));
        }
        if !manifests.active.is_empty() {
            self.stop().await?;
        }
        let name = manifests.file_name().to_owned();
        self.start(&MemberDefinition {
            name,
            ..MemberDefinition::default()
        })
        .await?;
        if manifests.active.is_empty() {
            self.observer
                .announce_manifest(&manifests.api_servers)
                .await;
        }
        Ok(())
    }

    async fn plan_quota(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        self.quota_plan(bytes).await
    }

    async fn change_quota(
        &self,
        change: &QuotaChange,
        direction: Direction,
    ) -> Result<(), NodeError> {
        self.restart_with_quota(change.as_file_edit(&self.description())?, direction)
            .await
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        self.observer.log(lines).await
    }

    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError> {
        let (manifests, paths) = self.manifests_and_paths().await?;
        self.invalidate_data_cache();
        let backup = |path| Leftover::at_path(LeftoverKind::Definition, "the manifest", path);
        let mut leftovers = Vec::from_iter(manifests.backups.into_iter().map(backup));
        for path in self.inspect_data(&paths).await?.view.set_aside {
            leftovers.push(Leftover::at_path(LeftoverKind::Data, "the data in", path));
        }
        leftovers.extend(data::list_copies(self.runner.as_ref(), &paths).await?);
        Ok(leftovers)
    }

    async fn pod_image(&self) -> Result<Option<String>, NodeError> {
        let manifests = self.manifests().await?;
        let image = manifests.template().and_then(Manifest::image);
        Ok(image.map(str::to_owned))
    }

    fn manual_commands(&self, step: NodeStep<'_>) -> Vec<String> {
        let cache = self.cache.borrow();
        let manifest = cache.initial_manifest.as_deref().and_then(Manifest::parse);
        if let NodeStep::Recreate { new, .. } = step
            && manifest.is_some_and(|it| has_join_settings(&it.config().flags, new))
        {
            return script::start_commands(&self.node, cache.manifest_file.as_deref());
        }
        let mut commands =
            script::manual_commands(&self.node, cache.manifest_file.as_deref(), step);
        // A kubelet whose API server needs this member would hang before it acts on the moved manifest.
        if matches!(step, NodeStep::Stop) && cache.restarts_kubelet == Some(true) {
            commands
                .push("crictl ps -q --name '^kube-apiserver$' | xargs -r crictl stop".to_owned());
            commands.push("systemctl try-restart kubelet".to_owned());
        }
        commands
    }

    /// Waits until the node is Ready and its API server answers, and may restart the kubelet to end that
    /// server's crash-loop back-off. Returns `None` if the node has no API server.
    async fn has_working_api_server(&self) -> bool {
        let Ok(manifests) = self.manifests().await else {
            return false;
        };
        let servers = &manifests.api_servers;
        match &servers.local.address {
            Some(address) => self
                .observer
                .readiness(servers, address, WaitFor::ApiServer)
                .await
                .is_ok(),
            None => false,
        }
    }

    async fn wait_ready(&self, goal: WaitFor, stop: &StopFlag) -> Option<Result<String, String>> {
        let node = &self.node;
        let servers = match self.manifests().await {
            Ok(manifests) => manifests.api_servers,
            Err(error) => {
                let why = format!("cannot check whether node {node} is Ready: {error}");
                return Some(Err(why));
            }
        };
        // A node that only runs etcd has no API server and need not be part of the cluster.
        let address = servers.local.address.as_deref()?;
        self.observer.end_back_off(&servers).await;
        let began = Instant::now();
        loop {
            let Err(reason) = self.observer.readiness(&servers, address, goal).await else {
                return Some(Ok(match goal {
                    WaitFor::ApiServer => format!("the API server of node {node} answers"),
                    WaitFor::Node => format!("node {node} is Ready and its API server answers"),
                }));
            };
            if stop.is_set() || began.elapsed() > READY_DEADLINE {
                return Some(Err(format!(
                    "etcd is healthy, but node {node} has not recovered yet: {reason}. The kubelet can wait \
                     up to five minutes before it restarts the API server. To skip that wait, run this \
                     on the node:\n  sudo systemctl restart kubelet"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl StaticPodNode {
    async fn deactivate_manifest(&self, manifests: &Manifests) -> Result<(), NodeError> {
        self.invalidate_data_cache();
        if let Some((file, manifest)) = manifests.active.first() {
            if let Some(obstacle) = manifests.obstacles.first() {
                return Err(obstacle.clone().into_refusal().into());
            }
            let planned = self.cache.borrow().initial_manifest.clone();
            if planned.is_some_and(|planned| planned != manifest.text) {
                return Err(Self::refused(
                    RefusalId::ManifestEdited,
                    format!(
                        "{}: someone has changed \"{}\" since the plan was made",
                        self.description(),
                        names::active_manifest_path(file)
                    ),
                    "review the change, then run the command again to get a new plan",
                ));
            }
            let from = names::active_manifest_path(file);
            let to = names::stopped_manifest_path();
            self.move_manifest(&from, &to).await?;
        }
        Ok(())
    }

    /// Waits until the pod is gone, and then up to `UNLOCK_DEADLINE` for etcd to unlock the database. If this
    /// tool holds the lock, etcd has already released it.
    async fn wait_until_stopped(&self, paths: Option<&DataPaths>) -> Result<(), NodeError> {
        let began = Instant::now();
        let mut gone_since = None;
        while began.elapsed() < STOP_DEADLINE {
            if self.observer.pod().await?.is_some() {
                gone_since = None;
            } else {
                let Some(database) = paths.map(DataPaths::database) else {
                    return Ok(());
                };
                let since: &mut Instant = gone_since.get_or_insert_with(Instant::now);
                let may_be_exiting = since.elapsed() < UNLOCK_DEADLINE;
                if !may_be_exiting
                    || self.is_unlocked_or_missing(&database).await?
                    || self.runner.is_database_locked_by_us().await?
                {
                    // If another process holds the lock, `lock_database` reports it.
                    return Ok(());
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(Self::refused(
            RefusalId::KubeletSilent,
            format!(
                "{} is still there {} s after its manifest was taken out of {}",
                self.description(),
                STOP_DEADLINE.as_secs(),
                names::MANIFEST_DIR
            ),
            "check the node's kubelet with `systemctl status kubelet`. If it cannot reach an API server, stop etcd's process on the node",
        ))
    }

    async fn is_unlocked_or_missing(&self, database: &str) -> Result<bool, NodeError> {
        if self.runner.is_missing(database).await? {
            return Ok(true);
        }
        let lines = self.runner.send(Command::test_lock(database)).await?;
        Ok(matches!(lines.first(), Some(Outcome::Lock { .. })))
    }

    fn foreign_manifest_error(&self) -> NodeError {
        self.unexpected(format!(
            "someone has put a manifest into {} meanwhile: move it away, then resume",
            names::MANIFEST_DIR
        ))
    }

    /// Renames the stopped manifest to a backup. Uses the current time if `stamp` is taken.
    async fn back_up_old_manifest(
        &self,
        manifests: &Manifests,
        stamp: &str,
    ) -> Result<(), NodeError> {
        if manifests.stopped.is_none() {
            return Ok(());
        }
        let mut to = names::backup_manifest_path(stamp);
        if manifests.backups.contains(&to) {
            to = names::backup_manifest_path(&base::stamp::stamp(jiff::Timestamp::now()));
        }
        let stopped = names::stopped_manifest_path();
        self.runner.execute(Command::rename(&stopped, &to)).await
    }

    /// Moves a manifest into or out of the kubelet's directory. Never replaces a file.
    async fn move_manifest(&self, from: &str, to: &str) -> Result<(), NodeError> {
        if !self.runner.has_separate_mounts() {
            return self
                .runner
                .execute(Command::mkdir(names::BACKUP_DIR).then(Command::rename(from, to)))
                .await;
        }
        // A helper pod mounts the two directories separately, and a rename cannot cross mounts. So copy,
        // verify and delete instead. The kubelet ignores the temporary names, which start with a dot.
        let directory = from.rsplit_once('/').map_or("", |(directory, _)| directory);
        let now = jiff::Timestamp::now().as_millisecond();
        let hidden_original = format!("{directory}/.kubectl-etcd-moved-{now}");
        let lines = self.runner.query(Command::stat(from)).await?;
        let Some(Outcome::Stat(stat)) = lines.first() else {
            return Err(self.unexpected(format!("cannot read the size of {from}")));
        };
        let commands = [
            Command::copy(from, to).like(from).if_new(),
            Command::rename(from, &hidden_original),
            Command::compare_part(&hidden_original, to, 0, stat.size_bytes),
            Command::release(&hidden_original),
        ];
        self.runner.execute(commands.into_iter().collect()).await
    }
}

/// Whether the staged manifest has the join settings, and equals the edited stopped manifest if there is one.
/// A manifest that an earlier replacement staged may have an old image and old flags.
fn can_reuse_staged(manifests: &Manifests, join: &JoinSettings) -> bool {
    let Some(staged) = &manifests.staged else {
        return false;
    };
    if let Some(stopped) = &manifests.stopped
        && let Ok(wanted) = edit_manifest(stopped, join)
        && wanted != staged.text
    {
        return false;
    }
    has_join_settings(&staged.config().flags, join)
}
