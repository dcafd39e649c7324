// SPDX-License-Identifier: Apache-2.0

use std::process::{Command, ExitCode};
use std::time::Instant;

use base::error::ShownError;
use cli::output::Printer;
use lab::{ServiceLab, Style};

use super::by_hand::done;
use super::health::{Programs, compare};
use super::times::{Times, line, row, seconds};

/// The plugin may take this many times as long as the script.
const LIMIT: f64 = 1.1;
const TARGET: usize = 1;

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

/// Arguments of `bench service`.
#[derive(Debug, clap::Args)]
pub struct BenchService {
    /// Size of the database
    #[arg(long, default_value_t = 100, value_name = "MB")]
    megabytes: u64,
    /// Replacements by each of the two, which take turns
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
}

impl BenchService {
    /// Replaces a corrupt systemd member over ssh, with the plugin and with a script.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        let binary = programs.plugin("replace")?;
        programs.announce(printer);
        let lab = ServiceLab::up("bench", &[Style::Etcdadm; 3])?;
        for key in 0..self.megabytes {
            lab.etcdctl(0)
                .args(["put", &format!("/bench/{key}")])
                .input(vec![b'x'; 1_000_000])
                .ok()?;
        }
        let node = lab.node(TARGET).name.as_str();
        let mut plugin = lab::user_command(binary, &lab.directory().join("home"));
        plugin.args(["node", node, "--ssh", node, "--yes"]);
        let remote = base::shell::join(["sh", "-c", SCRIPT, "sh", &lab.node(0).client_url()]);
        let mut script = Command::new("sh");
        script
            .args(["-c", "ssh \"$0\" \"$1\" >snapshot.db", node, &remote])
            .current_dir(lab.directory());

        let (mut ours, mut theirs) = (Times::default(), Times::default());
        for _ in 0..self.runs {
            for (command, times) in [(&mut plugin, &mut ours), (&mut script, &mut theirs)] {
                lab.corrupt(TARGET)?;
                let began = Instant::now();
                done(command.env("PATH", lab.search_path()))?;
                times.add(Some(began.elapsed()));
                lab.wait_healthy()?;
            }
        }
        printer.data(&line(["seconds", "median", "min", "max"]));
        printer.data(&row("kubectl etcd-replace", &ours, seconds));
        printer.data(&row("script without checks", &theirs, seconds));
        let is_met = compare(ours.median(), theirs.median(), LIMIT, printer);
        Ok(programs.exit_code(is_met))
    }
}
