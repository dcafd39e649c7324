# Sourced before each script on a node.
PATH=/usr/local/sbin:$PATH

# A platform overrides those that it needs.
halt_member() { :; }
start_member() { :; }
skip_back_off() { :; }

# edit FILE SED_SCRIPT fails if it changes nothing. `restore FILE` undoes it.
edit() {
    cp -p "$1" /var/lib/original
    sed "$2" /var/lib/original >"$1"
    ! cmp -s "$1" /var/lib/original
}
hide() { mv "$1" /var/lib/original; }
restore() { cp -p /var/lib/original "$1"; }

# Moves the data to a disk that is in /etc/fstab but is not mounted. The disk is a directory that is
# too deep to count as one beside the data directory.
disk=/var/lib/lab/disks/second/root
unmounted_disk() {
    mkdir -p ${disk%/*}
    mv /var/lib/etcd $disk
    mkdir -m 700 /var/lib/etcd
    echo "$disk /var/lib/etcd none bind,nofail 0 0" >/etc/fstab
}
# mount_disk_by_hand FSTAB_LINE
mount_disk_by_hand() {
    halt_member
    unmounted_disk
    mount /var/lib/etcd
    echo "$1" >/etc/fstab
    systemctl start etcd
}
remove_disk() {
    while mountpoint -q /var/lib/etcd; do umount /var/lib/etcd; done
    rm -r /etc/fstab /var/lib/etcd
    mv $disk /var/lib/etcd
}

# Damages a record of the running member's log, and the page of a key that it will not read again.
data=/var/lib/etcd/member
damage_log() { printf XXXXXXXX | dd of="$(ls $data/wal/*.wal | tail -n 1)" bs=1 seek=9000 conv=notrunc; }
damage_page() {
    for offset in $(grep -abo /dormant/00 $data/snap/db | cut -d: -f1); do
        dd if=/dev/zero of=$data/snap/db bs=4096 seek=$((offset / 4096)) count=1 conv=notrunc
    done
}
