// SPDX-License-Identifier: Apache-2.0

//! The last step of a replacement, which checks the new member's health and data.

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::blockers::Candidate;
use diagnosis::view::ClusterView;
use engine::{Failure, Options, Step, StepId, StepText};
use etcd_files::Comparison;
use model::AlarmKind;
use planner::RefusalId;

use super::{Replacement, api_server};
use crate::member::state::TargetState;
use crate::steps::{ClusterOperation as _, disarm_stale_alarms};

/// The timeout leaves time for an election, and for a new member that is slow to start serving clients.
const VERIFY_TIMEOUT_SECONDS: u32 = 30;

pub struct Verify;

#[async_trait(?Send)]
impl Step<Replacement> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, Replacement { state, .. }: &Replacement) -> StepText {
        StepText {
            effect: "Check that the new member is healthy and that all running members have the \
                     same leader and data. Disarm alarms of removed members and release the \
                     locks."
                .to_owned(),
            commands: vec![
                state.etcdctl("endpoint hashkv --cluster"),
                state.etcdctl("alarm list"),
            ],
        }
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        // RKE2 and k3s defragment a member once it votes, and it answers nothing meanwhile.
        let mut server_status = None;
        if replacement.state.node.joins_itself && !replacement.state.view().has_nospace_alarm() {
            let _progress = replacement.context.progress("waiting for the server", None);
            server_status = replacement
                .node
                .wait_ready(member_manager::WaitFor::Node, &replacement.context.stop)
                .await;
        }
        verify(replacement).await?;
        let context = &replacement.context;
        for member in replacement.state.others() {
            if let Some(reason) = member.health.reason() {
                let name = member.label();
                context.warn(&format!("member {name} is still unhealthy: {reason}"));
            }
        }
        // A rejoin is part of a recovery, which itself waits for all nodes to become ready.
        if replacement.is_rejoin {
            return Ok(());
        }
        if replacement.state.view().has_nospace_alarm() {
            // No node can report that it is ready during the alarm. The wait also ends the API server's back-off.
            let _ = replacement
                .node
                .wait_ready(member_manager::WaitFor::ApiServer, &context.stop)
                .await;
            let defrag = context.options.command("defrag");
            context.warn(&format!(
                "etcd still rejects writes because of a NOSPACE alarm. To clear it:\n  {defrag}"
            ));
            return Ok(());
        }
        let _progress = context.progress("waiting for the node and its API server", None);
        if server_status.is_none() {
            server_status = replacement
                .node
                .wait_ready(member_manager::WaitFor::Node, &context.stop)
                .await;
        }
        replacement.api_server_status = match server_status {
            // The member manager knows of no Kubernetes component to wait for.
            None => api_server::readiness(&context.cluster, &context.stop).await,
            node_status => node_status,
        };
        Ok(())
    }
}

async fn verify(replacement: &mut Replacement) -> Result<(), Failure> {
    let progress = replacement.context.progress("checking the members", None);
    let context = &replacement.context;
    let mut is_compared =
        context.has_just_observed() && context.observation.hash_revision.is_some();
    engine::poll(replacement, VERIFY_TIMEOUT_SECONDS, async |replacement| {
        if !std::mem::take(&mut is_compared) {
            replacement.observe(/* with_hashes */ true).await?;
        }
        if disarm_stale_alarms(replacement).await? {
            // Poll again to confirm that the alarms are gone. The message is shown only after a timeout.
            let message = "the alarms of removed members could not be disarmed";
            return Ok(Some(ShownError::failed(message)));
        }
        let fault = verification_error(&replacement.state, &replacement.context.options);
        let Some(fault) = fault else { return Ok(None) };
        progress.set_message(fault.message().to_owned());
        Ok(Some(with_mismatch_hint(fault, replacement)))
    })
    .await
}

/// A new member can build its data from the leader's log. If the others' databases do not match that log,
/// every replacement ends with different data, and only a recovery makes the members agree.
fn with_mismatch_hint(fault: ShownError, replacement: &Replacement) -> ShownError {
    let view = replacement.state.view();
    if !view.compare_hashes(|it| it.health.is_healthy()).differs() {
        return fault;
    }
    let options = &replacement.context.options;
    fault.with_hint(format!(
        "Another attempt is likely to give the same result. Abandon this run, and choose the data to keep:\n  {}\n  {}",
        options.abandon_command(&replacement.context.run().run),
        options.command("recover --dry-run")
    ))
}

/// Returns the reason that the replacement is not complete, if any. Other members may still be down, because
/// they can be replaced only after this run has finished.
pub(crate) fn verification_error(state: &TargetState, options: &Options) -> Option<ShownError> {
    new_voter_error(&state.base_candidate(), options)
        .or_else(|| alarm_error(&state.view(), options))
}

/// Why the new or promoted member is not a healthy voter with the same leader and data as the others.
pub(crate) fn new_voter_error(candidate: &Candidate<'_>, options: &Options) -> Option<ShownError> {
    let fail = |message: String| Some(ShownError::failed(message));
    let (view, name) = (&candidate.view, &candidate.target.name);
    let Some(member) = candidate.member().filter(|m| m.is_voter()) else {
        return fail(format!("{name} is not a voting member yet"));
    };
    if let Some(reason) = member.health.reason() {
        return fail(format!("member {name} is still unhealthy: {reason}"));
    }
    let leader = member.leader();
    if leader.is_none() || candidate.survivors().any(|m| m.leader() != leader) {
        return fail("the members do not agree on a leader".to_owned());
    }
    if candidate.survivors().next().is_none() {
        return fail("no other member is available to compare the data with".to_owned());
    }
    match view.compare_healthy_voters() {
        Comparison::Agrees => None,
        Comparison::Differs(groups) => fail(format!("the members hold different data: {groups}")),
        Comparison::NotCompared(_) if options.overrides(RefusalId::HashUnknown) => None,
        Comparison::NotCompared(why) => {
            fail(format!("the data could not be compared, because {why}"))
        }
    }
}

/// The result for a report. `subject` ends with a verb, such as "every member is".
pub(super) fn describe_health(view: &ClusterView<'_>, subject: &str) -> String {
    match view.compare_healthy_voters() {
        Comparison::Agrees => format!("{subject} healthy and holds the same data"),
        Comparison::Differs(groups) => format!("the members hold different data: {groups}"),
        Comparison::NotCompared(why) => {
            format!("{subject} serving, but the data was not compared, because {why}")
        }
    }
}

fn alarm_error(view: &ClusterView<'_>, options: &Options) -> Option<ShownError> {
    let mut responding = view.responding_members();
    if responding.all(|m| m.observed.alarms.value().is_none()) {
        return Some(ShownError::failed("no member reports its alarms"));
    }
    // `defrag` clears a NOSPACE alarm, and needs this member for that.
    let kind = view
        .alarms()
        .iter()
        .find(|it| it.kind != AlarmKind::NoSpace)?
        .kind;
    let error = ShownError::failed(format!("etcd rejects writes because of a {kind} alarm"));
    Some(error.with_hint(format!(
        "Resolve it as the health report describes, then resume:\n  {}",
        options.health_command()
    )))
}
