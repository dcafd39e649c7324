walk() {
    d=$(readlink -f "$1") && [ -e "$d/dev" ] || return
    echo "device ${d##*/}"
    [ ! -e "$d/partition" ] || echo "device $(basename "${d%/*}")"
    for below in "$d"/slaves/*; do (walk "$below"); done
}
source=$(findmnt -nvo SOURCE -T "$1" | tail -n 1)
walk "/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$1" | tail -n 1)" || walk "/sys/class/block/$(basename "$(readlink -f "$source")")"
echo "uptime $(cut -d. -f1 /proc/uptime)"
log=$(dmesg) || exit
printf '%s\n' "$log" | grep -aiE 'error|failure|reset|read-only|memory|oom|corrupt|offline|abort|attached scsi|capacity change from 0' | tail -n 200
{ journalctl -q -b -1 -n 40 -o cat; } 2>/dev/null | sed 's/^/previous /'
