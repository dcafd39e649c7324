// SPDX-License-Identifier: Apache-2.0

//! Rules for what a forced start or a recovery leaves behind: members that are out, and a log that new ones cannot use.

use base::plugin::Plugin;
use base::shell::quote;
use planner::{Choice, Command, Need};

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Rule, rank};

pub(super) const LEFT_OUT: Rule = Rule {
    id: "member-left-out",
    title: "a former member was left out",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the data that a repair set aside lists more voters than the cluster has after a \
                forced start or a recovery, and the node of one of them was not examined",
    authority: "kubectl-etcd",
    meaning: "Its files may hold writes that the cluster lacks, and it can start again with its old data.",
    need: Need::Attention,
    remedy: "Do not start it with its old data.",
    reference: "docs/guides/recover.md",
};
pub(crate) const LOG_DIFFERS: Rule = Rule {
    id: "log-differs",
    title: "a new member would get other data than the leader serves",
    severity: Severity::Warning,
    rank: rank::CAUSE,
    condition: "a member has to join, the leader would send it the log instead of the database, and \
                the database has writes that this log lacks",
    authority: "kubectl-etcd",
    meaning: "Every member that joins would lack those writes, so `node` refuses.",
    need: Need::DataChoice,
    remedy: "Do not add a member by hand. Recover the cluster first, which gives every member the \
             same database.",
    reference: "docs/guides/replace.md",
};

pub(super) fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    findings.extend(log_differs(view));
    for missing in view.left_out_members() {
        // `address-not-listed` reports such a node.
        if view.names_node_of(&missing) {
            continue;
        }
        let (name, host) = (&missing.name, &missing.host);
        let cause = format!(
            "{name} was a member before a forced start or a recovery, and this check has not examined its node"
        );
        let check = view
            .flags_including_node(&missing)
            .map(|flags| Command::check(Plugin::Health.line_with("", &flags)));
        let choices = [
            Choice::new(
                format!("If it is still at {host}, include its node in the check."),
                check,
            ),
            Choice::new(
                "If it is permanently gone, add another machine, or delete the old data with the `cleanup` command.",
                [],
            ),
        ];
        let evidence = format!("lists {name} at {host}, which is not in the member list");
        let finding = LEFT_OUT.finding(Subject::Node { name: name.clone() }, cause);
        findings.push(
            finding
                .with_remedy(format!("Do not start {name} with its old data."))
                .with_evidence(format!("old data of {}", missing.named_by), evidence)
                .with_choices(choices),
        );
    }
}

fn log_differs(view: &ClusterView<'_>) -> Option<Finding> {
    let leader = view.leader()?;
    let (gap, name) = (leader.host()?.log_gap?, leader.cli_name());
    let recover = view.recover_command_with(&format!(" --source {} --overwrite", quote(&name)));
    let label = format!(
        "Rebuild the cluster from the database of {name}, which interrupts it for a moment."
    );
    let choice = Choice::new(label, [recover]).with_loss("any data that only the other nodes have");
    let finding = LOG_DIFFERS
        .finding(Subject::Cluster, gap.describe(&name))
        .with_evidence(
            format!("files of {name}"),
            "the log was compared with the database",
        );
    Some(view.with_listing_hint(finding).with_choices([choice]))
}
