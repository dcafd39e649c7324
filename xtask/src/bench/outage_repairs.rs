// SPDX-License-Identifier: Apache-2.0

//! Repairs with a member that does not answer, beside the replacement of a corrupt member.

use std::path::Path;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use lab::ServiceLab;

use super::by_hand::done;
use super::health::compare;
use super::outage::{firewall, wait_for_no_leader};
use super::times::{Times, row, seconds};

const RUNS: u32 = 3;
const MAX_RATIO: f64 = 2.5;
/// etcd adds no member until the connections to all others have lasted five seconds.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Returns whether the targets are met. The cluster is healthy before and afterwards.
pub(super) fn measure(
    lab: &ServiceLab,
    plugin: &Path,
    printer: Printer,
) -> Result<bool, ShownError> {
    let time = |words: &[&str]| -> Result<_, ShownError> {
        let mut command = lab::user_command(plugin, &lab.directory().join("home"));
        command
            .env("PATH", lab.search_path())
            .args(words)
            .arg("--yes");
        command.args(
            lab.nodes()
                .iter()
                .map(|node| format!("--ssh=root@{}", node.address)),
        );
        let began = Instant::now();
        done(&mut command)?;
        Ok(Some(began.elapsed()))
    };
    let (corrupt, silent) = (lab.node(1).name.as_str(), lab.node(2).name.as_str());
    let [mut unit, mut removal, mut repair]: [Times; 3] = Default::default();
    for _ in 0..RUNS {
        lab.corrupt(1)?;
        std::thread::sleep(SETTLE_TIME);
        unit.add(time(&["node", corrupt])?);

        lab.corrupt(1)?;
        lab.shell(2, "systemctl kill -s STOP etcd")?;
        wait_for_no_leader(|| lab.etcdctl(0))?;
        repair.add(time(&["repair"])?);

        firewall(lab, "-I")?;
        std::thread::sleep(SETTLE_TIME);
        removal.add(time(&["remove", silent, "--destroyed", silent])?);
        lab.shell(2, "systemctl kill -s KILL etcd; systemctl stop etcd")?;
        firewall(lab, "-D")?;
        time(&["node", silent])?;
        lab.wait_healthy()?;
    }
    printer.data(&row("node, one corrupt", &unit, seconds));
    let mut is_met = true;
    for (name, times) in [
        ("remove, one dead", removal),
        ("repair, frozen and corrupt", repair),
    ] {
        printer.data(&row(name, &times, seconds));
        is_met &= compare(times.median(), unit.median(), MAX_RATIO, printer);
    }
    Ok(is_met)
}
