// SPDX-License-Identifier: Apache-2.0

//! Checks a member's files and settings just before it is started or restarted.

use cluster::next_start::Horizon;
use diagnosis::view::{ClusterView, FileComparison, Target};
use engine::{Context, Failure, refuse};
use member_manager::view::NodeView;
use model::{Observation, WalIdentity};
use planner::{Doubt, Refusal, RefusalId};

use super::files::add_node_facts;
use super::last_writes;
use super::operation::is_running;
use crate::abandon::lock_file_refusal;
use crate::member::refusals::certificate::validity_problem;
use crate::member_files::comparison::Subject;
use crate::nodes::{ReachedNode, obstacle_refusal};
use crate::recover::Recovery;
use crate::way_back;

/// What the files of all members show while there is no quorum.
pub(crate) struct Comparison {
    pub files: FileComparison,
    /// How many more members must run for a quorum.
    pub missing_votes: usize,
    /// The member that must be part of the first quorum, because it has the newest log.
    pub needed_first: Option<Target>,
}

/// Refuses unless the member is safe to start, and returns the state of its node. Without a quorum, this
/// fills in `comparison` if the caller has none.
pub(crate) async fn check_start(
    context: &Context,
    mut observation: Observation,
    target: &Target,
    node: &ReachedNode,
    comparison: &mut Option<Comparison>,
) -> Result<NodeView, Failure> {
    node.manager.clear_cache();
    let node_view = node.manager.observe().await?;
    if let Some(holder) = node_view
        .lock
        .as_ref()
        .filter(|holder| holder.run != context.lock_holder.run)
        .filter(|holder| !has_started_successor(context, holder))
    {
        return refuse(lock_file_refusal(holder, &node_view, &context.options));
    }
    // Files that cannot be located cannot be checked.
    let mut obstacles = node_view.obstacles.iter();
    if node_view.data.data_dir.is_empty()
        && let Some(obstacle) = obstacles.find(|it| it.refusal == RefusalId::DataMountPoint)
    {
        return refuse(obstacle_refusal(obstacle));
    }

    let view = ClusterView::new(&observation);
    let mut judgement = None;
    if view.may_start_members()
        && view
            .member_of(target)
            .is_some_and(|member| !member.observed.answered())
    {
        let subject = Subject {
            context,
            view,
            target,
            node: &*node.manager,
            node_view: &node_view,
        };
        judgement = Some(Box::pin(subject.compare(None)).await.judgement);
    }
    let shares_history = judgement.as_ref().is_some_and(|it| it.shares_history);
    let position = add_node_facts(&mut observation, target, node, &node_view, shares_history).await;
    let mut view = ClusterView::new(&observation);
    let mut members = view.members.iter();
    let Some(member) = members
        .find(|it| std::ptr::eq(it.observed, &observation.members[position]))
        .cloned()
    else {
        return Err(Failure::failed(format!("{} was not observed", target.name)));
    };
    if comparison.is_none() && !view.may_start_members() && !view.start_safety(&member).is_safe() {
        *comparison = Some(Box::pin(Recovery::compare_files(context, observation.clone())).await?);
    }
    if let Some(comparison) = comparison {
        view.comparison.clone_from(&comparison.files);
    }
    // Whatever the comparison has against a start is refused below.
    if judgement.is_some() && view.start_safety(&member).doubt() == Some(&Doubt::DataNotCompared) {
        view.comparison = FileComparison::WithQuorum(member.target());
    }
    let in_data = judgement
        .and_then(|it| it.start_hazard)
        .filter(|_| view.start_safety(&member).hazard().is_none())
        .map(|why| {
            let remedy = "Replace it instead, which keeps its old data. That command asks first if committed writes could be lost.";
            Refusal::new(
                RefusalId::StartUnsafe,
                format!("{} must not be started: {why}", target.name),
                remedy,
            )
            .with_commands([view.replace_command(&member, &[])])
        });
    let refusals = Vec::from_iter(in_data.or_else(|| view.start_refusal(&member)));
    Failure::check_refusals(context.options.mark_overridden(refusals))?;

    if !view.may_start_members() && !is_running(&view, &member) {
        Box::pin(last_writes::check(context, &view, &member, node)).await?;
    }
    if member.has_damaged_files()
        && let Some((_, refusal)) = way_back::check(context, &view, target, Horizon::Restart)
            .await
            .damage
    {
        return refuse(refusal);
    }
    // A running member may have other files open than those with which it would start.
    let running = member.observed.header().map(|it| WalIdentity {
        member: it.member_id,
        cluster: it.cluster_id,
    });
    if running.is_some() && running != node_view.data.identity && !node_view.data.in_container_layer
    {
        let why = match node_view.obstacles.first() {
            Some(obstacle) => obstacle.sentence.clone(),
            None => format!(
                "its write-ahead log was not found in \"{}\"",
                node_view.data.data_dir
            ),
        };
        return refuse(unsafe_restart(&view, target, &why));
    }
    Ok(node_view)
}

