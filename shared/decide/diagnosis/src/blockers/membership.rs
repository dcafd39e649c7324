// SPDX-License-Identifier: Apache-2.0

//! Detects that a distribution or Cluster API manages the member list, and returns the steps to print instead
//! of a replacement or removal. Also builds the steps that are printed after a removal. A `Candidate` is the
//! proposed change, and its *target* is the member to replace or remove.

use base::plugin::Plugin;
use base::shell::join;
use model::{ClusterApiMachine, Distribution};
use planner::{Need, Refusal, RefusalId, Remedy};

use super::Candidate;
use crate::distributions::{HasProcedures as _, RemovalContext, RepairContext};
use crate::view::MemberView;

/// The directory that Cluster API's bootstrap creates on a node.
pub const CLUSTER_API_DIRECTORY: &str = "/run/cluster-api";

/// The warning for a cluster whose machines Cluster API manages. Rancher provisions through it too.
pub const CLUSTER_API_WARNING: &str = "Cluster API manages these machines, and may delete one whose \
    member is down. Set `spec.paused: true` on the Cluster object in the management cluster first, \
    and unset it afterwards.";

/// The refusal to remove a member whose `machine` Cluster API manages.
pub fn cluster_api_refusal(machine: Option<&ClusterApiMachine>) -> Refusal {
    let text = "Delete its Machine in the management cluster, which is Rancher's `local` cluster if \
                Rancher created this one, so that the controller replaces the machine.";
    let kind = "machines.cluster.x-k8s.io";
    let command = match machine {
        Some(ClusterApiMachine { namespace, name }) => {
            join(["kubectl", "delete", kind, "--namespace", namespace, name])
        }
        None => format!("kubectl get {kind} --all-namespaces"),
    };
    managed_list_refusal(
        "Cluster API",
        Remedy::new(Need::Attention, [], text, [command.into()]),
    )
}

fn managed_list_refusal(owner: &str, remedy: Remedy) -> Refusal {
    let sentence =
        format!("the member list is managed by {owner}, so this tool does not change it");
    Refusal::from_remedy(
        RefusalId::NotOursToChange,
        sentence,
        remedy.untested_on(owner),
    )
}

impl Candidate<'_> {
    /// The Kubernetes name of the target's node. Most distributions name a member after its node.
    pub fn node_name(&self) -> String {
        if let Some(node) = self.member().and_then(|it| it.observed.node.as_ref()) {
            return node.name.clone();
        }
        let procedures = self.view.observation.procedures();
        let name = procedures.node_of(&self.target.name);
        name.unwrap_or(&self.target.name).to_owned()
    }

    /// Returns the distribution that would undo a replacement by this tool, if any. Always returns `None` if
    /// the target runs in a Docker container that no kubelet manages.
    pub fn managed_by(&self) -> Option<Distribution> {
        let process = self.member().and_then(|it| it.observed.process.as_ref());
        let is_plain_container = process.is_some_and(|p| p.is_plain_container());
        let distribution = self.view.observation.distribution()?;
        let manages_members = distribution.procedures().member_procedures().is_some();
        (manages_members && !is_plain_container).then_some(distribution)
    }

    /// Returns the distribution's own replacement procedure, or `None` if `managed_by` finds none.
    /// The caller must first check the blockers of a replacement, which apply to this one too.
    pub fn distribution_procedure(&self) -> Option<Remedy> {
        // With full access, `repair` leads through the reset of a Talos node.
        let owner = self
            .managed_by()
            .filter(|_| !self.view.observation.has_full_talos_access())?;
        if let Some(refusal) = self.view.exclusion_refusal() {
            return Some(refusal.to_remedy().first(format!(
                "The member needs new data, but {}.",
                refusal.sentence
            )));
        }
        // Exact commands need a member that has started, and a healthy peer.
        if let Some(member) = self.member()
            && member.listed().is_some_and(|entry| entry.is_started())
            && let Some(peer) = self.most_advanced()
            && let Some(repair) = RepairContext::new(&self.view, member, peer)
        {
            let procedures = self.view.observation.procedures().member_procedures()?;
            return Some(procedures.replace_member(&repair).untested_on(owner.name()));
        }
        let name = owner.name();
        let text = format!("Join the node again as the documentation of {name} describes.");
        Some(Remedy::new(
            Need::NewData,
            self.member()
                .map_or_default(|member| self.view.replacement_effects(member)),
            text,
            [],
        ))
    }

    /// Refuses a removal if a distribution or Cluster API manages the member, and gives its procedure.
    pub(super) fn managed_membership_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let repair = RepairContext::new(&self.view, member, self.most_advanced()?)?;
        let Some(owner) = self.managed_by() else {
            let node = member.observed.node.as_ref();
            let machine = node.and_then(|it| it.machine.as_ref());
            let is_managed = self.view.observation.has_cluster_api();
            return is_managed.then(|| cluster_api_refusal(machine));
        };
        let procedures = self.view.observation.procedures().member_procedures()?;
        Some(managed_list_refusal(
            owner.name(),
            procedures.remove_member(&repair),
        ))
    }

    fn removal_context<'s>(&'s self, node: &'s str) -> RemovalContext<'s> {
        let peer = self.most_advanced();
        RemovalContext::new(&self.view, &self.target, node, peer, self.join_command())
    }

    /// The numbered steps that add a machine in place of the removed target, whose node was `node`.
    pub fn steps_after_removal(&self, node: &str) -> Vec<String> {
        let procedures = self.view.observation.procedures();
        let mut steps = procedures.add_machine(&self.removal_context(node));
        // No lab runs the installer of another distribution.
        let untested = self
            .view
            .observation
            .distribution()
            .filter(|owner| !owner.joins_with_kubeadm());
        if let Some((last, owner)) = steps.last_mut().zip(untested) {
            *last += &format!("\n{}", planner::untested_on(owner.name()));
        }
        steps
    }

    /// Returns the steps that retire `node` after the cluster was made smaller on purpose.
    pub fn steps_to_retire(&self, node: &str) -> Vec<String> {
        let procedures = self.view.observation.procedures();
        procedures.retire_machine(&self.removal_context(node))
    }

    /// The command that joins a machine which already has its etcd definition and certificates.
    pub fn join_command(&self) -> String {
        let access = &self.view.observation.access;
        let flags = match access.via {
            model::Via::Docker => [&access.flags[..], &["--docker-host URL".to_owned()]].concat(),
            _ => self.view.commands().flags_switched_to("--ssh NEW_ADDRESS"),
        };
        Plugin::Replace.line_with("node NEW_NAME", &flags)
    }
}
