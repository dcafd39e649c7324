own=$1 log=$2 since=$3
if [ -e "$own/member/snap/db" ] && ls "$log"/*.wal >&2; then
    [ -e "$log/0000000000000000-0000000000000000.wal" ] || exit 0
    ! ls "$own"/member/snap/0000000000000001-*.snap >&2 || exit 0
    ! ls -d "$own"/member.before-*T*Z >&2 || exit 0
fi
member() {
    [ -f "$1/snap/db" ] && ! [ "$1" -ef "$own/member" ] && ! { [ -e "$since" ] && [ "$1/snap/db" -nt "$since" ]; } &&
        printf 'member %s/%s\n' "$(realpath "${1%/*}/")" "${1##*/}"
}
separate_log() { [ -d "$1" ] && ! [ "$1" -ef "$log" ] && set -- "$1" "$1"/*.wal && [ -f "$2" ] && printf 'log %s\n' "$(realpath "$1")"; }
{
    for d in "${own%/*}" "${own%/*}"/* "$own"/* /var/lib/etcd /var/lib/etcd/* /data/etcd /var/lib/rancher/*/server/db/etcd "$@"; do
        member "$d/member"
        separate_log "$d"
    done
    [ -z "$own" ] || for d in "$own"/member?* "${own%/*}"/member?*; do member "$d"; done
    [ -z "$log" ] || for d in "${log%/*}"/* "$log"/*; do separate_log "$d"; done
} | sort -u
