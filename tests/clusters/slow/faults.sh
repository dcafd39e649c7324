#!/bin/sh
# Slows down the member on a node of the systemd lab: faults.sh ACTION LAB_NAME
# It runs in the node's namespaces. The limits need the cpu and blkio controllers of cgroup v1.
set -eu
. /etc/etcd/etcd.env
etcd_pid() { systemctl show --value -p MainPID etcd; }
background() { systemd-run --quiet --collect --unit fault "$@"; }
# Both the connections that the node accepts and those that it opens.
peer_rule() { for port in --dport --sport; do iptables -A INPUT -p tcp $port 2380 "$@"; done; }
limit_disk() { echo "$(mountpoint -d /mnt) $1" >/run/blkio/blkio.throttle.write_bps_device; }
etcdctl="etcdctl --endpoints $ETCD_ADVERTISE_CLIENT_URLS --cacert $ETCD_TRUSTED_CA_FILE"
etcdctl="$etcdctl --cert $ETCD_CERT_FILE --key $ETCD_KEY_FILE --command-timeout 60s"

case $1 in
prepare)
    # With its own disk at /mnt, the member can be slowed down without the others.
    systemctl stop etcd
    mv /var/lib/etcd /mnt/etcd
    ln -s /mnt/etcd /var/lib/etcd
    systemctl start etcd
    for controller in cpu blkio; do
        group=/run/all/kubectl-etcd-lab/$2/etcd
        mkdir -p /run/all /run/$controller
        mount -t cgroup -o "$(grep -w $controller /proc/self/cgroup | cut -d: -f2)" cgroup /run/all
        mkdir -p "$group"
        mount --bind "$group" /run/$controller
        umount /run/all
        etcd_pid >/run/$controller/cgroup.procs
    done
    ;;
slow-sync)
    # A stand-in for a slow device.
    background strace -qqf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_enter=300000 -p "$(etcd_pid)"
    ;;
writer)
    limit_disk 10000000
    background sh -c 'echo 0 >/run/blkio/cgroup.procs
        exec fio --name=backup --directory=/mnt --rw=write --direct=1 --bs=2m --size=32m --time_based --runtime=300'
    ;;
cpu-limit) echo 1000 >/run/cpu/cpu.cfs_quota_us ;;
refuse) iptables -A INPUT -p tcp --dport 2380 -j REJECT --reject-with tcp-reset ;;
block) peer_rule -j DROP ;;
mtu)
    peer_rule -m length --length 1401:65535 -j DROP
    # Nothing stalls until a large entry is replicated.
    $etcdctl --command-timeout 1s put /wide "$(printf %5000s x)" || true
    ;;
loss) peer_rule -m statistic --mode random --probability 0.25 -j DROP ;;
some-loss) peer_rule -m statistic --mode random --probability 0.1 -j DROP ;;
lists)
    python3 - "$ETCD_TRUSTED_CA_FILE" "$ETCD_CERT_FILE" "$ETCD_KEY_FILE" <<'END'
import base64, http.client, json, ssl, sys
tls = ssl.create_default_context(cafile=sys.argv[1])
tls.verify_flags = ssl.VERIFY_DEFAULT
tls.load_cert_chain(*sys.argv[2:])
etcd = http.client.HTTPSConnection("127.0.0.1", 2379, context=tls)
for batch in range(800):
    keys = (base64.b64encode(b"/large/%03d/%03d" % (batch, key)).decode() for key in range(125))
    puts = [{"request_put": {"key": key, "value": "eHh4" * 100}} for key in keys]
    etcd.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
    assert b"succeeded" in etcd.getresponse().read()
END
    background sh -c "while :; do $etcdctl get /large/ --prefix -w protobuf; done >/dev/null"
    ;;
busy)
    # Fills the machine up to four runnable tasks for each core.
    loops=$((4 * $(nproc) - $(cut -d. -f1 /proc/loadavg)))
    background sh -c "for loop in $(seq -s ' ' 1 $loops); do while :; do :; done & done; wait"
    ;;
heal)
    iptables -F INPUT
    echo -1 >/run/cpu/cpu.cfs_quota_us
    systemctl stop fault 2>/dev/null || true
    limit_disk 0
    ;;
*) exit 2 ;;
esac
