#!/bin/sh
# A stand-in for the start script and the preStop hook of Bitnami's image. It has none of their code, and imitates
# only the behaviour that endangers a repair. Charts up to 10 set ETCD_INITIAL_CLUSTER_STATE, and later ones do not.
data=$ETCD_DATA_DIR
removal=${data%/*}/member_removal.log
[ -z "${ETCD_ROOT_PASSWORD_FILE:-}" ] || ETCD_ROOT_PASSWORD=$(cat "$ETCD_ROOT_PASSWORD_FILE")
password=$ETCD_ROOT_PASSWORD
unset ETCD_ROOT_PASSWORD

peers() {
    etcdctl --user "root:$password" --endpoints "$STAND_IN_ENDPOINTS" "$@"
}

erase_and_join() {
    rm -rf "$data"
    peers member add "$ETCD_NAME" --peer-urls "$ETCD_INITIAL_ADVERTISE_PEER_URLS" || exit
    export ETCD_INITIAL_CLUSTER_STATE=existing
}

if [ "${0##*/}" = prestop.sh ]; then
    # Like the real hook, this asks only the others. A member that removes itself can stop before it responds.
    STAND_IN_ENDPOINTS=$(IFS=,; for url in $STAND_IN_ENDPOINTS; do [ "${url#*//"$ETCD_NAME".}" != "$url" ] || printf %s, "$url"; done)
    STAND_IN_ENDPOINTS=${STAND_IN_ENDPOINTS%,}
    peers member remove "$(cat "$data/member_id")" >"$removal"
    exit
fi

if [ -n "${ETCD_INITIAL_CLUSTER_STATE:-}" ]; then
    if grep -qs removed "$removal"; then
        erase_and_join
    elif [ -s "$data/member_id" ] && members=$(peers member list); then
        echo "$members" | grep -q "$(cat "$data/member_id")" || { echo "Error: etcdserver: member not found"; exit 1; }
    fi
    rm -f "$removal"
    (
        until entry=$(peers member list 2>/dev/null | grep "$ETCD_NAME,"); do sleep 2; done
        echo "${entry%%,*}" >"$data/member_id"
    ) &
elif [ -d "$data/member" ] && peers get key >/dev/null 2>&1; then
    echo "==> Cluster is healthy"
    # The trial's log is hidden, and the script hangs if etcd crashes.
    etcd >/tmp/trial 2>&1 &
    until grep -Eq 'established TCP streaming|permanently removed' /tmp/trial; do sleep 1; done
    # This file on the volume stands for `image.debug`.
    [ ! -e "${data%/*}/debug" ] || { cat /tmp/trial; sleep 10; }
    kill $!
    wait
    ! grep -q 'permanently removed' /tmp/trial || erase_and_join
fi
# With a root password, the real script queries its own member on the first pod. A learner rejects that.
if [ -e "${data%/*}/query" ]; then
    echo "==> Enabling etcd authentication"
    etcd >/dev/null 2>&1 &
    tries=0
    until etcdctl --user "root:$password" --command-timeout 1s member list >/dev/null 2>&1; do
        [ $((tries += 1)) -lt 30 ] || exit 1
        sleep 1
    done
    kill $!
    wait
fi
echo "==> ** Starting etcd **"
exec etcd
