// SPDX-License-Identifier: Apache-2.0

//! How to replace a member that its distribution manages. Both plugins print these procedures.

use base::shell::{join, quote};

use crate::blockers::Candidate;
use crate::model::{Distribution, ListedMember, ProcessKind};
use crate::view::{MemberView, host};

/// What to do instead of running `kubectl etcd-replace`.
pub struct Procedure {
    pub text: String,
    /// To be run in order, from a workstation.
    pub commands: Vec<String>,
}

/// A member, as the commands refer to it.
struct Names<'a> {
    entry: &'a ListedMember,
    node: &'a str,
    address: &'a str,
}

impl<'a> Names<'a> {
    fn of(member: &MemberView<'a>) -> Option<Self> {
        let entry = member.listed().filter(|entry| entry.is_started())?;
        let node = member
            .seen
            .node
            .as_ref()
            .map_or(&entry.name, |node| &node.name);
        Some(Self {
            entry,
            node,
            address: host(entry.peer_urls.first()?)?,
        })
    }

    /// ssh passes the command through a second shell.
    fn ssh(&self, command: &str) -> String {
        join(["ssh", self.address, &format!("sudo {command}")])
    }
}

impl Candidate<'_> {
    /// The distribution that would undo or fight a replacement by the plugin.
    pub fn managed_by(&self) -> Option<Distribution> {
        use Distribution::{Canonical, K0s, Kops, OpenShift, Operator, Talos};
        let process = self
            .member()
            .and_then(|member| member.seen.process.as_ref());
        let is_container = process
            .is_some_and(|p| p.kind == ProcessKind::DockerContainer && !p.is_kubelet_managed());
        let distribution = self.view.observation.distribution();
        distribution.filter(|found| {
            !is_container && matches!(found, K0s | Canonical | Kops | Talos | OpenShift | Operator)
        })
    }

    /// That distribution's procedure. Check the blockers first: they apply to it too.
    pub fn procedure(&self) -> Option<Procedure> {
        let distribution = self.managed_by()?;
        let names = self
            .member()
            .and_then(Names::of)
            .zip(self.most_advanced().and_then(Names::of));
        let suffix = self
            .view
            .now()
            .strftime("before-%Y%m%dT%H%M%SZ")
            .to_string();
        let (text, commands) = match (distribution, names) {
            (Distribution::K0s, Some((broken, peer))) => k0s(&broken, &peer, &suffix),
            (Distribution::Canonical, Some((broken, _))) => self.canonical(&broken, &suffix),
            (Distribution::Kops, Some((broken, _))) => self.kops(&broken),
            (Distribution::Talos, Some((broken, peer))) => talos(&broken, &peer),
            (Distribution::OpenShift, Some((broken, peer))) => openshift(&broken, &peer, &suffix),
            (Distribution::Operator, _) => (
                "Delete the pod and its volume claim, as the documentation of its operator or chart describes.".to_owned(),
                Vec::new(),
            ),
            (other, _) => (format!("Join the node again as the documentation of {} describes.", other.name()), Vec::new()),
        };
        Some(Procedure { text, commands })
    }

    fn canonical(&self, broken: &Names<'_>, suffix: &str) -> (String, Vec<String>) {
        let (data, arguments) = (
            "/var/snap/k8s/common/var/lib/etcd/data/member",
            "/var/snap/k8s/common/args/etcd",
        );
        let ListedMember {
            id,
            name,
            peer_urls,
            ..
        } = broken.entry;
        let pairs = self.view.listed().flat_map(|(entry, _)| {
            entry
                .peer_urls
                .iter()
                .map(|url| format!("{}={url}", entry.name))
        });
        let cluster = format!("--initial-cluster={}", pairs.collect::<Vec<_>>().join(","));
        let text = "Canonical Kubernetes manages this member. Take a backup and run these commands. \
                    Do not use `k8s remove-node`, which deletes the node's data and certificates.";
        let commands = vec![
            broken.ssh("snap stop --disable k8s.etcd"),
            self.etcdctl(&format!("member remove {id}")),
            broken.ssh(&format!("mv {data} {data}.{suffix}")),
            broken.ssh(&format!("sed -i.{suffix} -e /^--initial-cluster=/d -e /^--initial-cluster-state=/d {arguments}")),
            format!("printf '%s\\n' {} --initial-cluster-state=existing | {}", quote(&cluster), broken.ssh(&format!("tee -a {arguments}"))),
            self.etcdctl(&join(["member", "add", name, "--peer-urls", &peer_urls.join(",")])),
            broken.ssh("snap start --enable k8s.etcd"),
        ];
        (text.to_owned(), commands)
    }

    fn kops(&self, broken: &Names<'_>) -> (String, Vec<String>) {
        let text = format!(
            "In kops, etcd-manager replaces a member whose volume is empty. On {}:\n\
             - Stop etcd-manager by moving its etcd-main manifest out of /etc/kubernetes/manifests.\n\
             - Move `state`, `data` and `data-trashcan` off the volume of {}.\n\
             - Move the manifest back.\n\
             Before kops 1.36, you must then remove the old member yourself:",
            broken.node, broken.entry.name
        );
        (
            text,
            vec![self.etcdctl(&format!("member remove {}", broken.entry.id))],
        )
    }
}

