// SPDX-License-Identifier: Apache-2.0

//! `--salvage`: rebuilds the data to restore (the source) from local copies of damaged files. `plan_salvage`
//! plans the result, and `run_salvage` writes it as a snapshot once the members are stopped.

use std::path::{Path, PathBuf};

use base::error::ShownError;
use engine::{Failure, refuse};
use planner::{Refusal, RefusalId};
use recovery::{Evidence, Lineage, SalvageFacts};
use salvage::{
    Options, ProgressCallback, Replay, STAGED_DATABASE, STAGED_LOG, Salvage, SalvageCompleteness,
    SalvageError, Summary,
};

use crate::member_files::files::{local_error, run_blocking, state_if_sound, to_listed_member};
use crate::recover::Recovery;
use crate::recover::record::Salvaged;

impl Recovery {
    /// The planned salvage. The field is `None` if none was attempted, and an error if it was refused.
    pub(crate) fn salvage(&self) -> Option<&Salvage> {
        self.salvage.as_ref()?.as_ref().ok()
    }

    /// With `--salvage`, searches the copied files for data, unless the sound files are enough.
    pub(crate) async fn plan_salvage(&mut self) -> Result<(), ShownError> {
        self.salvage = None;
        if !self.record.choices.salvage {
            return Ok(());
        }
        let evidence = self.evidence()?;
        let paths = self.salvage_inputs(&evidence);
        if paths.is_empty() {
            return Ok(());
        }
        let options = Options {
            replay: Replay::Possible,
            auth_was_off: self.record.choices.auth_was_off,
        };
        let read = move |on_progress: ProgressCallback<'_>| {
            Ok(Salvage::read(&paths, options, on_progress))
        };
        self.salvage = Some(match self.run_with_progress(read).await? {
            Ok(salvage) => Ok(salvage),
            Err(error) => Err(refusal_of(error)?),
        });
        Ok(())
    }

    /// Whether a salvage of these files would find no record to begin with.
    pub(crate) async fn has_nothing_to_salvage(&self, evidence: &Evidence) -> bool {
        let paths = self.salvage_inputs(evidence);
        let options = Options {
            replay: Replay::Possible,
            auth_was_off: true,
        };
        let read = move |on_progress: ProgressCallback<'_>| {
            Ok(Salvage::read(&paths, options, on_progress).err())
        };
        matches!(
            self.run_with_progress(read).await,
            Ok(Some(SalvageError::NoRecords))
        )
    }

    /// Whether `--salvage` would have files to work on.
    pub(crate) fn may_be_salvaged(&self) -> bool {
        self.evidence()
            .is_ok_and(|evidence| !self.salvage_inputs(&evidence).is_empty())
    }

    /// Returns the copied files that share the source's history, and the `--snapshot` file. The
    /// result is empty if a salvage has nothing to gain.
    fn salvage_inputs(&self, evidence: &Evidence) -> Vec<PathBuf> {
        if !evidence.may_gain_from_salvage() {
            return Vec::new();
        }
        let members = self.members.iter().zip(&evidence.candidates);
        let requested = evidence.requested_source;
        let mut paths = Vec::new();
        for (position, (member, candidate)) in members.enumerate() {
            let files = &member.files;
            let is_selected = requested.is_none_or(|only| only == position);
            let has_files = files.summary.is_some();
            if !is_selected || !has_files || candidate.history == Lineage::Different {
                continue;
            }
            // If the database has a CORRUPT alarm, use only the member's WAL. Such a database passes the file
            // check, but is missing from `candidate`.
            let looks_sound = files.database().and_then(state_if_sound).is_some();
            let has_corrupt_alarm = looks_sound && candidate.database.is_none();
            let has_wal = files.log_owner().is_some();
            if !has_corrupt_alarm {
                paths.push(files.directory.clone());
            } else if has_wal {
                paths.push(files.directory.join("wal"));
            }
        }
        if !paths.is_empty() {
            paths.extend(self.snapshot_file());
        }
        paths
    }

    pub(crate) fn salvage_facts(&self) -> Option<SalvageFacts> {
        let salvage = self.salvage()?;
        Some(facts_of(salvage, &salvage.summary()))
    }

    /// Returns the salvage's expected result for the plan, and writes its list of keys to review.
    pub(crate) fn expected_salvage(&self) -> Result<Option<Salvaged>, ShownError> {
        let salvage = self.salvage();
        (salvage.map(|salvage| self.write_review_file(salvage, salvage.summary()))).transpose()
    }

    fn write_review_file(
        &self,
        salvage: &Salvage,
        summary: Summary,
    ) -> Result<Salvaged, ShownError> {
        let snapshot = self.builder().recovered_snapshot_path();
        let path = snapshot.with_extension("review.txt");
        let review_file = (summary.keys_to_review > 0).then_some(path);
        if let Some(path) = &review_file {
            salvage.write_review(path)?;
        }
        Ok(Salvaged {
            summary: self.with_member_names(summary),
            review_file,
        })
    }

    /// Names each file by its member, because the path of a temporary copy means nothing to the user.
    fn with_member_names(&self, mut summary: Summary) -> Summary {
        for name in summary.files_mut() {
            for member in &self.members {
                if let Ok(file) = Path::new(&name).strip_prefix(&member.files.directory) {
                    *name = format!("member/{} of {}", file.display(), member.name());
                }
            }
            if let Some(given) = &self.record.choices.snapshot
                && Path::new(&name) == self.unpacked_snapshot()
            {
                *name = given.display().to_string();
            }
        }
        summary
    }

    /// Chooses the refusal to show. A `blocker` that is not about missing data comes first, and then the
    /// refusal of a failed salvage. Otherwise returns `blocker`, with the advice to add `--salvage` if that
    /// could recover the missing data and the user has not chosen a `--snapshot` to restore.
    pub(crate) fn with_salvage_advice(
        &self,
        blocker: Option<Refusal>,
        evidence: &Evidence,
    ) -> Option<Refusal> {
        let is_about_missing_data = |refusal: &Refusal| {
            matches!(refusal.id, RefusalId::NoSource | RefusalId::NewerDataExists)
        };
        let choices = &self.record.choices;
        match (&self.salvage, blocker) {
            (_, Some(other)) if !is_about_missing_data(&other) => Some(other),
            (Some(Err(mixed)), _)
                if mixed.id == RefusalId::ClustersDiffer
                    && choices.source.is_none()
                    && choices.snapshot.is_none() =>
            {
                Some(self.salvage_choices(mixed))
            }
            (Some(Err(failed)), _)
                if failed.id == RefusalId::NoSource && choices.snapshot.is_some() =>
            {
                let remedy = format!(
                    "the snapshot does not complete the damaged files. Restore it alone, with the command below. To salvage instead: {}",
                    failed.remedy
                );
                Some(self.with_restore_command(Refusal {
                    remedy,
                    ..failed.clone()
                }))
            }
            (Some(Err(salvage_refusal)), _) => Some(salvage_refusal.clone()),
            (None, Some(refusal))
                if choices.snapshot.is_none()
                    && !choices.salvage
                    && !self.salvage_inputs(evidence).is_empty() =>
            {
                let remedy = format!(
                    "{}. To see what can be rebuilt from the damaged files, use `recover --salvage`",
                    refusal.remedy
                );
                // `rerun_command` appends the user's flags. Clear `salvage`, so that it is printed only once.
                let command = self
                    .rerun_command("recover --dry-run --salvage", |flags| flags.salvage = false);
                Some(Refusal { remedy, ..refusal }.with_commands([command]))
            }
            (Some(Ok(salvage)), Some(refusal)) => {
                Some(self.with_newer_backup(refusal, salvage, &salvage.summary()))
            }
            (_, blocker) => blocker,
        }
    }

    /// Offers to restore `--snapshot` alone if it has writes that the salvage would lose.
    fn with_newer_backup(&self, refusal: Refusal, salvage: &Salvage, summary: &Summary) -> Refusal {
        if salvage.newer_backup(summary).is_none() {
            return refusal;
        }
        let remedy = "the snapshot has a higher revision than the salvaged data. Restore it alone, unless the cluster was restored or created again after it was taken. In that case, use `recover --accept-data-loss`".to_owned();
        self.with_restore_command(Refusal { remedy, ..refusal })
    }

    /// Adds the command that restores `--snapshot` without a salvage.
    fn with_restore_command(&self, refusal: Refusal) -> Refusal {
        let command = self.rerun_command("recover", |flags| {
            flags.salvage = false;
            flags.auth_was_off = false;
            flags.accept_data_loss = false;
        });
        refusal.with_commands([command])
    }

    /// Offers each history, including those that only damaged files hold.
    fn salvage_choices(&self, mixed: &Refusal) -> Refusal {
        let refusal = Refusal::new(mixed.id, &mixed.sentence, "Choose the data to keep.");
        let mut choices = self
            .with_source_choices(refusal.clone())
            .map(|it| it.choices)
            .unwrap_or_default();
        for (position, member) in self.members.iter().enumerate() {
            let evidence = self.survey_for(Some(position)).evidence();
            if evidence.source().is_none() && !self.salvage_inputs(&evidence).is_empty() {
                let label = format!(
                    "Rebuild the data of {} from its damaged files, and put it on every member.",
                    member.name()
                );
                let loss = "what cannot be rebuilt, and any writes that only the others have. The command asks first";
                choices.push(
                    planner::Choice::new(label, [self.source_command(member.name(), false)])
                        .with_loss(loss),
                );
            }
        }
        if choices.is_empty() {
            mixed.clone()
        } else {
            refusal.with_choices(choices)
        }
    }

    /// Writes the salvaged snapshot on this machine, and updates `evidence` with the verified result.
    pub(crate) async fn run_salvage(
        &mut self,
        evidence: &mut Evidence,
    ) -> Result<(PathBuf, Salvaged), Failure> {
        let Some(Ok(salvage)) = self.salvage.take() else {
            return Err(Failure::failed("there is no data to salvage"));
        };
        let accepts_data_loss = self.record.choices.accept_data_loss;
        let draft = self.copy_directory.path.join("salvaged.db");
        let (mut salvage, mut summary) = self.write_draft(salvage, &draft).await?;
        // If the replay contradicts records in the damaged files, `retry` looks for a later starting point.
        // Its result never counts as complete, so it needs `--accept-data-loss`.
        if summary.differing_records > 0 && accepts_data_loss && salvage.retry() {
            (salvage, summary) = self.write_draft(salvage, &draft).await?;
        }
        evidence.salvage = Some(facts_of(&salvage, &summary));
        if !accepts_data_loss && let Some(refusal) = evidence.lossy_salvage() {
            let refusal = self.with_newer_backup(refusal, &salvage, &summary);
            let claims = self.with_member_names(summary).claims().join(" ");
            let sentence = format!("{}. {claims}", refusal.sentence);
            return refuse(Refusal {
                sentence: sentence.trim_end_matches('.').to_owned(),
                ..refusal
            });
        }
        let path = self.builder().recovered_snapshot_path();
        std::fs::rename(&draft, &path).map_err(local_error(&path))?;
        Ok((path, self.write_review_file(&salvage, summary)?))
    }

    /// Writes the salvaged snapshot to `draft`. Any WAL replay runs on the node that starts the new cluster.
    async fn write_draft(
        &self,
        mut salvage: Salvage,
        draft: &Path,
    ) -> Result<(Salvage, Summary), ShownError> {
        let needs_replay = salvage.needs_replay();
        let replayed = needs_replay.then(|| self.copy_directory.path.join("replayed.db"));
        if let Some(replayed) = &replayed {
            let staged_dir = self.copy_directory.path.join("staged");
            let directory = staged_dir.clone();
            let stage = move |on_progress: ProgressCallback<'_>| {
                Ok((salvage.stage(&directory, on_progress)?, salvage))
            };
            let last_index;
            (last_index, salvage) = self.run_with_progress(stage).await?;
            self.upload_staged(&staged_dir).await?;
            std::fs::remove_dir_all(&staged_dir).map_err(local_error(&staged_dir))?;
            self.builder()
                .replay_to_snapshot(last_index, replayed)
                .await?;
        }
        let draft = draft.to_owned();
        self.run_with_progress(move |on_progress| {
            let replayed = replayed.as_deref();
            let summary = salvage.finish(replayed, &draft, /* bump */ None, on_progress)?;
            Ok((salvage, summary))
        })
        .await
    }

    /// Sends the database and WAL that `Salvage::stage` wrote to the node that replays them.
    async fn upload_staged(&self, local: &Path) -> Result<(), ShownError> {
        let workspace = self.builder().recreate_scratch().await?;
        for directory in ["member", "member/snap", "member/wal"] {
            let directory = workspace.scratch_path(directory);
            workspace.mkdir(&directory).await?;
        }
        let progress = self
            .context
            .progress("sending the rebuilt database", Some(0));
        for name in [STAGED_DATABASE, STAGED_LOG] {
            let (from, to) = (local.join(name), workspace.scratch_path(name));
            let size = std::fs::metadata(&from).map_err(local_error(&from))?.len();
            progress.inc_length(size);
            workspace.upload(&from, size, &to, &progress).await?;
        }
        Ok(())
    }

    async fn run_with_progress<T: Send + 'static>(
        &self,
        work: impl FnOnce(ProgressCallback<'_>) -> Result<T, SalvageError> + Send + 'static,
    ) -> Result<T, ShownError> {
        let progress = self.context.progress("salvaging", Some(0));
        run_blocking(move || Ok(work(&db_report::progress_callback(&progress))?)).await
    }
}

