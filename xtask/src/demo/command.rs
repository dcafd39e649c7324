// SPDX-License-Identifier: Apache-2.0

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use lab::setup::{EtcdBinaries, EtcdRelease};

use super::session::{Session, heading};
use super::{loopback, nodes, picture};

/// `cargo xtask demo`
#[derive(Debug, Args)]
pub struct Demo {
    /// Stop after the diagnosis and leave the broken cluster running
    #[arg(long)]
    pub(super) explore: bool,
    /// Run etcd as plain processes and skip the repair (the default without root)
    #[arg(long)]
    loopback: bool,
    /// The etcd release [default: 3.4.23, or 3.5.1 on a system without apt]
    #[arg(long, value_name = "VERSION", value_parser = |text: &str| text.parse::<EtcdRelease>())]
    etcd: Option<EtcdRelease>,
    /// The name of the lab
    #[arg(long, default_value = "demo")]
    pub(super) name: String,
    /// Take the plugins from this directory instead of building them
    #[arg(long, value_name = "DIRECTORY")]
    from: Option<PathBuf>,
    /// Save the output as an SVG picture
    #[arg(long, value_name = "FILE")]
    picture: Option<PathBuf>,
}

impl Demo {
    /// Starts a cluster, corrupts one database, diagnoses it and, where possible, repairs it.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        heading(printer, "Preparing the plugins, etcd and kubectl");
        // The plugins are built beside this binary, while the cluster starts.
        let own_binary = std::env::current_exe().unwrap_or_default();
        let plugins = (self.from.as_deref().or(own_binary.parent())).unwrap_or(Path::new("."));
        let builder = self.from.is_none().then(|| std::thread::spawn(build));
        let release = match &self.etcd {
            Some(release) => release.clone(),
            None if which::which("apt-get").is_ok() => EtcdRelease::Bookworm,
            None => "3.5.1".parse()?,
        };
        let version = EtcdBinaries::of(&release)?.version;
        let mut session = Session::new(printer, plugins)?;

        heading(
            printer,
            &format!("Starting a three-member cluster of etcd {version}"),
        );
        let lab = (!self.loopback).then(|| nodes::start(&self, &release));
        if let Some(builder) = builder {
            builder
                .join()
                .map_err(|_| ShownError::failed("the build failed"))??;
        }
        match lab {
            Some(Ok(lab)) => nodes::run(lab, &mut session, self.explore)?,
            unavailable => {
                if let Some(Err(error)) = unavailable {
                    printer.note(&format!("Using plain etcd processes because {error}."));
                }
                loopback::run(&release, &mut session, self.explore)?;
            }
        }
        if let Some(path) = &self.picture {
            picture::write(path, &session.screen)?;
            printer.note(&format!("Wrote {}.", path.display()));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn build() -> Result<(), ShownError> {
    let status = delivery::cargo::cargo()
        // Selecting xtask too keeps the features of the libraries that were just compiled for it.
        .args(["build", "--quiet", "--profile=xtask"])
        .arg("--package=xtask")
        .args(["--package=kubectl-etcd-health", "--bin=kubectl-etcd_health"])
        .args([
            "--package=kubectl-etcd-replace",
            "--bin=kubectl-etcd_replace",
        ])
        .status()
        .map_err(|error| ShownError::failed("cannot start cargo").caused_by(error))?;
    if !status.success() {
        return Err(ShownError::failed("the build failed"));
    }
    Ok(())
}
