# Sourced before each script on a kubeadm node.
manifest=/etc/kubernetes/manifests/etcd.yaml
stopped=/etc/kubernetes/kubectl-etcd/etcd.yaml.stopped
[ -e $manifest ] || [ ! -e $stopped ] || manifest=$stopped
config=/var/lib/kubelet/config.yaml
flags=/var/lib/kubelet/kubeadm-flags.env
kubeconfig=/etc/kubernetes/kubelet.conf
certificate=/var/lib/kubelet/pki/kubelet-client-current.pem

ctr() { sh /etc/lab/ctr "$@"; }

# Stops the kubelet, etcd and its sandbox, as a reboot does.
halt_member() {
    systemctl stop kubelet
    : >/var/log/kubelet.log
    for task in /run/containerd/io.containerd.runtime.v2.task/k8s.io/*; do
        grep -qs 'sandbox-name":"etcd-' "$task/config.json" || continue
        ctr tasks kill --signal KILL "${task##*/}" || true
        while [ -e "$task/config.json" ]; do sleep 0.1; done
    done
}

start_member() {
    systemctl restart kubelet
    : >/run/lab/kubelet.slow
}

skip_back_off() { systemctl try-restart kubelet; }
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
