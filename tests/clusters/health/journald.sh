#!/bin/sh
# Process 1 of a process namespace inside a lab node: real journald without systemd, and etcd started
# as systemd starts a unit: a child of process 1, in the unit's control group, its output in the
# journal. Called as: journald.sh FOLDER GROUP COMMAND...
# FOLDER holds `words`, etcd's command, a word a line, and `etcd.env`, which becomes /etc/etcd.env.
# When etcd has ended COMMAND runs; its output and exit code are the answer.
set -eu
folder=$1
group=$2/etcd.service
shift 2

# What the node's own engine has left is not to be seen.
mount -t tmpfs none /run
mount -t tmpfs none /var/lib/docker
cp -a /etc /run/etc
cp "$folder/etcd.env" /run/etc/etcd.env
mount --bind /run/etc /etc
mkdir -p /var/lib/rancher/etcd
mount --bind /var/lib/etcd /var/lib/rancher/etcd

# sd_booted(3) asks for the first; kernel messages would fill a small journal.
mkdir -p /run/systemd/system /run/systemd/journald.conf.d /run/log/journal
printf '[Journal]\nStorage=volatile\nReadKMsg=no\n' >/run/systemd/journald.conf.d/lab.conf
/lib/systemd/systemd-journald >&2 &
journald=$!
tries=0
until [ -S /run/systemd/journal/stdout ]; do
    tries=$((tries + 1))
    [ "$tries" -lt 1800 ] || exit 1
    sleep 0.1
done

# journald reads the unit's name from the group's path, in whatever hierarchy systemd would use.
groups=
for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/unified /sys/fs/cgroup/systemd; do
    if [ -e "$hierarchy/cgroup.procs" ]; then
        mkdir -p "$hierarchy/$group"
        groups="$groups $hierarchy/$group"
    fi
done

(
    # The subshell's own id, which etcd keeps: `$$` is process 1's.
    own=$(sh -c 'echo $PPID')
    for group in $groups; do echo "$own" >"$group/cgroup.procs"; done
    set --
    while IFS= read -r word; do set -- "$@" "$word"; done <"$folder/words"
    exec systemd-cat --identifier=etcd "$@"
) &
etcd=$!
wait "$etcd" || true
journalctl --sync

code=0
"$@" || code=$?

kill "$journald"
wait "$journald" || true
for group in $groups; do rmdir "$group" "${group%/*}"; done
exit "$code"
