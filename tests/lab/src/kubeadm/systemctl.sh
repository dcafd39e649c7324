#!/bin/sh
# A stand-in for systemctl on nodes without systemd. It can only restart a running kubelet.
case $* in
"try-restart kubelet") [ ! -e /run/lab/kubelet.off ] || exit 0 ;;
"restart kubelet") [ ! -e /run/lab/kubelet.off ] || exit 1 ;;
*) exit 1 ;;
esac
old=$(cat /run/lab/kubelet.pid)
kill "$old"
until new=$(cat /run/lab/kubelet.pid) && [ "$new" != "$old" ] &&
    readlink "/proc/$new/exe" | grep -q 'kubelet$'; do
    sleep 0.1
done
