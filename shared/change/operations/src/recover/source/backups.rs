// SPDX-License-Identifier: Apache-2.0

//! Finds and verifies backups on this machine and the nodes, to suggest one if a recovery has no usable data.

use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use base::human::pluralize;
use cluster::backups::{self, Backup};

use etcd_files::DatabaseSummary;
use member_manager::DataPaths;
use planner::{Choice, Refusal, RefusalId};
use recovery::Evidence;

use super::distributions::has_own_procedure;
use crate::member_files::files::{
    append_checksum, check_database, local_error, run_blocking, state_if_sound,
};
use crate::member_files::workspace::Host;
use crate::member_files::workspace::Workspace;
use crate::recover::Recovery;

/// Each check downloads a file, so after either limit only the last backup of each history is checked.
const MAX_USABLE_BACKUPS: usize = 3;
const MAX_CHECKS: usize = 20;

pub(crate) const RESTORE_BEST: &str =
    "Restore the best backup that was found. The command first shows what that loses.";

struct CheckedBackups<'a> {
    /// The usable backup that was modified last.
    newest: Option<&'a Backup>,
    /// The results, as they are shown to the user.
    lines: Vec<String>,
    /// The usable backup with the highest revision, and that revision.
    best: Option<(&'a Backup, i64)>,
}

impl Recovery {
    /// Where `--snapshot` is unpacked. The copy is temporary, so a resumed run unpacks the file again.
    pub(crate) fn unpacked_snapshot(&self) -> PathBuf {
        self.copy_directory.path.join("unpacked.db")
    }

    /// The file of `--snapshot`, or its unpacked copy.
    pub(crate) fn snapshot_file(&self) -> Option<PathBuf> {
        let unpacked = Some(self.unpacked_snapshot()).filter(|path| path.exists());
        unpacked.or_else(|| self.record.choices.snapshot.clone())
    }

    /// Checks a snapshot. If it is in an archive, it is unpacked to `unpacked` first.
    pub(crate) async fn check_backup(
        &self,
        path: &Path,
        unpacked: &Path,
    ) -> Result<DatabaseSummary, ShownError> {
        let progress = self.context.progress("opening the snapshot", None);
        let (from, to) = (path.to_owned(), unpacked.to_owned());
        let is_archive = run_blocking(move || Ok(archive::unpack(&from, &to)?)).await?;
        drop(progress);
        check_database(if is_archive { unpacked } else { path }, &self.context).await
    }

    /// If the members' files are not enough, adds the backups that can be found to the refusal.
    pub(crate) async fn with_backup_advice(&self, mut refusals: Vec<Refusal>) -> Vec<Refusal> {
        let choices = &self.record.choices;
        let has_no_sound_voter =
            |evidence: Evidence| evidence.most_advanced_sound_voter().is_none();
        let needs_backup = |refusal: &&mut Refusal| match refusal.id {
            RefusalId::NoSource | RefusalId::NewerDataExists => true,
            // The distribution has its own recovery procedure, which needs one intact member.
            RefusalId::NotOursToChange if has_own_procedure(&self.context.observation) => {
                self.evidence().is_ok_and(has_no_sound_voter)
            }
            _ => false,
        };
        if choices.snapshot.is_none()
            && choices.source.is_none()
            && let Some(refusal) = refusals.iter_mut().find(needs_backup)
        {
            self.offer_backups(refusal).await;
        }
        refusals
    }

    /// Checks the newest backups, lists them in `refusal`, and advises the highest revision.
    async fn offer_backups(&self, refusal: &mut Refusal) {
        let backups = self.find_backups().await;
        refusal.steps.extend(backups::unreadable_note());
        if backups.is_empty() && !refusal.choices.is_empty() {
            return;
        }
        let checked = self.check_newest(&backups).await;
        let nodes = self.context.cluster.settings().nodes.all();
        let searched_nodes = nodes.iter().filter(|it| it.machine.is_ok()).count();
        let heading = match (checked.lines.is_empty(), searched_nodes == 0) {
            (true, true) => {
                "The snapshot directory has no backup. To search the nodes too, use `--ssh`."
            }
            (true, false) => "No backup was found in the usual directories.",
            (false, true) => {
                "The snapshot directory has these backups. To search the nodes too, use `--ssh`."
            }
            (false, false) => "These backups were found:",
        };
        let mut lines = [vec![heading.to_owned()], checked.lines].concat();
        // Once all data is gone, nothing on kubeadm's first node names the others.
        if searched_nodes == 1 {
            lines.push(
                "Only one node was searched. If the cluster has more, name each with `--ssh`."
                    .to_owned(),
            );
        }
        refusal.steps.push(lines.join("\n     "));
        let source_revision = self
            .evidence()
            .ok()
            .and_then(|evidence| Some(evidence.base(evidence.source()?).revision));
        if refusal.id == RefusalId::NewerDataExists
            && let Some((best, revision)) = checked.best
            && Some(revision) <= source_revision
        {
            let newest = checked.newest.unwrap_or(best).location();
            refusal.steps.push(format!(
                "None is offered, because none has a higher revision than the source. If the cluster was restored \
                 or created again, {newest} can still have newer data, which `kubectl etcd-health diff` shows."
            ));
        } else if let Some((backup, _)) = checked.best {
            if let Some(newest) = checked.newest.filter(|it| it.modified > backup.modified) {
                let place = newest.location();
                refusal.steps.push(format!(
                    "The newest is {place}. Use it instead if the cluster was restored or created again after \
                     the backup below, because their revisions then cannot be compared."
                ));
            }
            let advice = self.offer_restore(backup, refusal);
            let best = backup.location();
            let step = format!("The best is {best}, judging by its revision.{advice}");
            refusal.steps.push(step);
        }
    }

