// SPDX-License-Identifier: Apache-2.0

//! A recovery of RKE2 or k3s. Their restore also rewrites certificates from the data, so only their own program
//! can do it. The run puts a snapshot on the first member's node, stops for the operator, and is then resumed.

use base::shell::join;
use diagnosis::distributions::rancher::quota::{has_room, quota_for, set_quota};
use diagnosis::distributions::rancher::reset::{ETCD_DATA_PATH, JOIN_CONFIG};
use engine::{Failure, refuse};
use machine::systemd::SettingSource;
use model::Distribution;
use node_helper::Command;
use planner::{Refusal, RefusalId};
use recovery::gate::Clearance;
use recovery::{Loss, Uncertainty};

use crate::recover::Recovery;
use crate::recover::build::restore::UPLOADED_SNAPSHOT;
use crate::recover::evidence::member::Member;
use crate::recover::record::PreparedRestore;

/// The printed command renames the snapshot to this, so that it cannot discard writes by running twice.
pub(super) const USED_SNAPSHOT: &str = "snapshot-used.db";
/// It exists while that command runs, and stays if it was killed.
pub(super) const RESET_MARK: &str = "resetting";

impl Member {
    /// Whether its `server` setting cannot be overridden, so that the server which it names must join first.
    pub(crate) fn has_fixed_server(&self) -> bool {
        self.server.as_ref().is_some_and(|server| {
            let ours = SettingSource::File(format!("{}/{JOIN_CONFIG}", server.drop_in_directory));
            server
                .setting("server")
                .is_some_and(|(_, source)| *source > ours)
        })
    }
}

impl Recovery {
    pub(crate) fn is_restored_by_operator(&self) -> bool {
        self.record.prepared.is_some()
            || self.reached_nodes().any(|(_, node)| node.view.joins_itself)
    }

    /// Puts the recovered data on the first member's node, with a higher revision and without alarms. The restore
    /// would wait forever for another member's alarm (k3s `pkg/etcd/etcd.go`, Reset and clearAlarms).
    pub(crate) async fn prepare_restore(&mut self) -> Result<(), Failure> {
        self.check_recovered_tokens("Then run this command again.")
            .await?;
        let data = self.record.recovered_data()?;
        let revision = self.builder().new_revision(data);
        let path = self
            .builder()
            .upload_bumped(&data.snapshot, revision, salvage::Alarms::Clear)
            .await?;
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let uploaded = workspace.verify_database(&path).await?;
        if !uploaded.has_checksum || uploaded.revision != Some(revision) {
            return Err(workspace
                .error(
                    "verify the snapshot",
                    "it differs from the one that was sent",
                )
                .into());
        }
        let others = self
            .reached_nodes()
            .filter(|(position, _)| *position != self.first_position());
        let old_members = others
            .filter_map(|(_, node)| Some(node.view.data.identity?.member))
            .collect();
        self.record.prepared = Some(PreparedRestore {
            revision,
            bytes: uploaded.file_bytes,
            old_members,
        });
        Ok(())
    }

    /// Continues if the first member has the prepared data, and otherwise refuses with the restore command.
    pub(crate) async fn accept_restore(
        &mut self,
        prepared: &PreparedRestore,
    ) -> Result<(), Failure> {
        self.refresh_nodes().await?;
        self.check_locked_nodes_reachable()?;
        self.check_restore_has_ended().await?;
        let has_failed = self.undo_failed_reset().await?;
        if has_failed {
            self.refresh_nodes().await?;
        }
        let mut changed = Vec::new();
        for (position, node) in self.locked_nodes() {
            if self.has_log_changed(position).await? && node.view.data.identity.is_some() {
                changed.push(self.members[position].name().to_owned());
            }
        }
        let first = self.first_member();
        let (node, workspace) = first.node_and_workspace()?;
        let has_changed = self.has_log_changed(self.first_position()).await?;
        if let Some(identity) = node.view.data.identity.filter(|_| has_changed) {
            // RKE2 leaves the restore's etcd running, and the operator may have started the server.
            node.manager.stop().await?;
            let restored = workspace.verify_database(&workspace.paths.database()).await;
            if restored.is_ok_and(|it| it.revision >= Some(prepared.revision)) {
                self.record_moved_data().await?;
                if self.has_newer_set_aside_log().await? {
                    self.doubt_result(vec![self.first_member().name().to_owned()]);
                }
                self.record.new_cluster = Some(identity.cluster);
                self.stop_old_members_again().await?;
                return Ok(self.refresh_nodes().await?);
            }
        }
        let [used, unused] =
            [USED_SNAPSHOT, UPLOADED_SNAPSHOT].map(|it| workspace.scratch_path(it));
        if workspace.metadata(&used).await?.is_some() {
            workspace
                .run_helper(Command::rename(&used, &unused))
                .await?;
        }
        let keep = format!(
            "To keep them, run `{}`, and then check the cluster.",
            self.context
                .options
                .abandon_command(&self.context.lock_holder.run)
        );
        let clearance = match self.clear_member(self.first_position(), None).await {
            Err(Failure::Refused(mut refusals)) => {
                for refusal in &mut refusals {
                    refusal.remedy = format!("A restore would lose those writes. {keep}");
                }
                return Err(Failure::Refused(refusals));
            }
            result => result?,
        };
        let first = self.first_member();
        let (_, workspace) = first.node_and_workspace()?;
        let has_data = workspace
            .metadata(&workspace.paths.member_dir())
            .await?
            .is_some();
        let has_kept_data = workspace.metadata(&self.kept_data_path()?).await?.is_some();
        let mut refusal =
            self.restore_refusal(prepared, (has_data && !has_kept_data).then_some(&clearance))?;
        if has_failed {
            refusal.sentence = format!(
                "the restore on the node of {} did not finish, and must be repeated",
                first.name()
            );
            refusal.remedy = format!(
                "Its output has the cause. The member has its old data again. {}",
                refusal.remedy
            );
        }
        if changed.is_empty() {
            // Someone may have removed a guard.
            for (_, node) in self
                .locked_nodes()
                .filter(|(_, it)| it.view.restarts_by_itself)
            {
                node.manager.stop().await?;
            }
        } else {
            refusal.sentence = format!(
                "the data of {} has changed, but not by a restore of the prepared snapshot",
                changed.join(", ")
            );
            refusal.remedy =
                format!("Any writes since the snapshot are lost if you follow these steps. {keep}");
            self.doubt_result(changed);
            self.save_record()?;
        }
        let next = format!("Then run `{}`.", self.context.resume_command());
        self.check_recovered_tokens(&next).await?;
        refuse(refusal)
    }

