// SPDX-License-Identifier: Apache-2.0

//! Static pods. The kubelet and containerd are real, and a stand-in for systemctl starts them.

use std::time::Duration;

use super::{
    Change, LOG_RECORD, PAGE, Platform, STRAY_FILES, UNCHANGED, assert_not_stopped, fault, harmless,
};

const NO_IMAGE: Change = fault(
    "image",
    "pod-image",
    "rename_image etcd hidden",
    "rename_image hidden etcd",
);

const CHANGES: &[Change] = &[
    UNCHANGED,
    fault(
        "kubelet-config",
        "kubelet-config",
        "edit $config 's/^failSwapOn:.*/failSwapOn: maybe/'",
        "restore $config",
    ),
    fault(
        "kubelet-flag",
        "kubelet-flag",
        "edit $flags 's/--/--network-plugin=cni --/'",
        "restore $flags",
    ),
    fault(
        "kubelet-certificate",
        "kubelet-certificate",
        "use_certificate_file; write_expired_certificate",
        "restore $kubeconfig; rm $certificate",
    ),
    fault(
        "kubelet-disabled",
        "not-enabled",
        "systemctl disable kubelet",
        "systemctl enable kubelet",
    ),
    fault(
        "pod-path",
        "kubelet-pod-path",
        "edit $config 's,^staticPodPath:.*,&-typo,'",
        "restore $config",
    ),
    fault(
        "runtime-syntax",
        "runtime-config",
        "edit $runtime '$a [broken'",
        "restore $runtime",
    ),
    fault(
        "runtime-without-cri",
        "runtime-config",
        r#"edit $runtime '/^disabled_plugins/s/\[/["io.containerd.grpc.v1.cri", /'"#,
        "restore $runtime",
    ),
    fault(
        "cri-mirrors",
        "runtime-config",
        r#"registry='plugins."io.containerd.cri.v1.images".registry'
        edit $runtime "\$a [$registry]\nconfig_path = '/etc/containerd/certs.d'\n[$registry.mirrors.localhost]\nendpoint = ['http://localhost:1']""#,
        "restore $runtime",
    ),
    fault(
        "swap-unit",
        "kubelet-swap",
        "enable_swap_unit",
        "remove_swap_unit",
    ),
    harmless(
        "swap-allowed-by-a-drop-in",
        r"enable_swap_unit; d=/var/lib/kubelet/conf.d; mkdir $d; sed -i s,--,--config-dir=$d\ --, $flags
        printf 'apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nfailSwapOn: false\n' >$d/10-swap.conf",
        "remove_swap_unit; sed -i 's,--config-dir=[^ ]* ,,' $flags; rm -r /var/lib/kubelet/conf.d",
    ),
    NO_IMAGE,
    fault(
        "pause-image",
        "pause-image",
        "rename_image pause hidden",
        "rename_image hidden pause",
    ),
    fault(
        "key-deleted",
        "settings-rejected",
        "hide /etc/kubernetes/pki/etcd/peer.key",
        "restore /etc/kubernetes/pki/etcd/peer.key",
    ),
    LOG_RECORD,
    PAGE,
    STRAY_FILES,
    harmless(
        "unknown-kubelet-field",
        r"edit $config '$a noSuchField: 1'",
        "restore $config",
    ),
    harmless(
        "hidden-manifest",
        "cp $manifest ${manifest%/*}/.etcd.yaml.swp",
        "rm ${manifest%/*}/.etcd.yaml.swp",
    ),
];

const PLATFORM: Platform = Platform {
    start: |name| crate::start::kubeadm::site(name, 3),
    on_boot: "start_swap_units",
    patience: Duration::from_secs(40),
};

#[test]
fn three_kubeadm_nodes_fulfil_every_prediction() {
    PLATFORM.run("ahead-k", CHANGES);
}

#[test]
fn three_kubeadm_nodes_keep_a_member_whose_image_is_gone() {
    let site = PLATFORM.seeded("ahead-image");
    // A lab must not turn swap on, so this prediction is not followed by a reboot.
    site.shell("edit $config '/^failSwapOn/d'; touch /var/lib/swap.img; echo '/var/lib/swap.img none swap sw 0 0' >/etc/fstab");
    lab::assert_contains(
        &site.operators[0].health("preflight n2").expect(4, &[]),
        "[kubelet-swap]",
    );
    site.shell("rm /etc/fstab");
    let operator = &site.operators[0];
    // zram-generator writes such a unit at each boot.
    site.shell(
        "d=/run/systemd/generator/swap.target.wants; mkdir -p $d; echo '[Swap]' >$d/dev-zram0.swap",
    );
    lab::assert_contains(
        &operator.health("preflight n2").expect(4, &[]),
        "dev-zram0.swap",
    );
    site.shell("mkdir -p /etc/systemd/system; ln -s /dev/null /etc/systemd/system/swap.target");
    operator.health("preflight n2").assert_exit(0, &[]);
    site.shell("restore $config");

    // Only a start shows that CRI rejects this value.
    site.shell(r#"edit $runtime '/^snapshotter/a image_pull_progress_timeout = "soon"'"#);
    lab::assert_contains(
        &operator.health("preflight n2").expect(1, &[]),
        "has changed since",
    );
    site.shell("restore $runtime");
    assert_not_stopped(
        &site,
        NO_IMAGE.plant,
        &["(cannot-start)", "is not on the node"],
    );
}