/// Refuses to restart a running member that would not come back as it is now. Returns what could not be checked.
pub(crate) async fn check_return(
    context: &Context,
    view: &ClusterView<'_>,
    target: &Target,
    node: &ReachedNode,
    node_view: &NodeView,
) -> Result<Option<String>, Failure> {
    // A member with an expired certificate keeps its connections, but cannot reconnect after a restart.
    // RKE2 and k3s renew theirs when they start.
    let mut certificates = node_view
        .data
        .certificates
        .iter()
        .filter(|_| !node_view.joins_itself);
    if let Some(fault) = certificates.find_map(|it| validity_problem(it, target, view.now())) {
        return refuse(unsafe_restart(view, target, &fault));
    }
    let Some(member) = view.member_of(target).filter(|it| it.observed.answered()) else {
        return Ok(None);
    };
    if let Some((running, installed)) = member.observed.version().zip(node_view.etcd_version)
        && running.minor_pair() != installed.minor_pair()
    {
        let why = format!("it runs etcd {running}, but would start with {installed}");
        return refuse(unsafe_restart(view, target, &why));
    }
    if let Some(program) = node.manager.updated_program().await? {
        let why = format!(
            "{program:?} was updated after the server started, so a restart may upgrade etcd"
        );
        let remedy = "Save a snapshot, and then finish the upgrade as the distribution describes."
            .to_owned();
        return refuse(Refusal {
            remedy,
            commands: vec![view.commands().snapshot_command()],
            ..unsafe_restart(view, target, &why)
        });
    }
    // Matching ids do not prove that etcd uses this database, because it may be a restored copy.
    if node.manager.is_database_unused().await? {
        let why = format!(
            "it is not using the database in \"{}\"",
            node_view.data.data_dir
        );
        let remedy = "Do not restart it. If its data was deleted or moved while it was running, \
    save a snapshot, and replace the member with `node --even-if-healthy`."
            .to_owned();
        return refuse(Refusal {
            remedy,
            ..unsafe_restart(view, target, &why)
        });
    }
    let mut way_back = way_back::check(context, view, target, Horizon::Restart).await;
    way_back
        .refusals
        .extend(way_back.damage.map(|(_, refusal)| refusal));
    Failure::check_refusals(way_back.refusals)?;
    Ok(way_back.doubt)
}

pub(super) fn unsafe_restart(view: &ClusterView<'_>, target: &Target, why: &str) -> Refusal {
    let sentence = format!("{} cannot be restarted safely: {why}", target.name);
    let remedy = "Correct that first, and do not restart it until then.";
    Refusal::new(RefusalId::StartUnsafe, sentence, remedy)
        .with_commands([view.commands().health_command()])
}

/// Whether the lock is that of an interrupted replacement whose new member was already started.
pub(crate) fn has_started_successor(
    context: &Context,
    holder: &member_manager::view::LockHolder,
) -> bool {
    let run = engine::lock::ended_run_of(holder, &context.options.runs_dir);
    run.is_some_and(|run| {
        run.operation == engine::Kind::Replace && run.furthest >= Some(engine::StepId::Wait)
    })
}
