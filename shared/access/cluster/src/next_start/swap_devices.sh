generator=systemd/system-generators/systemd-gpt-auto-generator
[ -d /run/systemd/system ] && [ ! -e /etc/$generator ] || exit 0
[ -e /usr/lib/$generator ] || [ -e /lib/$generator ] || exit 0
! grep -qE '(^| )systemd\.(gpt.auto|swap)=(0|no|false|off)' /proc/cmdline || exit 0
lsblk -nro KNAME,PKNAME,PARTTYPE,PARTFLAGS,FSTYPE,MOUNTPOINT
