// SPDX-License-Identifier: Apache-2.0

//! `snapshot`: saves a verified snapshot. It changes nothing in the cluster, so it needs no journal.

use std::path::{Path, PathBuf};

use base::error::ShownError;
use cli::system::create_private_dir;
use cluster::access::Relay;
use cluster::backups::{Job, remember_directory};
use diagnosis::distributions::HasProcedures as _;
use diagnosis::view::ClusterView;
use engine::journal::Run;
use engine::{Context, Environment, Failure, Kind};
use etcd_files::Comparison;
use model::ClusterId;
use planner::RefusalId;
use serde::Serialize;

use crate::rotation::{Added, Rotation, doubt};
use crate::steps::{Sender, check_space, save_and_verify, save_snapshot};

#[derive(Debug, Serialize)]
pub struct Backup {
    schema: &'static str,
    pub path: PathBuf,
    pub cluster_id: Option<ClusterId>,
    pub member: String,
    pub revision: Option<i64>,
    pub bytes: u64,
    pub sha256: String,
    /// False if the member had no quorum, so that the snapshot may lack the latest writes.
    pub is_current: bool,
    /// Why it is unknown whether a quorum holds the same data. `None` if one does.
    pub unconfirmed: Option<String>,
    /// Names the other files that a restore of the whole Kubernetes cluster needs.
    pub also_needed: &'static str,
    /// The older backups that `--keep` has deleted.
    pub deleted: Vec<PathBuf>,
    /// Why `--keep` did not let this snapshot replace a confirmed backup.
    #[serde(skip)]
    pub objection: Option<ShownError>,
}

/// Removes the incomplete file when the command ends for any reason, including Ctrl-C.
struct PartialFile(PathBuf);

