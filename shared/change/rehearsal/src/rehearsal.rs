// SPDX-License-Identifier: Apache-2.0
//! Prepares a rehearsal, which is a trial of a repair on a disposable cluster, and reports on it.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use ::cluster::access::args::DockerHostArg;
use ::cluster::access::{Login, Settings};
use base::error::ShownError;
use cli::output::Printer;
use docker_client::Engine;
use engine::journal::{Run, parse};
use engine::{Choices, Cluster, Environment, Options};
use model::Version;

use super::certificates::Authority;
use super::cluster_spec::ClusterSpec;
use super::directory::RehearsalDirectory;
use super::error::RehearsalError;
use super::image::{ImageChoice, choose_image};
use super::report::{REPORT_SCHEMA, Report};
use super::timings::timings;
use super::{cluster, fault, fill, names, restore};

#[derive(Clone, Debug, Default)]
pub struct RehearsalOptions {
    pub image: ImageChoice,
    pub snapshot: Option<PathBuf>,
    /// The credentials for a snapshot that has authentication enabled.
    pub login: Option<Login>,
    /// The node helper, which works on a member's files, to use instead of the embedded one.
    pub helper_binary: Option<PathBuf>,
    /// Add the new member as a voter even if learners are supported.
    pub no_learner: bool,
    /// Break enough members to lose the quorum, instead of one.
    pub lost_quorum: bool,
    /// How long to wait for the new member to be in sync.
    pub wait: Duration,
}

/// A disposable cluster with one or more broken members.
pub struct Rehearsal {
    id: String,
    engine: Engine,
    directory: PathBuf,
    spec: ClusterSpec,
    options: RehearsalOptions,
    image: String,
    version: Version,
    settings: Settings,
    /// The size of the last database that was corrupted.
    database_bytes: u64,
    preparation_time: Duration,
    /// The keys that were written while the members were being broken.
    acknowledged_keys: Vec<Vec<u8>>,
}

impl Rehearsal {
    /// Creates the cluster, writes test keys and breaks it. After a failure, the caller must
    /// [remove](super::remove) what was created.
    pub async fn prepare(
        directory: &RehearsalDirectory,
        id: &str,
        (engine, address): (&Engine, DockerHostArg),
        mut spec: ClusterSpec,
        options: RehearsalOptions,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        let (image, version) = choose_image(engine, &options.image, &spec, id, printer).await?;
        if let Some(real_version) = spec.version
            && real_version.minor_pair() != version.minor_pair()
        {
            printer.warning(&format!(
                "the real cluster runs etcd {real_version}, the rehearsal {version}: its flags are left out, because another version may not know them"
            ));
            spec.flags.clear();
        }
        // etcd refuses to start with a flag that its release has removed.
        spec.flags.retain(|(flag, _)| {
            model::releases::flag_removed_in(flag).is_none_or(|removed| version < removed)
        });
        let started = Instant::now();
        let members = spec.members;
        printer.note(&format!(
            "creating a cluster of {members} members of etcd {version} ({image}) on {}",
            engine.host()
        ));
        let ports = cluster::free_ports(members).map_err(|error| {
            ShownError::failed("no free port on 127.0.0.1 was found").caused_by(error)
        })?;
        let authority = Authority::new()?;
        authority.write_client_files(directory.path())?;
        let settings =
            cluster::settings(id, address, &ports, directory.path(), options.login.clone())?;
        cluster::create_network_and_volumes(engine, id, members).await?;
        if let Some(snapshot) = &options.snapshot {
            printer.note(&format!("loading the snapshot \"{}\"", snapshot.display()));
            restore::restore(engine, id, &image, members, snapshot).await?;
        }
        cluster::start(engine, id, &image, &ports, &spec.flags, &authority).await?;
        cluster::wait_healthy(engine, id, &settings, members).await?;
        let client = client(&settings).await?;
        fill::fill(&client).await?;
        let broken_count = if options.lost_quorum {
            // This is the fewest members whose loss leaves no majority.
            members.div_ceil(2)
        } else {
            1
        };
        let break_members = async {
            let mut database_bytes = 0;
            for offset in 0..broken_count {
                // Start at the target and wrap around. Member numbers begin at 1.
                let target = names::member(id, (spec.target_index + offset) % members + 1);
                printer.note(&format!("breaking \"{target}\": {}", fault::DESCRIPTION));
                database_bytes = fault::break_member(engine, &target, directory.path()).await?;
            }
            Ok::<_, RehearsalError>(database_bytes)
        };
        let mut acknowledged_keys = Vec::new();
        // Keep writing while the quorum is being lost, to check later that the recovery keeps those keys.
        let database_bytes = tokio::select! {
        bytes = break_members => bytes?,
        never = fill::keep_writing(&client, &mut acknowledged_keys), if options.lost_quorum => never,
        };
        Ok(Self {
            id: id.to_owned(),
            engine: engine.clone(),
            directory: directory.path().to_owned(),
            spec,
            options,
            image,
            version,
            settings,
            database_bytes,
            preparation_time: started.elapsed(),
            acknowledged_keys,
        })
    }

    pub fn target_member(&self) -> String {
        names::member(&self.id, self.spec.target_index + 1)
    }

    /// Returns the access settings and directories with which an operation runs on this cluster.
    pub fn environment(&self, printer: Printer) -> Environment {
        let options = Options {
            choices: Choices {
                no_learner: self.options.no_learner,
                helper_binary: self.options.helper_binary.clone(),
                wait: Some(self.options.wait),
                ..Choices::default()
            },
            runs_dir: self.directory.join("runs"),
            access_flags: self.settings.flags.clone(),
            ..Options::default()
        };
        Environment {
            options,
            settings: self.settings.clone(),
            printer,
        }
    }

    /// Checks that every acknowledged key exists, and returns their number.
    pub async fn verify_writes(&self) -> Result<usize, ShownError> {
        fill::verify(&client(&self.settings).await?, &self.acknowledged_keys).await
    }

    /// Builds the report from the journal of `run`. `elapsed` is its duration. The caller sets `kept`.
    pub fn report(&self, run: &Run, elapsed: Duration) -> Result<Report, ShownError> {
        let journal = run.folder.join(engine::journal::JOURNAL_FILE);
        let text = std::fs::read_to_string(&journal).map_err(|error| RehearsalError::File {
            path: journal.display().to_string(),
            why: error.to_string(),
        })?;
        let snapshot = self.options.snapshot.as_ref();
        Ok(Report {
            schema: REPORT_SCHEMA,
            id: self.id.clone(),
            engine: self.engine.host().to_owned(),
            image: self.image.clone(),
            etcd_version: self.version,
            members: self.spec.members,
            member: self.target_member(),
            stands_for: self.spec.real_member_name.clone(),
            snapshot: snapshot.map(|path| path.display().to_string()),
            database_bytes: self.database_bytes,
            fault: fault::DESCRIPTION,
            preparation_seconds: self.preparation_time.as_secs_f64(),
            steps: timings(&parse(&text)),
            replacement_seconds: elapsed.as_secs_f64(),
            old_id: run.old_id,
            new_id: run.added,
            kept: false,
        })
    }
}

/// Returns a client for the first member that has an endpoint.
async fn client(settings: &Settings) -> Result<etcd_api::EtcdClient, ShownError> {
    let cluster = Cluster::new(settings.clone());
    let members = cluster.observe_fully().await?.members;
    let endpoint = members.into_iter().find_map(|member| member.endpoint);
    let endpoint =
        endpoint.ok_or_else(|| ShownError::failed("the rehearsal's members have disappeared"))?;
    Ok(cluster.client(&endpoint).await?)
}
