// SPDX-License-Identifier: Apache-2.0

//! The replacement of a corrupt member on Docker, beside the commands that a person types.

use lab::fault::Fault;

use super::by_hand;
use super::harness::{Cost, Harness, Measure as _, Outcome, data, labs, time};

pub fn run(bench: &mut Harness, sizes: &[u64]) -> Outcome {
    let lab = labs::docker(bench, "3.4.23")?;
    bench.user.access = lab.docker_flags().join(" ");
    let plugin = || bench.replace("node n2 --yes").timed();
    let script = || time(|| by_hand::replace(&lab, lab.node(1)));
    for &megabytes in sizes {
        let filled = data::filled(bench, megabytes)?;
        let repair = |work: &dyn Fn() -> Outcome<Cost>| -> Outcome<Cost> {
            data::restore(&lab, &filled)?;
            lab.break_(Fault::named("multiref")?, 1)?;
            let cost = work()?;
            lab.wait_healthy(labs::LARGE_PATIENCE)?;
            Ok(cost)
        };
        bench.heading(&format!("{megabytes} MB, etcd {}", lab.etcd_version()));
        let round = || Ok([repair(&plugin)?, repair(&script)?]);
        let [ours, peer] = bench.medians(1, ["kubectl etcd-replace node", "by hand"], round)?;
        bench.ratio(&ours, &peer, 1.1);
    }
    Ok(())
}
