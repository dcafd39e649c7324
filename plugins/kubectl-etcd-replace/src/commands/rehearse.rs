// SPDX-License-Identifier: Apache-2.0
//! `rehearse`: practices a replacement or a recovery on a disposable cluster in Docker.

use std::path::PathBuf;
use std::time::Duration;

use ::rehearsal::{ClusterSpec, ImageChoice, RehearsalOptions, local_engine, rehearsals_directory};
use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{self, Settings, parse_duration};
use cluster::observe::{ObserveOptions, observe};
use model::Observation;

use crate::rehearsal;
use crate::show::Format;

const EXAMPLES: &str = "\
Examples:
  # Practice on a disposable cluster on this machine's Docker engine
  kubectl etcd-replace rehearse --pull
  # Use the size, version and flags of a real cluster, and load its data
  kubectl etcd-replace rehearse node-1 --context prod --snapshot backup.db";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RehearseArgs {
    /// The real member whose settings to use: its node name, member name, id or address
    pub name: Option<String>,
    /// The local Docker engine to use (default: the one that docker uses)
    #[arg(long, value_name = "URL", help_heading = "Rehearsal")]
    pub on: Option<String>,
    /// The etcd image (default: the real member's image, or the official one)
    #[arg(long, value_name = "IMAGE", help_heading = "Rehearsal")]
    pub image: Option<String>,
    /// Pull the image if the engine does not have it
    #[arg(long, help_heading = "Rehearsal")]
    pub pull: bool,
    /// The number of members (default: as many as the real cluster has, or 3)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9), help_heading = "Rehearsal")]
    pub members: Option<u8>,
    /// Load this snapshot of a real cluster, which may be in an archive
    #[arg(long, value_name = "FILE", help_heading = "Rehearsal")]
    pub snapshot: Option<PathBuf>,
    /// Corrupt enough members to lose the quorum, and rehearse `recover`
    #[arg(long, conflicts_with_all = ["no_learner", "remove"], help_heading = "Rehearsal")]
    pub lost_quorum: bool,
    /// A Linux etcdutl binary on this machine, for an image that has none
    #[arg(long, value_name = "FILE", requires = "lost_quorum", value_parser = crate::args::existing_file, help_heading = "Rehearsal")]
    pub etcdutl: Option<PathBuf>,
    /// Keep the cluster at the end and say how to remove it
    #[arg(long, help_heading = "Rehearsal")]
    pub keep: bool,
    /// Remove the cluster of a rehearsal that was kept, and do nothing else
    #[arg(long, value_name = "ID", conflicts_with_all = ["name", "keep", "snapshot", "image", "pull", "members"], help_heading = "Rehearsal")]
    pub remove: Option<String>,
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// Add the new member as a voter instead of a learner
    #[arg(long, help_heading = "Replacement")]
    pub no_learner: bool,
    /// Run this helper binary on the node instead of the built-in one
    #[arg(long, value_name = "FILE", help_heading = "Replacement")]
    pub helper_binary: Option<PathBuf>,
    /// How long to wait for the new member to be in sync, such as 90s or 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = parse_duration, help_heading = "Replacement")]
    pub wait: Duration,
    /// How to reach the real cluster, which is not modified.
    #[command(flatten)]
    pub access: AccessArgs,
}

/// Runs a rehearsal, or with `--remove` deletes the cluster that an earlier one kept.
pub async fn run(args: &RehearseArgs, printer: Printer) -> Result<u8, ShownError> {
    let (engine, address) = local_engine(args.on.as_deref())?;
    let root = rehearsals_directory()?;
    if let Some(id) = &args.remove {
        return rehearsal::remove(&engine, &root, id, printer).await;
    }
    if let Some(snapshot) = &args.snapshot {
        std::fs::File::open(snapshot).map_err(|error| {
            ShownError::usage(format!(
                "cannot read the snapshot \"{}\"",
                snapshot.display()
            ))
            .caused_by(error)
        })?;
    }
    let settings = access::settings(&args.access)?;
    let login = settings.login.clone();
    let mut spec = cluster_spec(args, settings, printer).await?;
    if let Some(members) = args.members {
        spec.members = usize::from(members);
        // The member to replace must exist even if `--members` has made the cluster smaller.
        spec.target_index = spec.target_index.min(spec.members - 1);
    }
    let options = RehearsalOptions {
        image: ImageChoice {
            image: args.image.clone(),
            pull: args.pull,
        },
        snapshot: args.snapshot.clone(),
        login,
        helper_binary: args.helper_binary.clone(),
        no_learner: args.no_learner,
        lost_quorum: args.lost_quorum,
        wait: args.wait,
    };
    let setup = rehearsal::RehearsalSetup {
        engine,
        address,
        root,
        keep: args.keep,
        etcdutl: args.etcdutl.clone(),
        output: args.output,
        printer,
    };
    rehearsal::run_and_clean_up(&setup, spec, options).await
}

/// Describes the real cluster for the rehearsal to imitate. Uses defaults if it cannot be reached
/// and the user gave neither a member nor an access flag.
async fn cluster_spec(
    args: &RehearseArgs,
    settings: Settings,
    printer: Printer,
) -> Result<ClusterSpec, ShownError> {
    let is_cluster_requested = args.name.is_some() || args.access.any_given();
    match observe_read_only(settings).await {
        Ok(observation) => {
            let spec = ClusterSpec::from_observation(&observation, args.name.as_deref())?;
            printer.note(&format!(
                "using the settings of the cluster reached by {}",
                observation.access.source
            ));
            Ok(spec)
        }
        Err(error) if is_cluster_requested => Err(error),
        Err(error) => {
            printer.note(&format!(
                "using default settings, because no cluster was reached: {}",
                error.message()
            ));
            Ok(ClusterSpec::default())
        }
    }
}

/// Observes the cluster without creating a helper pod or requesting hashes.
async fn observe_read_only(settings: Settings) -> Result<Observation, ShownError> {
    let access = access::open(settings).await?;
    let options = ObserveOptions {
        without_hash: true,
        ..ObserveOptions::default()
    };
    let observation = observe(access, &options).await?;
    if observation.listed().next().is_none() {
        return Err(ShownError::unknown("no member answers"));
    }
    Ok(observation)
}
