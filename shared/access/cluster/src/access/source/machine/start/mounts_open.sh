for pid in $(pgrep -x etcd); do find "/proc/$pid/fd" -lname "${1%/}/member/snap/db" | while read -r fd; do
    [ "$fd" -ef "$2/member/snap/db" ] && echo same || echo other
done; done
