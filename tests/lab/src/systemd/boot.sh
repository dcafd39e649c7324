#!/bin/sh
# Boots a node with systemd as PID 1: boot.sh enter NODE_DIRECTORY LAB_NAME NODE_NAME
# The caller has already entered the node's network namespace.
set -eu
stage=$1 node=$2 lab=$3 name=$4

if [ "$stage" = enter ]; then
    # On cgroup v1, systemd would create its groups in the host's root cgroup.
    hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || {
        echo "the systemd lab needs a mounted cgroup2 hierarchy" >&2
        exit 1
    }
    group=$hierarchy/kubectl-etcd-lab/$lab/$name/boot-$$
    mkdir -p "$group"
    echo $$ >"$group/cgroup.procs"
    exec unshare --cgroup --pid --uts --ipc --mount --propagation private --fork --kill-child \
        sh "$0" boot "$node" "$lab" "$name"
fi

[ $$ = 1 ]
hostname "$name"
mkdir -p "$node/root"
mount -t tmpfs -o mode=755 root "$node/root"
cd "$node/root"
mkdir -p usr etc var/lib var/log run proc sys dev root host
mkdir -m 1777 tmp var/tmp
ln -s /run var/run
for directory in bin sbin lib lib64; do ln -s "usr/$directory" "$directory"; done

# An overlay without an upper layer is read-only.
mount -t overlay -o "ro,lowerdir=$node/usr:/usr" usr usr
# The node sees none of the host's units and generators, so nothing can run udev, sysctl,
# modules-load, binfmt, tmpfiles, timesyncd or a getty.
mount --bind -o ro "$node/usr/lib/systemd/system" usr/lib/systemd/system
for directory in usr/lib/systemd/*-generators usr/lib/systemd/*.conf.d usr/local/lib/systemd; do
    if [ -d "$directory" ]; then mount -t tmpfs -o ro empty "$directory"; fi
done
mount --bind "$node/etc" etc
mount --bind "$node/var-lib" var/lib
mount --bind "$node/var-log" var/log
mount -t tmpfs -o mode=755 run run
mkdir run/lock
mount -t tmpfs lock run/lock

mount -t proc proc proc
for path in proc/sys proc/sysrq-trigger proc/irq proc/bus; do
    if [ -e "$path" ]; then mount --bind -o ro "$path" "$path"; fi
done
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup

# No console, no kernel log and no disks.
mount -t tmpfs -o mode=755 dev dev
mknod -m 666 dev/null c 1 3
mknod -m 666 dev/zero c 1 5
mknod -m 666 dev/random c 1 8
mknod -m 666 dev/urandom c 1 9
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts
mount -t tmpfs shm dev/shm
ln -s pts/ptmx dev/ptmx

pivot_root . host
cd /
umount --lazy /host
rmdir /host

# Without CAP_SYS_ADMIN, nothing on the node can undo these mounts.
keep=+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap
keep=$keep,+net_bind_service,+sys_chroot,+sys_ptrace,+audit_write
# systemd refuses to start a unit with DynamicUser= unless it can give the unit a mount namespace.
if [ -e /etc/lab/sandboxes ]; then keep=$keep,+sys_admin; fi
exec setpriv --bounding-set "-all,$keep" --inh-caps -all \
    env -i container=lab /usr/lib/systemd/systemd --unit=multi-user.target
