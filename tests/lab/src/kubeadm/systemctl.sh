#!/bin/sh
# A stand-in for systemctl on nodes without systemd. It supports only `try-restart kubelet`.
[ "$*" = "try-restart kubelet" ] || exit 1
[ ! -e /run/lab/kubelet.off ] || exit 0
old=$(cat /run/lab/kubelet.pid)
kill "$old"
until new=$(cat /run/lab/kubelet.pid) && [ "$new" != "$old" ] &&
    readlink "/proc/$new/exe" | grep -q 'kubelet$'; do
    sleep 0.1
done