    /// Checks `backups` in order, up to the limits.
    async fn check_newest<'a>(&self, backups: &'a [Backup]) -> CheckedBackups<'a> {
        let current_copy = self.copy_directory.path.join("backup.db");
        let (mut lines, mut usable_count) = (Vec::new(), 0);
        let mut best: Option<(&Backup, i64)> = None;
        let (mut newest, mut newer_unread) = (None, None);
        for backup in backups {
            let has_enough = usable_count >= MAX_USABLE_BACKUPS || lines.len() >= MAX_CHECKS;
            if has_enough && !backup.ends_history {
                continue;
            }
            let _ = fs::remove_file(&current_copy);
            let checked = self.verify_and_read_revision(backup, &current_copy).await;
            let state = match &checked {
                Ok(revision) => format!("revision {revision}, sound"),
                Err(error) => {
                    let cause = error.causes().first();
                    let why = cause.map_or(error.message(), String::as_str);
                    if error.id() == Some(archive::UnpackError::NOT_READ) {
                        newer_unread = newer_unread.or(newest.is_none().then_some(backup));
                        format!("not checked: {why}")
                    } else {
                        format!("not usable: {why}")
                    }
                }
            };
            let (location, age) = (backup.location(), base::human::human_age(backup.modified));
            lines.push(format!("{location}: {age} old, {state}"));
            let Ok(revision) = checked else { continue };
            newest = newest.or(Some(backup));
            // Rank by revision, because copying a file can change its modification time.
            if best.is_none_or(|(_, highest)| revision > highest) {
                best = Some((backup, revision));
            }
            usable_count += 1;
        }
        let _ = fs::remove_file(&current_copy);
        if backups.len() > lines.len() {
            let rest = pluralize((backups.len() - lines.len()) as u64, "older file");
            lines.push(format!("not checked: {rest}"));
        }
        if let Some(unread) = newer_unread {
            lines.push(format!(
                "{} is newer than any sound one. Unpack it and name it with `recover --snapshot` before you accept an older backup.",
                unread.location()
            ));
        }
        CheckedBackups {
            lines,
            best,
            newest,
        }
    }

    /// The backup at `path` on `node`, which a refusal has offered. It is downloaded to a temporary file, so
    /// that a dry run or a declined plan leaves no Secret on this machine.
    pub(super) async fn fetch_named_backup(
        &self,
        node: &str,
        path: &str,
    ) -> Result<DatabaseSummary, ShownError> {
        let is_named = |it: &Backup| {
            it.path == path && self.node_of_backup(it).is_some_and(|it| it.has_name(node))
        };
        let Some(backup) = self.find_backups().await.into_iter().find(is_named) else {
            return Err(ShownError::usage(format!(
                "no backup {path:?} was found in the usual directories of a node named {node:?}"
            ))
            .with_hint("reach that node with `--ssh`, or copy the file to this machine"));
        };
        let copy = self.unpacked_snapshot();
        // Like a file on this machine, it is compared with the cluster once the members have been read.
        let summary = self.fetch_and_check(&backup, &copy).await?;
        if summary.has_checksum || !backup.is_kubeadm_copy() || state_if_sound(&summary).is_none() {
            return Ok(summary);
        }
        append_checksum(&copy).await?;
        check_database(&copy, &self.context).await
    }

    fn node_of_backup(&self, backup: &Backup) -> Option<cluster::access::DiscoveredNode> {
        let name = backup.node.as_ref()?.name();
        let mut nodes = self.context.cluster.settings().nodes.all().into_iter();
        nodes.find(|it| it.machine.as_ref().is_ok_and(|it| it.name() == name))
    }

    /// Adds the command to restore `backup`, and returns advice on its file.
    fn offer_restore(&self, backup: &Backup, refusal: &mut Refusal) -> String {
        // The distribution restores backups with its own procedure, so no `recover` command is offered.
        if refusal.id == RefusalId::NotOursToChange {
            return " Restore it on that node, or copy it to the same path on another.".to_owned();
        }
        let mut path = PathBuf::from(&backup.path);
        if backup.node.is_some() {
            let node = self.node_of_backup(backup);
            let Some(name) = node.as_ref().and_then(|it| it.name()) else {
                return " Copy it to this machine, and name it with `recover --snapshot`."
                    .to_owned();
            };
            path = format!("{name}:{}", backup.path).into();
        }
        let command = self.rerun_command("recover", |flags| {
            flags.snapshot = Some(path);
            // Drop the flags that the user gave for a recovery from the members' files. They include the
            // consent to a loss, because the user has not yet seen what restoring the backup would lose.
            flags.salvage = false;
            flags.auth_was_off = false;
            flags.accept_data_loss = false;
        });
        if refusal.choices.is_empty() {
            refusal.commands.insert(0, command.into());
        } else {
            refusal
                .choices
                .push(Choice::new(RESTORE_BEST, [command.into()]));
        }
        String::new()
    }

    /// Checks a backup's file. A backup on a node is downloaded, and is left unpacked at `copy`.
    async fn fetch_and_check(
        &self,
        backup: &Backup,
        copy: &Path,
    ) -> Result<DatabaseSummary, ShownError> {
        let Some(node) = &backup.node else {
            return self.check_backup(Path::new(&backup.path), copy).await;
        };
        let node = Workspace::new(
            node.clone(),
            Host::Node,
            DataPaths::default(),
            &self.record.stamp,
        );
        let path = self.copy_directory.path.join("download");
        crate::steps::check_space(&self.copy_directory.path, backup.bytes)
            .map_err(engine::Failure::into_error)?;
        let progress = self.context.progress("reading a backup", Some(0));
        let copied = node
            .download(&backup.path, backup.bytes, &path, &progress)
            .await?;
        copied.map_err(|error| node.error("read it", error))?;
        drop(progress);
        let summary = self.check_backup(&path, copy).await;
        // `copy` exists if the download was an archive. The archive is then deleted, because those of
        // RKE1 hold private keys.
        let moved = match copy.exists() {
            true => fs::remove_file(&path),
            false => fs::rename(&path, copy),
        };
        moved.map_err(local_error(&path))?;
        summary
    }

    /// Fails unless the backup can be restored. A backup from a node is left at `copy`, as a plain snapshot.
    async fn verify_and_read_revision(
        &self,
        backup: &Backup,
        copy: &Path,
    ) -> Result<i64, ShownError> {
        let summary = self.fetch_and_check(backup, copy).await?;
        let database = state_if_sound(&summary)
            .ok_or_else(|| ShownError::failed("it is damaged or is not a snapshot"))?;
        if !self.is_backup_of_this_cluster(&summary) {
            return Err(ShownError::failed(
                "it belongs to another cluster, or to members that were not found",
            ));
        }
        if !summary.has_checksum {
            if !backup.is_kubeadm_copy() {
                return Err(ShownError::failed(
                    "it has no checksum, so it may be truncated",
                ));
            }
            append_checksum(copy).await?;
        }
        Ok(database.revision)
    }

    /// Whether a backup shares a member id or a peer URL with this cluster. A search can also find the
    /// backups of other clusters.
    fn is_backup_of_this_cluster(&self, summary: &DatabaseSummary) -> bool {
        let Some(identity) = &summary.identity else {
            return false;
        };
        let members = || self.members.iter();
        let shares_peer_url = members().any(|member| member.is_listed_in(&identity.members));
        // Require a WAL, because `is_of_this_cluster` accepts every database if no WAL was read.
        let was_log_read = members().any(|member| member.files.log_owner().is_some());
        shares_peer_url || (was_log_read && self.is_of_this_cluster(identity))
    }

    async fn find_backups(&self) -> Vec<Backup> {
        let servers = self.members.iter().flat_map(|member| &member.server);
        let configured =
            Vec::from_iter(servers.filter_map(|server| server.get("etcd-snapshot-dir")));
        backups::in_usual_places(
            self.context.cluster.settings(),
            &self.context.options.snapshot_dir(),
            &configured,
        )
        .await
    }
}
