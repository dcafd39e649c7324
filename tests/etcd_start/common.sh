# Sourced before each script on a node.
PATH=/usr/local/sbin:$PATH

# A platform overrides those that it needs.
halt_member() { :; }
start_member() { :; }
skip_back_off() { :; }

# edit FILE SED_SCRIPT fails if it changes nothing. `restore FILE` undoes it.
edit() {
    cp -p "$1" /run/original
    sed "$2" /run/original >"$1"
    ! cmp -s "$1" /run/original
}
hide() { mv "$1" /run/original; }
restore() { cp -p /run/original "$1"; }

# Moves the data to a disk that is in /etc/fstab but is not mounted. The disk is a directory that is
# too deep to count as one beside the data directory.
disk=/var/lib/lab/disks/second/root
unmounted_disk() {
    mkdir -p ${disk%/*}
    mv /var/lib/etcd $disk
    mkdir -m 700 /var/lib/etcd
    echo "$disk /var/lib/etcd none bind,nofail 0 0" >/etc/fstab
}
remove_disk() {
    while mountpoint -q /var/lib/etcd; do umount /var/lib/etcd; done
    rm -r /etc/fstab /var/lib/etcd
    mv $disk /var/lib/etcd
}
