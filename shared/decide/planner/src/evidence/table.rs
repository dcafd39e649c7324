// SPDX-License-Identifier: Apache-2.0

//! Records how each printed command was verified. A command is a program with its subcommand or main flags.

use Basis::{Source, Test};

/// How a command that the plugins print was verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Basis {
    /// The file below `tests/clusters`, and the function in it, that runs the real program.
    Test(&'static str, &'static str),
    /// What the command was checked against, if no lab can run it.
    Source(&'static str),
}

/// Commands that a remedy's prose quotes without advising them. If also printed to run, they are in `TABLE`.
pub(super) const NOT_ADVICE: &[&str] = &["k8s remove-node", "kubeadm join"];

pub(super) const TABLE: &[(Basis, &[&str])] = &[
    (
        Test("procedures/remedies.rs", "on_a_node"),
        &[
            "containerd config default",
            "containerd config dump",
            "etcd --help",
            "etcd gateway",
            "etcd grpc-proxy",
            "etcdctl alarm disarm",
            "etcdctl alarm list",
            "etcdctl compact",
            "etcdctl defrag",
            "etcdctl endpoint hashkv",
            "etcdctl endpoint status",
            "etcdctl member add",
            "etcdctl member list",
            "etcdctl member promote",
            "etcdctl member remove",
            "etcdutl defrag",
            "etcdutl snapshot restore",
            "fio --name --directory",
            "fuser -v",
            "grep",
            "hostname",
            "journalctl --unit",
            "mkdir",
            "ping -c",
            "ss -ltnp",
            "systemctl kill",
            "systemctl show",
            "systemctl start",
            "systemctl status",
            "uname -m",
            "unzip -p",
        ],
    ),
    (
        Test(
            "procedures/systemd.rs",
            "one_moved_then_restored_separately",
        ),
        &[
            "cp",
            "etcdctl member update",
            "mv",
            "openssl verify",
            "openssl x509",
            "openssl x509 -req",
            "openssl x509 -x509toreq",
            "realpath",
            "sed",
            "systemctl daemon-reload",
        ],
    ),
    (
        Test("procedures/systemd.rs", "expired_then_all_moved"),
        &["diff", "systemctl stop"],
    ),
    (
        Test("procedures/systemd.rs", "the_only_member_moved"),
        &["systemctl restart"],
    ),
    (
        Test(
            "start/preflight/systemd.rs",
            "a_fault_is_predicted_and_no_operation_runs_into_it",
        ),
        &["systemctl enable"],
    ),
    (
        Test("procedures/remedies.rs", "on_docker"),
        &[
            "docker cp",
            "docker exec",
            "docker inspect",
            "docker kill",
            "docker logs",
            "docker stop",
            "docker update",
            "etcdctl snapshot save",
            "mktemp",
            "rm",
            "tar",
        ],
    ),
    (
        Test(
            "maintenance/setups/containers.rs",
            "a_compose_member_is_replaced",
        ),
        &["docker rm"],
    ),
    (
        Test("procedures/kubeadm.rs", "expiring"),
        &["cat", "curl", "kubeadm certs renew", "pkill", "sleep"],
    ),
    (
        Test("procedures/kubeadm.rs", "inspected_then_moved"),
        &[
            "kubectl describe node",
            "kubectl describe pod",
            "kubectl exec",
            "kubectl get pods",
            "kubectl logs",
            "nsenter",
            "pgrep",
            "systemctl try-restart",
            "tail",
        ],
    ),
    (
        Test("maintenance/filling.rs", "fill_until_warned"),
        &[
            "kubectl delete --all",
            "kubectl get -o jsonpath",
            "xargs -r kubectl delete",
        ],
    ),
    (
        Test("kubeadm/node_gone.rs", "is_removed_and_rebuilt"),
        &[
            "kubeadm init phase upload-certs",
            "kubeadm token create",
            "kubectl delete node",
        ],
    ),
    (
        Test(
            "procedures/host.rs",
            "a_wrong_owner_and_a_full_disk_are_cured",
        ),
        &["chmod", "chown", "du", "head", "sort"],
    ),
    (Test("start/kubeadm.rs", "three_nodes"), &["mount"]),
    (
        Test("statefulsets/scaling.rs", "to_zero_and_back_in_order"),
        &[
            "kubectl get statefulset",
            "kubectl replace --force",
            "kubectl scale",
        ],
    ),
    (
        Test("statefulsets/refusals.rs", "patch_as_administrator"),
        &["kubectl patch"],
    ),
    (
        Source("rancher/rke: cluster/reconcile.go, hosts/hosts.go and cmd/cert.go"),
        &["rke cert rotate", "rke up"],
    ),
    (
        Source(
            "kubernetes-sigs/kubespray: docs/operations/nodes.md and roles/etcd/tasks/check_certs.yml",
        ),
        &[
            "ansible-playbook cluster.yml",
            "ansible-playbook remove-node.yml",
            "ansible-playbook upgrade-cluster.yml",
        ],
    ),
    (
        Source(
            "k3s-io/docs: docs/upgrades/killall.md, and rancher/rke2: bundle/bin/rke2-killall.sh",
        ),
        &["k3s-killall.sh", "rke2-killall.sh"],
    ),
    (
        Source("k3s-io/docs: docs/cli/certificate.md"),
        &["k3s certificate rotate", "k3s certificate rotate-ca"],
    ),
    (
        Source("rancher/rke2-docs: docs/security/certificates.md"),
        &["rke2 certificate rotate", "rke2 certificate rotate-ca"],
    ),
    (
        Source("k3s-io/k3s#14526, and the arguments with which Rancher restores a snapshot"),
        &["k3s server --cluster-reset", "rke2 server --cluster-reset"],
    ),
    (
        Source(
            "k0sproject/k0s: docs/k0s-multi-node.md, docs/remove_controller.md and docs/backup.md",
        ),
        &[
            "k0s backup",
            "k0s etcd leave",
            "k0s restore",
            "k0s start",
            "k0s token create",
        ],
    ),
    (
        Source("canonical/k8s-snap: docs/canonicalk8s/snap/howto/troubleshooting.md"),
        &["k8s remove-node"],
    ),
    (Source("snap(8)"), &["snap start", "snap stop"]),
    (
        Source("kubernetes-sigs/etcdadm: README.md"),
        &["etcdadm join"],
    ),
    (
        Source("kubernetes/kops: docs/operations/etcd_backup_restore_encryption.md"),
        &["etcd-manager-ctl restore-backup", "kops edit cluster"],
    ),
    (
        Source(
            "Talos documentation: the talosctl reference, Disaster Recovery, Networking Resources and Resetting a Machine",
        ),
        &[
            "talosctl bootstrap",
            "talosctl copy",
            "talosctl dmesg",
            "talosctl etcd alarm",
            "talosctl etcd defrag",
            "talosctl etcd leave",
            "talosctl etcd members",
            "talosctl etcd remove-member",
            "talosctl etcd snapshot",
            "talosctl etcd status",
            "talosctl get addresses",
            "talosctl logs",
            "talosctl read",
            "talosctl reboot",
            "talosctl reset",
            "talosctl service",
        ],
    ),
    (
        Source("openshift/openshift-docs: the modules on replacing an unhealthy etcd member"),
        &["oc debug", "oc get machines", "oc patch etcd", "oc rsh"],
    ),
    (
        Source("openshift/cluster-etcd-operator: bindata/etcd/quorum-restore.sh"),
        &["quorum-restore.sh"],
    ),
    (
        Source(
            "kubernetes-sigs/cluster-api: docs/book/src/tasks/automated-machine-management/scaling.md",
        ),
        &[
            "kubectl delete machines.cluster.x-k8s.io",
            "kubectl get machines.cluster.x-k8s.io",
        ],
    ),
    (
        Source("etcd-io/etcd-operator 0.3.0: internal/controller"),
        &["kubectl annotate etcdcluster", "kubectl delete etcdmember"],
    ),
    (Source("the help text of `crictl ps`"), &["crictl ps"]),
    (
        Source("etcd-io/etcd: etcdctl/README.md and etcdutl/etcdutl/migrate_command.go"),
        &[
            "etcdctl downgrade cancel",
            "etcdctl downgrade enable",
            "etcdutl migrate",
        ],
    ),
    (
        // A lab node has no kernel log, disk device or SELinux.
        Source("journalctl --help, smartctl(8) and restorecon(8)"),
        &["journalctl -k", "restorecon -R", "smartctl -a"],
    ),
];
