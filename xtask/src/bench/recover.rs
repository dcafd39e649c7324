// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use base::error::ShownError;
use cli::output::Printer;
use lab::fault::Fault;
use lab::{Lab, LabSpec};

use super::health::{Programs, load_average, met};
use super::memory::peak_megabytes;
use super::replace::{fresh, load};
use super::{by_hand, filler};

const MAX_RATIO: f64 = 2.0;
const MAX_MEMORY_MB: u64 = 150;

/// Arguments of `bench recover`.
#[derive(Debug, clap::Args)]
pub struct BenchRecover {
    /// Size of the database
    #[arg(long, default_value = "1000", value_name = "MB")]
    megabytes: u64,
}

impl BenchRecover {
    /// Recovers the same outage with the plugin and with a script.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        printer.note(&format!(
            "measuring the {} build at load average {}",
            programs.profile,
            load_average()
        ));
        let spec = LabSpec::named(format!("bench-{}", std::process::id()))
            .without_api()
            .etcd("3.5.16")?;
        let (root, name) = (spec.root.clone(), spec.name.clone());
        let is_met = self.measure(spec, &programs.folder.join("kubectl-etcd_replace"), printer);
        Lab::down_by_name(&root, &name)?;
        Ok(ExitCode::from(u8::from(!is_met? && programs.is_release())))
    }

    fn measure(&self, spec: LabSpec, plugin: &Path, printer: Printer) -> Result<bool, ShownError> {
        let lab = Lab::up(spec)?;
        let filled = lab.folder().join("bench-filled");
        fresh(&filled)?;
        filler::fill(lab.binaries(), &filled, self.megabytes * 1_000_000)
            .map_err(ShownError::failed)?;
        let outage = || -> Result<Instant, ShownError> {
            load(&lab, &filled)?;
            for node in [1, 2] {
                Fault::named("multiref")?.apply(&lab, lab.node(node))?;
            }
            lab.members().iter().try_for_each(|node| node.stop_etcd())?;
            Ok(Instant::now())
        };
        let began = outage()?;
        let memory = recover(&lab, plugin).map_err(|error| {
            ShownError::failed(format!("\"{}\" failed", plugin.display())).caused_by(error)
        })?;
        let ours = began.elapsed().as_secs_f64();
        let began = outage()?;
        by_hand::recover(&lab)?;
        let script = began.elapsed().as_secs_f64();
        let ratio = ours / script;
        printer.data(&format!(
            "{} MB: recover {ours:.1} s, etcdutl and two joins {script:.1} s",
            self.megabytes
        ));
        printer.data(&format!(
            "ratio {ratio:.2}, target at most {MAX_RATIO}: {}",
            met(ratio <= MAX_RATIO)
        ));
        printer.data(&format!(
            "peak memory {memory} MB, target under {MAX_MEMORY_MB}: {}",
            met(memory < MAX_MEMORY_MB)
        ));
        Ok(ratio <= MAX_RATIO && memory < MAX_MEMORY_MB)
    }
}

/// Runs the plugin and returns its peak resident memory in megabytes.
fn recover(lab: &Lab, plugin: &Path) -> std::io::Result<u64> {
    let mut command = lab::user_command(plugin, &lab.folder().join("bench-home"));
    peak_megabytes(command.args(["recover", "--yes"]).args(lab.docker_flags()))
}