impl Drop for PartialFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Saves a snapshot of the most advanced member to `target`, or else to the snapshot directory. With `--keep`,
/// `target` is a directory.
pub async fn save(environment: Environment, target: Option<&Path>) -> Result<Backup, ShownError> {
    let keep = environment.options.keep;
    if let Some(target) = target.filter(|it| it.symlink_metadata().is_ok())
        && !(keep.is_some() && target.is_dir())
    {
        let hint = match (keep, target.is_dir()) {
            (Some(_), _) => "with `--keep`, name a directory",
            (None, true) => "name a new file, or add `--keep N` to keep the last N backups there",
            (None, false) => "name a new file, because a backup is never overwritten",
        };
        let message = format!("\"{}\" already exists", target.display());
        return Err(ShownError::usage(message).with_hint(hint));
    }
    // A context needs a run. This one is never written to a journal, so it has the default kind.
    let run = Run::new(Kind::default(), "snapshot");
    let context = environment.context(environment.cluster(), run);
    let observation = context.cluster.observe_fully().await?;
    if matches!(context.cluster.relay(), Some(Relay::Etcdctl(_))) {
        return Err(ShownError::usage(
            "the etcdctl in a pod cannot send a snapshot to this machine",
        )
        .with_hint("omit `--via api-exec`"));
    }
    let view = ClusterView::new(&observation);
    check_login(&view, &context)?;
    // Prefer a healthy voter whose data a quorum has too, and then the one that has applied the most entries.
    let best = view
        .responding_members()
        .filter(|member| member.is_voter() && !view.has_wrong_data(member.id()))
        .max_by_key(|member| {
            let applied = member.observed.status.value().map(|s| s.raft_applied_index);
            let is_confirmed = view.compare_with_quorum(member) == Comparison::Agrees;
            (member.health.is_healthy(), is_confirmed, applied)
        });
    let source = best.ok_or_else(|| {
        ShownError::failed("no member responds that could send a snapshot").with_hint(format!(
            "find out why:\n  {}",
            context.options.health_command()
        ))
    })?;
    let mut unconfirmed = match view.compare_with_quorum(source) {
        Comparison::Agrees => None,
        Comparison::Differs(groups) if source.health.is_healthy() => {
            let message =
                format!("the members hold different data, and no majority agrees: {groups}");
            return Err(ShownError::refused(message).with_hint(format!(
                "this check prints the commands that save each member's data:\n  {}",
                view.commands().health_command()
            )));
        }
        // Without a quorum, one member's data is all that can be saved.
        Comparison::Differs(groups) => Some(format!("the members differ: {groups}")),
        Comparison::NotCompared(why) => Some(why),
    };
    let (run, cluster) = (context.run(), observation.cluster_id.unwrap_or_default());
    let directory = context.options.snapshot_dir();
    let path = match (target, keep) {
        (Some(target), _) => std::path::absolute(target),
        (None, Some(_)) => Ok(directory),
        (None, None) => create_private_dir(&directory)
            .map(|()| directory.join(format!("etcd-{cluster}-{}.db", run.stamp))),
    };
    let path = path.map_err(|error| {
        ShownError::failed("cannot prepare the directory of the snapshot").caused_by(error)
    })?;
    let open = |keep| Rotation::open(&path, Job::Backup, cluster, keep);
    let rotation = keep.map(open).transpose()?;
    // Declared after the rotation, so that it is removed while the lock is still held.
    let partial = PartialFile(match &rotation {
        Some(rotation) => rotation.partial.clone(),
        None => path.with_file_name(format!(".etcd-{}.db.part", run.run)),
    });
    let mut doubt = doubt(&view, source);
    let saved = async {
        check_space(partial.0.parent().unwrap_or(&path), source.database_bytes())?;
        let client = Sender::connect(&context, source.endpoint()).await?;
        let Some(rotation) = &rotation else {
            let saved = save_snapshot(&context, &client, source.label(), &partial.0, &path).await?;
            let path = path.clone();
            return Ok((
                saved,
                Added {
                    path,
                    ..Added::default()
                },
            ));
        };
        let saved = save_and_verify(&context, &client, source.label(), &partial.0).await?;
        if let Sender::Talos(talos, _) = &client
            && source.health.is_healthy()
        {
            doubt = crate::rotation::doubt_through_talos(talos, &view, source, &partial.0).await;
            unconfirmed.clone_from(&doubt);
        }
        let mut added = rotation
            .add(saved.revision().unwrap_or(0), doubt.is_none())
            .await?;
        if let Err(error) = remember_directory(&path) {
            added.warnings.push(format!(
                "other commands will not search {path:?}, because it could not be recorded: {error}"
            ));
        }
        Ok((saved, added))
    };
    let (saved, added) = saved
        .await
        .map_err(|failure| to_backup_error(failure, &context))?;
    for warning in added
        .warnings
        .iter()
        .chain(&view.divergence_warning(source))
    {
        context.warn(warning);
    }
    let objection = match (doubt.filter(|_| keep.is_some()), added.lost_history) {
        (Some(why), _) => Some((
            "this snapshot is unconfirmed, so it replaces no confirmed backup",
            why,
        )),
        (None, Some(why)) => Some((
            "the cluster may have been wiped or restored, or its last backup damaged, so the earlier backups will never be deleted",
            why,
        )),
        (None, None) => None,
    };
    let health = context.options.health_command();
    Ok(Backup {
        schema: "kubectl-etcd/snapshot-report/v1",
        path: added.path,
        deleted: added.deleted,
        objection: objection.map(|(message, why)| {
            let hint = format!("Check the cluster:\n  {health}");
            ShownError::refused(message).caused_by(why).with_hint(hint)
        }),
        cluster_id: observation.cluster_id,
        member: source.label().to_owned(),
        revision: saved.revision(),
        bytes: saved.sum.bytes,
        sha256: saved.sum.trailer.computed_sha256,
        is_current: source.health.is_healthy(),
        unconfirmed,
        also_needed: observation.procedures().extra_backup_items(),
    })
}

/// Converts a failure to an error with this command's own advice. The usual advice assumes that a
/// damaged snapshot is kept, but this command deletes it.
fn to_backup_error(failure: Failure, context: &Context) -> ShownError {
    let Failure::Refused(refusals) = &failure else {
        return failure.into_error();
    };
    if let Some(denied) = refusals.iter().find(|r| r.id == RefusalId::NotPermitted) {
        return ShownError::failed(&denied.sentence).with_hint(&denied.remedy);
    }
    let sentences = Vec::from_iter(refusals.iter().map(|refusal| refusal.sentence.as_str()));
    ShownError::failed(sentences.join("; ")).with_hint(format!(
        "no file was left. Check the directory, and the member:\n  {}",
        context.options.health_command()
    ))
}

/// Fails if etcd denies access, or if it needs a login and has no quorum to accept one.
fn check_login(view: &ClusterView<'_>, context: &Context) -> Result<(), ShownError> {
    if let Some(refusal) = view.access_refusal() {
        return Err(ShownError::failed(refusal.sentence.clone()).with_hint(refusal.hint()));
    }
    let is_login_blocked = view.members.iter().any(|m| m.observed.cannot_serve_login());
    if view.quorum.healthy_voters > 0 || !is_login_blocked {
        return Ok(());
    }
    let error =
        ShownError::failed("a snapshot needs a login, and etcd accepts none without a quorum");
    Err(error.with_hint(format!(
        "If etcd runs with --client-cert-auth, pass a certificate whose common name is root with \
         `--cert` and `--key`, and omit `--user`. Otherwise use `recover`, which reads the members' \
         files. This prints its command:\n  {}",
        context.options.health_command()
    )))
}
