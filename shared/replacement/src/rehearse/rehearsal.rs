// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::time::{Duration, Instant};

use ::cluster::access::args::DockerHostArg;
use ::cluster::access::{Login, Settings};
use base::error::ShownError;
use cli::output::Printer;
use containers::docker::Engine;
use diagnosis::model::Version;

use super::error::RehearsalError;
use super::folder::Folder;
use super::image::{ImageChoice, choose_image};
use super::likeness::Likeness;
use super::report::{REPORT_SCHEMA, Report};
use super::timings::timings;
use super::{cluster, fault, fill, names, restore};
use crate::cluster::Cluster;
use crate::journal::{Run, load_all, parse};
use crate::options::Options;
use crate::session::{Opened, Session};

/// What the user wants of the rehearsal.
#[derive(Clone, Debug, Default)]
pub struct Wishes {
    /// The image.
    pub image: ImageChoice,
    /// A snapshot to load.
    pub snapshot: Option<PathBuf>,
    /// etcd's user, where the snapshot brings authentication.
    pub login: Option<Login>,
    /// A helper program to use instead of the embedded one.
    pub helper_binary: Option<PathBuf>,
    /// Add a voter even where a learner could be.
    pub no_learner: bool,
    /// Break a majority of the members instead of one.
    pub lost_quorum: bool,
    /// How long to wait for the new member to be in sync.
    pub wait: Duration,
}

/// A cluster of our own making with one broken member.
pub struct Rehearsal {
    id: String,
    engine: Engine,
    folder: PathBuf,
    like: Likeness,
    wishes: Wishes,
    image: String,
    version: Version,
    settings: Settings,
    database_bytes: u64,
    preparation: Duration,
    /// The keys that were written while the members were being broken.
    acknowledged: Vec<Vec<u8>>,
}

impl Rehearsal {
    /// Makes the cluster, fills it, and breaks a member. What was made of it where this fails is
    /// the caller's to [remove](super::remove).
    ///
    /// # Errors
    /// It could not be made.
    pub async fn prepare(
        folder: &Folder,
        id: &str,
        on: (&Engine, DockerHostArg),
        mut like: Likeness,
        wishes: Wishes,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        let (engine, address) = on;
        let (image, version) = choose_image(engine, &wishes.image, &like, id, printer).await?;
        if let Some(real) = like.version
            && real.minor_pair() != version.minor_pair()
        {
            printer.warning(&format!(
                "the real cluster runs etcd {real}, the rehearsal {version}: its flags are left out, because another version may not know them"
            ));
            like.flags.clear();
        }
        like.flags.retain(|(flag, _)| {
            diagnosis::releases::flag_removed_in(flag).is_none_or(|removed| version < removed)
        });
        let begun = Instant::now();
        let members = like.members;
        printer.note(&format!(
            "creating a cluster of {members} members of etcd {version} ({image}) on {}",
            engine.host()
        ));
        let ports = cluster::free_ports(members).map_err(|error| {
            ShownError::failed("no free port on 127.0.0.1 was found").caused_by(error)
        })?;
        let settings = cluster::settings(id, address, &ports, wishes.login.clone())?;
        cluster::make_room(engine, id, members).await?;
        if let Some(snapshot) = &wishes.snapshot {
            printer.note(&format!("loading the snapshot \"{}\"", snapshot.display()));
            restore::restore(engine, id, &image, members, snapshot).await?;
        }
        cluster::start(engine, id, &image, &ports, &like.flags).await?;
        cluster::wait_healthy(engine, id, &settings, members).await?;
        let client = client(&settings).await?;
        fill::fill(&client).await?;
        let broken = if wishes.lost_quorum {
            members.div_ceil(2)
        } else {
            1
        };
        let damage = async {
            let mut database_bytes = 0;
            for offset in 0..broken {
                let target = names::member(id, (like.target + offset) % members + 1);
                printer.note(&format!("breaking \"{target}\": {}", fault::WHAT));
                database_bytes = fault::break_member(engine, &target, folder.path()).await?;
            }
            Ok::<_, RehearsalError>(database_bytes)
        };
        let mut acknowledged = Vec::new();
        let database_bytes = tokio::select! {
        bytes = damage => bytes?,
        never = fill::keep_writing(&client, &mut acknowledged), if wishes.lost_quorum => match never {},
        };
        Ok(Self {
            id: id.to_owned(),
            engine: engine.clone(),
            folder: folder.path().to_owned(),
            like,
            wishes,
            image,
            version,
            settings,
            database_bytes,
            preparation: begun.elapsed(),
            acknowledged,
        })
    }

