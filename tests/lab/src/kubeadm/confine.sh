#!/bin/sh
# Confines a kubeadm node, then runs the ordinary init script with the same arguments:
#   confine.sh NODE_DIRECTORY NODE_NAME ...
# A kubelet assumes that it owns the machine. docs/development/lab.md lists the measures.
set -eu
node=$1

# Outside of new namespaces, the mounts below would change the host.
[ $$ = 1 ] || { echo "confine.sh must be process 1 of a lab node" >&2; exit 1; }

# The cgroup v1 hierarchies as mount options, such as "cpu,cpuacct" or "name=systemd".
hierarchies=$(cut -d: -f2 /proc/self/cgroup)
[ ! -e /sys/fs/cgroup/cgroup.controllers ] || hierarchies=

# Enables the cgroup v2 controllers of a group for its children.
delegate() {
    sed 's/[^ ][^ ]*/+&/g' "$1/cgroup.controllers" >"$1/cgroup.subtree_control"
}

# Creates the node's cgroup in a hierarchy, limits it, and moves this process into it.
enter() {
    group=$1
    mkdir -p "$group@CGROUP@"
    for part in $(echo "@CGROUP@" | tr / ' '); do
        if [ -z "$hierarchies" ]; then
            [ "$group" = "$1" ] || delegate "$group"
        elif [ -e "$group/cpuset.cpus" ]; then
            cat "$group/cpuset.cpus" >"$group/$part/cpuset.cpus"
            cat "$group/cpuset.mems" >"$group/$part/cpuset.mems"
        fi
        group=$group/$part
    done
    for limit in memory.limit_in_bytes=3G memory.max=3G pids.max=2048; do
        [ ! -e "$group/${limit%=*}" ] || echo "${limit#*=}" >"$group/${limit%=*}"
    done
    echo $$ >"$group/cgroup.procs"
}

if [ -z "${LAB_IN_CGROUP:-}" ]; then
    for hierarchy in ${hierarchies:-.}; do
        enter "/sys/fs/cgroup/${hierarchy#name=}"
    done
    exec env LAB_IN_CGROUP=1 unshare --cgroup sh "$0" "$@"
fi
unset LAB_IN_CGROUP

# A read-only /sys, in which the node's cgroup is the root of every hierarchy.
umount --lazy /sys
mount -t sysfs sysfs /sys
mount -o remount,bind,ro /sys
if [ -z "$hierarchies" ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir -p /sys/fs/cgroup/init
    echo $$ >/sys/fs/cgroup/init/cgroup.procs
    delegate /sys/fs/cgroup
else
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    for hierarchy in $hierarchies; do
        mkdir "/sys/fs/cgroup/${hierarchy#name=}"
        mount -t cgroup -o "$hierarchy" cgroup "/sys/fs/cgroup/${hierarchy#name=}"
    done
fi

# A /dev without the host's disks, console, watchdog and kernel log.
dev=$node/dev
mkdir -p "$dev"
mount -t tmpfs -o mode=755 tmpfs "$dev"
for device in null zero full random urandom tty fd stdin stdout stderr; do
    cp -a "/dev/$device" "$dev"
done
# The disk faults put etcd's data on a loop device.
for number in $(seq 0 31); do
    mknod -m 600 "$dev/loop$number" b 7 "$number"
done
ln -s null "$dev/kmsg"
ln -s pts/ptmx "$dev/ptmx"
mkdir -m 1777 "$dev/pts" "$dev/shm"
mount -t devpts -o newinstance,ptmxmode=666,gid=5,mode=620 devpts "$dev/pts"
mount --move "$dev" /dev

# Read-only sysctls. The kubelet finds the values that it would otherwise write.
mount --bind /proc/sys /proc/sys
for namespaced in net kernel/hostname; do
    mount --bind "/proc/sys/$namespaced" "/proc/sys/$namespaced"
done
mount -o remount,bind,ro /proc/sys
mkdir -p "$node/sysctl"
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    name=${setting%=*}
    echo "${setting#*=}" >"$node/sysctl/${name##*/}"
    mount --bind "$node/sysctl/${name##*/}" "/proc/sys/$name"
done

# The stand-in for systemctl.
mkdir -p "$node/etc/lab/sbin"
mount --bind "$node/etc/lab/sbin" /usr/local/sbin

# A read-only root. Tests share their temporary directories with the node.
for writable in "$node" /tmp /var/tmp; do
    mount --rbind "$writable" "$writable"
done
mount -o remount,bind,ro /

exec sh "$0.node" "$@"
