// SPDX-License-Identifier: Apache-2.0

//! The replacement of a corrupt systemd member over ssh, beside a script.

use std::process::Command;

use super::harness::{Cost, Harness, Measure as _, Outcome, labs};

/// The same steps without any check, in one ssh session on the broken node. `$1` is a healthy
/// member's client URL. Like the plugin, it leaves the snapshot on the workstation.
const SCRIPT: &str = r#"
set -e
exec 3>&1 >/dev/null
. /etc/etcd/etcd.env
export ETCDCTL_ENDPOINTS=$1 ETCDCTL_CACERT=$ETCD_TRUSTED_CA_FILE ETCDCTL_CERT=$ETCD_CERT_FILE ETCDCTL_KEY=$ETCD_KEY_FILE
retry() { for _ in $(seq 600); do "$@" && return; sleep 0.25; done; exit 1; }
member_id() { etcdctl member list | grep -F "$ETCD_INITIAL_ADVERTISE_PEER_URLS" | cut -d, -f1; }
d=/etc/systemd/system/etcd.service.d
etcdctl snapshot save /tmp/snapshot.db
cat /tmp/snapshot.db >&3
mkdir $d
printf '[Unit]\nAssertPathExists=!/\n' >$d/replace.conf
systemctl daemon-reload
systemctl stop etcd
retry etcdctl member remove "$(member_id)"
mv /var/lib/etcd/member "/var/lib/etcd/member.$(date +%s)"
retry etcdctl member add "$ETCD_NAME" --learner --peer-urls="$ETCD_INITIAL_ADVERTISE_PEER_URLS"
echo ETCD_INITIAL_CLUSTER_STATE=existing >$d/join.env
printf '[Service]\nEnvironmentFile=%s\n' $d/join.env >$d/replace.conf
systemctl daemon-reload
systemctl start etcd
retry etcdctl member promote "$(member_id)"
retry etcdctl endpoint health --cluster
etcdctl endpoint hashkv --cluster --command-timeout=60s
rm -r $d /tmp/snapshot.db
systemctl daemon-reload
"#;

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let lab = labs::systemd(bench)?;
    for key in 0..megabytes {
        let put = lab.etcdctl(0).args(["put", &format!("/bench/{key}")]);
        put.input(vec![b'x'; 1_000_000]).ok()?;
    }
    let mut plugin = bench.replace("node n2 --ssh n2 --yes");
    let remote = base::shell::join(["sh", "-c", SCRIPT, "sh", &lab.node(0).client_url()]);
    let mut script = bench.user.shell("ssh n2 \"$0\" >snapshot.db");
    script.arg(remote);
    let repair = |command: &mut Command| -> Outcome<Cost> {
        lab.corrupt(1)?;
        let cost = command.timed()?;
        lab.wait_healthy()?;
        Ok(cost)
    };
    let round = || Ok([repair(&mut plugin)?, repair(&mut script)?]);
    let [ours, peer] =
        bench.medians(3, ["kubectl etcd-replace", "script without checks"], round)?;
    bench.ratio(&ours, &peer, 1.1);
    Ok(())
}
