# Sourced before each script on a kubeadm node.
manifest=/etc/kubernetes/manifests/etcd.yaml
stopped=/etc/kubernetes/kubectl-etcd/etcd.yaml.stopped
[ -e $manifest ] || [ ! -e $stopped ] || manifest=$stopped
config=/var/lib/kubelet/config.yaml
flags=/var/lib/kubelet/kubeadm-flags.env
runtime=/etc/containerd/config.toml
kubeconfig=/etc/kubernetes/kubelet.conf
certificate=/var/lib/kubelet/pki/kubelet-client-current.pem

ctr() { sh /etc/lab/ctr "$@"; }

kill_pods() {
    for task in /run/containerd/io.containerd.runtime.v2.task/k8s.io/*; do
        grep -Eqs "sandbox-name\":\"($1)-" "$task/config.json" || continue
        ctr tasks kill --signal KILL "${task##*/}" || true
        while [ -e "$task/config.json" ]; do sleep 0.1; done
    done
}

# Stops the kubelet and the pods of etcd and the API server, as a reboot does. A kubelet whose API
# server outlived etcd would wait for its requests to time out before it starts a pod.
halt_member() {
    systemctl stop kubelet
    : >/var/log/kubelet.log
    kill_pods 'etcd|kube-apiserver'
}

start_member() {
    systemctl restart kubelet
    : >/run/lab/kubelet.slow
}

skip_back_off() {
    systemctl stop kubelet
    # Fails if the plan did not start the runtime.
    ctr version
    kill_pods kube-apiserver
    systemctl start kubelet
    for _ in $(seq 40); do
        [ -e $manifest ] && ! pgrep -x etcd >/dev/null || break
        sleep 0.5
    done
}

use_new_directory() { edit $manifest 's,path: /var/lib/etcd,&-new,'; }

# Makes the kubelet read its client certificate from a file, as it does after `kubeadm join`.
use_certificate_file() {
    rm -f $certificate
    edit $kubeconfig "s,\(client-certificate\|client-key\)-data:.*,\1: $certificate,"
}

write_expired_certificate() {
    openssl req -new -newkey rsa:2048 -nodes -keyout $certificate -out /run/lab/request \
        -subj "/O=system:nodes/CN=system:node:$(hostname)"
    openssl x509 -req -in /run/lab/request -days 0 -set_serial 1 \
        -CA /etc/kubernetes/pki/ca.crt -CAkey /etc/kubernetes/pki/ca.key >>$certificate
    sleep 1
}

rename_image() {
    old=$(ctr images list --quiet | grep "/$1:")
    ctr images tag "$old" "$(echo "$old" | sed "s,/$1:,/$2:,")"
    ctr images remove "$old"
}

swap_unit=/etc/systemd/system/var-lib-swap.swap
enable_swap_unit() {
    edit $config '/^failSwapOn/d'
    mkdir -p /etc/systemd/system/swap.target.wants
    printf '[Swap]\nWhat=/var/lib/swap\n[Install]\nWantedBy=swap.target\n' >$swap_unit
    ln -s $swap_unit /etc/systemd/system/swap.target.wants
}
remove_swap_unit() {
    restore $config
    rm -r $swap_unit /etc/systemd/system/swap.target.wants
    ! mountpoint -q /proc/swaps || umount /proc/swaps
}

# A stand-in for systemd's boot. Swap belongs to the whole host, so the node only gets a /proc/swaps that lists some.
start_swap_units() {
    [ -e /etc/systemd/system/swap.target.wants/${swap_unit##*/} ] || return 0
    printf 'Filename Type Size Used Priority\n/var/lib/swap file 1024 0 -2\n' >/run/swaps
    mount --bind /run/swaps /proc/swaps
    halt_member
    start_member
}