    pub(crate) fn doubt_result(&mut self, changed: Vec<String>) {
        if let Some(data) = self.record.data.as_mut().filter(|it| it.loss == Loss::None) {
            data.loss = Loss::Unknown {
                reason: Uncertainty::LogsChanged(changed),
            };
        }
    }

    /// Whether a restore has set aside a log that was written after the source was chosen.
    async fn has_newer_set_aside_log(&self) -> Result<bool, Failure> {
        let directories = self.moved_data().await?.into_iter();
        Ok(directories.map(|it| it.1).max() > Some(self.first_member().record.log_modified))
    }

    /// With a clearance, the printed command first sets the member's data aside. Releases before 1.28 would open it.
    fn restore_refusal(
        &self,
        prepared: &PreparedRestore,
        clearance: Option<&Clearance>,
    ) -> Result<Refusal, Failure> {
        let first = self.first_member();
        let (_, workspace) = first.node_and_workspace()?;
        let server = first
            .server
            .as_ref()
            .ok_or_else(|| first.unreachable_error())?;
        let place = |member: &Member| {
            let host = member
                .record
                .target
                .peer_urls
                .first()
                .and_then(|url| model::url::host(url));
            format!("On {} ({})", host.unwrap_or_default(), member.name())
        };
        let servers = Vec::from_iter(
            self.members
                .iter()
                .filter_map(|it| Some((it, it.server.as_ref()?.facts()))),
        );
        let quota = quota_for(prepared.bytes, servers.iter().map(|(_, it)| it));
        let full = servers
            .iter()
            .filter(|(_, it)| !has_room(it, prepared.bytes));
        let mut steps = Vec::from_iter(full.map(|(member, facts)| match set_quota(facts, quota) {
            Ok(command) => format!(
                "{}, raise the quota, because the data fills it:\n     $ sudo {command}",
                place(member)
            ),
            Err(edit) => format!(
                "{}, {edit}. Then resume, which prints these steps with the new settings.",
                place(member)
            ),
        }));
        let (file, reset) = (
            workspace.scratch_path(USED_SNAPSHOT),
            server.reset_command(),
        );
        let flags = [
            "--etcd-s3=false".to_owned(),
            format!("--cluster-reset-restore-path={file}"),
        ];

        let (data, kept) = (server.data_path(ETCD_DATA_PATH), self.kept_data_path()?);
        let mut commands = vec![join([
            "mv",
            &workspace.scratch_path(UPLOADED_SNAPSHOT),
            &file,
        ])];
        let mark = workspace.scratch_path(RESET_MARK);
        commands.push(join(["touch", &mark]));
        commands.extend(clearance.map(|_| join(["mv", "-T", &data, &kept])));
        commands.push(join(["mkdir", "-p", &data]));
        commands.push(join(reset.words.iter().chain(&flags).map(String::as_str)));
        commands.push(join(["rm", &mark]));
        let omitted = match reset.omitted.join(", ").as_str() {
            "" => String::new(),
            names => format!(" The command omits {names}, which can hold credentials."),
        };
        steps.push(format!(
            "{}, restore the snapshot.{omitted} If it has not ended after ten minutes, interrupt it and read its \
             output. To try again, resume first:\n     $ sudo {}",
            place(first),
            commands.join(" &&\n       sudo ")
        ));
        steps.push(format!(
            "Ignore its advice to start the server and to delete data. This command checks the result, starts the \
             server and joins the others:\n     $ {}",
            self.context.resume_command()
        ));
        let sentence = format!(
            "the snapshot is ready on the node of {}, and {} must now restore it",
            first.name(),
            server.distribution.name()
        );
        let remedy = "Every server is stopped, and stays blocked until you resume or roll back.";
        Ok(Refusal {
            steps,
            ..Refusal::new(
                RefusalId::NotOursToChange,
                sentence,
                match server.distribution {
                    Distribution::Rke2 => {
                        format!("{remedy}\n{}", planner::untested_on("a real RKE2 server"))
                    }
                    _ => remedy.to_owned(),
                },
            )
        })
    }
}
