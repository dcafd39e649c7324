// SPDX-License-Identifier: Apache-2.0

//! Advice for a kubeadm member that the operator stopped by moving its manifest.

use base::shell::quote;
use model::{ACTIVE_MANIFEST, MovedManifest, STOPPED_MANIFEST};
use planner::Choice;
use planner::script::bash;

use crate::view::{ClusterView, MemberView};

/// Returns script lines that move the manifest to [`STOPPED_MANIFEST`], unless that is already done.
pub(crate) fn move_manifest_away() -> [String; 2] {
    [
        "mkdir -p /etc/kubernetes/kubectl-etcd".to_owned(),
        format!(
            "test ! -e {ACTIVE_MANIFEST} || mv -T --backup=numbered {ACTIVE_MANIFEST} {STOPPED_MANIFEST}"
        ),
    ]
}

/// Ends etcd after its manifest was moved away. A kubelet that has not reached an API server would leave
/// the pod running, and after SIGTERM, etcd can still answer its peers for minutes.
pub(crate) const KILL_ETCD: &str = "pkill -KILL -x etcd || test $? = 1";

/// Returns a script after which etcd no longer runs.
pub(crate) fn static_pod_stop_script() -> String {
    let stop = ["systemctl try-restart kubelet", KILL_ETCD];
    bash(&[move_manifest_away(), stop.map(str::to_owned)].concat())
}

/// Says how to let the plugins check the member. Moving the manifest back would start it unchecked.
pub fn moved_manifest_hint() -> String {
    format!(
        "If etcd was stopped on kubeadm by moving its manifest, and that file was not found, move \
             it to {STOPPED_MANIFEST}, creating the directory if necessary, so that etcd stays stopped \
             while its data is checked."
    )
}

impl ClusterView<'_> {
    /// Offers each moved manifest, if the operator has to say which one belongs to the member.
    pub fn manifest_choices(&self, member: &MemberView<'_>) -> Vec<Choice> {
        let process = member.observed.process.as_ref();
        let candidates = process.map_or(&[][..], |it| it.moved_manifests());
        let choice = |manifest: &MovedManifest| {
            let data = match (&manifest.data_dir, manifest.identity) {
                (Some(path), Some(identity)) => {
                    format!("{path:?}, which holds member {}", identity.member)
                }
                (Some(path), None) => format!("{path:?}, in which no log was found"),
                (None, _) => "no directory of the node".to_owned(),
            };
            let image = manifest.image.as_deref().unwrap_or("no image");
            let label = format!("Use {:?}. It runs {image} on {data}.", manifest.path);
            let script = [
                "mkdir -p /etc/kubernetes/kubectl-etcd".to_owned(),
                format!("mv -nT {} {STOPPED_MANIFEST}", quote(&manifest.path)),
            ];
            Choice::new(
                label,
                [
                    self.script_on_member(member, &script).into(),
                    self.commands().health_command(),
                ],
            )
        };
        let needs_choice = MovedManifest::unambiguous(candidates).is_none();
        candidates
            .iter()
            .filter(|_| needs_choice)
            .map(choice)
            .collect()
    }
}