fn facts_of(salvage: &Salvage, summary: &Summary) -> SalvageFacts {
    SalvageFacts {
        applied_index: salvage.last_index(),
        members: salvage.members().iter().map(to_listed_member).collect(),
        is_complete: summary.case == SalvageCompleteness::Complete,
        missing_revisions: summary.missing_revisions,
        leaves_out_writes: !summary.omissions.is_empty(),
    }
}

/// Rewords a salvage error as a refusal without temporary paths. Returns `Err` if there is no remedy here.
fn refusal_of(error: SalvageError) -> Result<Refusal, ShownError> {
    match error {
        SalvageError::DifferentClusters { .. } => Ok(Refusal::new(
            RefusalId::ClustersDiffer,
            "the files to salvage belong to different clusters, or record different histories",
            "salvage the files of one member with `recover --salvage --source NAME`, and use only a snapshot of this cluster",
        )),
        SalvageError::AuthUnreadable { was_on: false } => Ok(Refusal::new(
            RefusalId::NoSource,
            error.to_string(),
            "if this cluster did not use `etcdctl auth enable`, add `--auth-was-off`. Otherwise, add a backup with `recover --salvage --snapshot FILE`",
        )),
        SalvageError::AuthUnreadable { .. } | SalvageError::NoRecords => Ok(Refusal::new(
            RefusalId::NoSource,
            error.to_string(),
            "add a backup with `recover --salvage --snapshot FILE`. Without `--salvage`, that backup is restored alone",
        )),
        SalvageError::NewerAuthData { .. } => Ok(Refusal::new(
            RefusalId::NoSource,
            "a database holds newer authentication data than the salvaged result would have",
            "run `kubectl etcd-replace salvage` on copies of the data directories, which names that database",
        )),
        error => Err(error.into()),
    }
}