fn k0s(broken: &Names<'_>, peer: &Names<'_>, suffix: &str) -> (String, Vec<String>) {
    let text = format!(
        "k0s manages this member. First make sure that k0scontroller.service on {} has `--token-file`, \
         and use that path for TOKEN_FILE below. Without a valid token, k0s creates a new, empty \
         cluster. Then take a backup and run these commands.",
        broken.node
    );
    let commands = vec![
        format!(
            "{} | {}",
            peer.ssh("k0s token create --role=controller --expiry=1h"),
            broken.ssh("install -m 600 /dev/stdin TOKEN_FILE")
        ),
        broken.ssh("k0s stop"),
        peer.ssh(&format!(
            "k0s etcd leave --peer-address {}",
            quote(broken.address)
        )),
        broken.ssh(&format!("mv /var/lib/k0s/etcd /var/lib/k0s/etcd.{suffix}")),
        broken.ssh("k0s start"),
    ];
    (text, commands)
}

fn talos(broken: &Names<'_>, peer: &Names<'_>) -> (String, Vec<String>) {
    let text = format!(
        "Talos manages this member, and rejoins it after a reset. The reset erases all of /var on {}, \
         including any local volumes, so drain the node and copy what you need first.",
        broken.node
    );
    let on = |member: &Names<'_>, command: &str| {
        format!("talosctl --nodes {} {command}", quote(member.address))
    };
    let commands = vec![
        on(peer, "etcd snapshot etcd-backup.db"),
        on(peer, &format!("etcd remove-member {}", broken.entry.id)),
        on(
            broken,
            "reset --graceful=false --reboot --system-labels-to-wipe=EPHEMERAL",
        ),
    ];
    (text, commands)
}

fn openshift(broken: &Names<'_>, peer: &Names<'_>, suffix: &str) -> (String, Vec<String>) {
    let text = "OpenShift's etcd operator manages this member. Take a backup and run these commands. \
                Newer releases also turn off the quorum guard and delete the member's secrets before \
                the last one: see \"Replacing an unhealthy etcd member\" for your release.";
    let on_node = |command: String| {
        format!(
            "oc debug node/{} -- chroot /host {command}",
            quote(broken.node)
        )
    };
    let commands = vec![
        on_node(format!(
            "mv /etc/kubernetes/manifests/etcd-pod.yaml /var/lib/etcd-pod.yaml.{suffix}"
        )),
        format!(
            "oc rsh -n openshift-etcd etcd-{} etcdctl member remove {}",
            quote(peer.node),
            broken.entry.id
        ),
        on_node(format!(
            "mv /var/lib/etcd/member /var/lib/etcd-member.{suffix}"
        )),
        format!(
            r#"oc patch etcd cluster --type=merge -p '{{"spec":{{"forceRedeploymentReason":"replace-{}"}}}}'"#,
            broken.entry.id
        ),
    ];
    (text.to_owned(), commands)
}
