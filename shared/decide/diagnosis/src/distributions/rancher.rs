// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for RKE2 and k3s, which share the code that runs etcd.

pub mod quota;
pub mod reset;

use base::shell::quote;
use model::url::bracket_ipv6;
use planner::{Activity, Effect, Need, Remedy};

use super::{Procedures, RemovalContext};
use crate::procedures::{DueCertificates, NEW_KUBECONFIG_NOTE, includes_ca};
use crate::view::ClusterView;

pub(super) struct Rancher {
    name: &'static str,
    program: &'static str,
    unit: &'static str,
    join_port: u16,
    token_backup_note: &'static str,
}

pub(super) const RKE2: Rancher = Rancher {
    name: "RKE2",
    program: "rke2",
    unit: "rke2-server",
    join_port: 9345,
    token_backup_note: "/var/lib/rancher/rke2/server/token, without which the snapshot's bootstrap data cannot be decrypted",
};
pub(super) const K3S: Rancher = Rancher {
    name: "k3s",
    program: "k3s",
    unit: "k3s",
    join_port: 6443,
    token_backup_note: "/var/lib/rancher/k3s/server/token, without which the snapshot's bootstrap data cannot be decrypted",
};

impl Procedures for Rancher {
    /// A member's name is that of its node, followed by a dash and a random suffix.
    fn node_of<'n>(&self, member: &'n str) -> Option<&'n str> {
        member.rsplit_once('-').map(|(node, _)| node)
    }

    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        removal.after_deleting_node([format!(
            "Install {} on the new machine with the same settings and token as the others and with \
                 `server: https://{}:{}`, and start it.",
            self.name,
            removal.peer_address(),
            self.join_port
        )])
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "write `etcd-arg+: [quota-backend-bytes={bytes}]` to /etc/rancher/{}/config.yaml.d/zz-kubectl-etcd-quota.yaml and restart the service",
            self.program
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        self.token_backup_note
    }

    /// Tells k3s users to install etcdctl. RKE2 has it in its etcd pod.
    fn etcdctl_note(&self) -> Option<&'static str> {
        (self.program == K3S.program)
            .then_some("k3s does not include etcdctl, so first install it where the command runs.")
    }

    /// Warns that the steps are untested. The certificate renewal follows docs/cli/certificate.md
    /// in k3s-io/docs, and docs/security/certificates.md in rancher/rke2-docs.
    fn caveat(&self) -> Option<String> {
        Some(planner::untested_on(self.name))
    }

    /// This applies only to nodes that Rancher provisioned. On others, `recover` prepares the restore.
    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((reset::RESTORE_IN_RANCHER, None))
    }

    /// Restarts the servers, which renews their certificates, and saves a new kubeconfig.
    fn renew_certificates<'a>(
        &self,
        view: &ClusterView<'a>,
        due: &[DueCertificates<'_, 'a>],
    ) -> Remedy {
        let Self { program, unit, .. } = *self;
        // A stopped server renews its certificates when another step starts or replaces it.
        let mut due = due.to_vec();
        due.retain(|(it, _)| view.activity(it) != Activity::Stopped && !view.must_stay_stopped(it));
        // The healthy servers wait until the others are back.
        if due.iter().any(|(it, _)| !it.health.is_healthy()) {
            due.retain(|(it, _)| !it.health.is_healthy());
        }
        let due = &due[..];
        if due.is_empty() {
            return Remedy::new(
                Need::Procedure,
                [],
                "Leave the certificates as they are, because a server renews them when it starts.",
                [],
            );
        }
        // Without a quorum, the first server would wait for the others forever.
        let (restart, order) = match view.quorum_holds() {
            true => ("restart", "one at a time"),
            false => ("restart --no-block", "all together"),
        };
        let systemctl = |verb: &str, (member, _): &DueCertificates<'_, '_>| {
            let seen_unit = member.host().and_then(|host| host.unit.as_deref());
            let command = format!("systemctl {verb} {}", quote(seen_unit.unwrap_or(unit)));
            view.commands().on_member(member.observed, &command)
        };
        let mut commands: Vec<_> = due
            .iter()
            .map(|it| match view.restart_command(it.0) {
                Some(checked) if it.0.health.is_healthy() => checked.into(),
                _ => systemctl(restart, it),
            })
            .collect();
        if !view.quorum_holds() {
            // This waits for the pending start, during which the server writes its kubeconfig.
            commands.extend(due.first().map(|it| systemctl("start", it)));
        }
        let first = due.first().map(|(member, _)| *member);
        let address = first.and_then(|first| model::url::host(first.endpoint()));
        // The server's kubeconfig points at 127.0.0.1, so the copy gets the server's address instead.
        let address = bracket_ipv6(address.unwrap_or("127.0.0.1"));
        let substitution = quote(&format!("s/127.0.0.1/{address}/"));
        let copy = format!("sed {substitution} /etc/rancher/{program}/{program}.yaml");
        commands.extend(view.save_kubeconfig(due, &copy));
        let text = format!(
            "A server renews its certificates when it starts, so restart the servers {order}. \
                 {NEW_KUBECONFIG_NOTE}"
        );
        let effects = view.effects(Effect::Start, due.iter().map(|(member, _)| *member));
        let remedy =
            Remedy::with_lines(Need::Procedure, effects, text, commands).untested_on(self.name);
        if !includes_ca(due) {
            return remedy;
        }
        remedy.first(format!(
            "A restart does not renew the CA. First prepare new CA files as the documentation of {} \
             describes, and load them with `{program} certificate rotate-ca --path DIRECTORY`.",
            self.name
        ))
    }
}