    /// The member that is to be replaced.
    pub fn member(&self) -> String {
        names::member(&self.id, self.like.target + 1)
    }

    /// Looks at it, as `node NAME` does.
    ///
    /// # Errors
    /// It could not be looked at.
    pub async fn open(&self) -> Result<Opened, ShownError> {
        let (options, settings) = self.access();
        Session::open(options, settings, &self.member(), false).await
    }

    /// How a replacement or a recovery reaches this cluster, and where it keeps its files.
    pub fn access(&self) -> (Options, Settings) {
        let options = Options {
            overridden: Vec::new(),
            also_remove: Vec::new(),
            no_learner: self.wishes.no_learner,
            runs: Some(self.folder.join("runs")),
            snapshot_dir: self.folder.join("snapshots"),
            aside_dir: None,
            helper_binary: self.wishes.helper_binary.clone(),
            wait: self.wishes.wait,
            access_flags: self.settings.flags.clone(),
            own_flags: Vec::new(),
        };
        (options, self.settings.clone())
    }

    /// Looks for every key whose write was acknowledged, and returns their number.
    ///
    /// # Errors
    /// One is missing, or the cluster does not answer.
    pub async fn verify_writes(&self) -> Result<usize, ShownError> {
        fill::verify(&client(&self.settings).await?, &self.acknowledged).await
    }

    /// What it showed, by the journal of its replacement; `took` is the whole replacement.
    ///
    /// # Errors
    /// The journal cannot be read.
    pub fn report(&self, session: &Session, took: Duration) -> Result<Report, ShownError> {
        let runs = session.options.runs()?;
        let run = load_all(&runs)?
            .into_iter()
            .find(|run| run.run == session.run)
            .unwrap_or_else(Run::default);
        let journal = run.folder.join(crate::journal::JOURNAL);
        let text = std::fs::read_to_string(&journal).map_err(|error| RehearsalError::File {
            path: journal.display().to_string(),
            why: error.to_string(),
        })?;
        Ok(Report {
            schema: REPORT_SCHEMA,
            id: self.id.clone(),
            engine: self.engine.host().to_owned(),
            image: self.image.clone(),
            etcd_version: self.version,
            members: self.like.members,
            member: self.member(),
            stands_for: self.like.stands_for.clone(),
            snapshot: self
                .wishes
                .snapshot
                .as_ref()
                .map(|path| path.display().to_string()),
            database_bytes: self.database_bytes,
            fault: fault::WHAT,
            preparation_seconds: self.preparation.as_secs_f64(),
            steps: timings(&parse(&text)),
            replacement_seconds: took.as_secs_f64(),
            old_id: run.old_id,
            new_id: run.added,
            kept: false,
        })
    }
}

async fn client(settings: &Settings) -> Result<::cluster::etcd::EtcdClient, ShownError> {
    let cluster = Cluster::new(settings.clone());
    let members = cluster.observe_fully().await?.members;
    let endpoint = members.into_iter().find_map(|member| member.endpoint);
    let endpoint =
        endpoint.ok_or_else(|| ShownError::failed("the rehearsal's members have disappeared"))?;
    Ok(cluster.client(&endpoint).await?)
}
