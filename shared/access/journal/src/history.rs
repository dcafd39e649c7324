// SPDX-License-Identifier: Apache-2.0

//! Reconstructs the state of runs from the events in their journals.

use base::stamp::stamp;
use cli::system::{machine_name, user_name};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::error::ShownError;
use diagnosis::view::{ClusterView, Target};
use jiff::Timestamp;
use model::{ClusterId, MemberId, Observation};
use serde::Serialize;

use super::directory::{JOURNAL_FILE, JournalError, io_error, read_json};
use super::event::{Entry, Event, Outcome};
use crate::{Choices, Kind, StepId};

/// The state of one execution of an operation. `history` and `status` print this as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Run {
    /// The run id, which is also the name of its directory.
    pub run: String,
    pub operation: Kind,
    pub folder: PathBuf,
    /// The member's name, or [`Run::ALL_MEMBERS`].
    pub member: String,
    /// The name that the user gave on the command line.
    pub named: String,
    /// The cluster id in hexadecimal.
    pub cluster: String,
    /// The member that the run acts on, if any. In a replacement or removal, this is the one to remove.
    pub old_id: Option<MemberId>,
    /// The ids and names of the other healthy voters, on which the plan of a replacement or removal relied.
    #[serde(skip)]
    pub survivors: Vec<(MemberId, String)>,
    /// Where the member's process runs, such as `container "etcd" on ssh://root@10.0.0.2`.
    pub place: String,
    /// See [`model::Observation::site`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The timestamp in the names that old data gets when it is set aside.
    pub stamp: String,
    /// `user@machine`.
    pub who: String,
    pub begun_at: Option<Timestamp>,
    /// The time of the last entry. `None` if this machine has no journal of the run.
    pub last_at: Option<Timestamp>,
    /// The last step that began.
    pub step: Option<StepId>,
    /// The furthest step, in the order of [`StepId`], that began here or may have begun on another machine.
    pub furthest: Option<StepId>,
    /// `None` while the run is unfinished.
    pub outcome: Option<Outcome>,
    pub snapshot: Option<PathBuf>,
    /// The value of `--aside-dir`: a directory on another disk of the node, to which old data is moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aside_dir: Option<String>,
    /// The original and the current path of everything that was set aside.
    pub set_aside: Vec<(String, String)>,
    /// By member, whether the data that was set aside is contained in the data that was kept.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub compared: BTreeMap<String, recovery::containment::Containment>,
    /// The id of the member that this run added.
    pub added: Option<MemberId>,
    /// The member's restart policy before the run. `Some` also shows that its configuration was saved.
    pub restart_policy: Option<String>,
    /// The flags that say how to reach the cluster, such as `--ssh`.
    pub access_flags: Vec<String>,
    /// The other flags that `resume` reuses, such as `--wait` and the overrides of safety checks.
    #[serde(skip)]
    pub choices: Choices,
    /// The lock tokens of the processes that have had the journal open.
    #[serde(skip)]
    pub tokens: Vec<String>,
    /// The steps that have begun, in order, with their members.
    #[serde(skip)]
    pub begun: Vec<(StepId, Option<String>)>,
    /// The steps that have finished, with their members.
    #[serde(skip)]
    pub done: Vec<(StepId, Option<String>)>,
}

/// Parses a journal. Lines that are incomplete or unknown are skipped.
pub fn parse(text: &str) -> Vec<Entry> {
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

impl Run {
    /// Creates a run that has no journal yet. `subject_name` is what the user called the thing to change.
    pub fn new(operation: Kind, subject_name: &str) -> Self {
        let is_safe_in_path = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
        let safe_name = subject_name.replace(|c: char| !is_safe_in_path(c), "_");
        let safe_name: String = safe_name.chars().take(64).collect();
        let stamp = stamp(Timestamp::now());
        Self {
            run: format!("{stamp}-{safe_name}-{}", std::process::id()),
            operation,
            member: Self::ALL_MEMBERS.to_owned(),
            named: subject_name.to_owned(),
            who: format!("{}@{}", user_name(), machine_name()),
            stamp,
            ..Self::default()
        }
    }

    /// Describes another machine's run from its id, `STAMP-NAME-PID`. Only a recovery's id shows the
    /// operation, so any other run counts as a replacement.
    pub fn from_id(id: &str) -> Self {
        let (_stamp, name_and_pid) = id.split_once('-').unwrap_or_default();
        let (name, _pid) = name_and_pid.rsplit_once('-').unwrap_or_default();
        Self {
            run: id.to_owned(),
            named: name.to_owned(),
            operation: base::stamp::of_recovery(id).map_or(Kind::Replace, |_| Kind::Recover),
            ..Self::default()
        }
    }

    /// The `member` of a run that concerns the whole cluster.
    pub const ALL_MEMBERS: &str = "(all)";

    /// Reads a run. Returns `None` if the journal cannot be read, or has no `Begun` event.
    pub fn load(directory: &Path) -> Option<Self> {
        let text = fs::read(directory.join(JOURNAL_FILE)).ok()?;
        let mut run = Self {
            folder: directory.to_owned(),
            ..Self::default()
        };
        for entry in parse(&String::from_utf8_lossy(&text)) {
            run.apply(&entry);
        }
        run.begun_at.is_some().then_some(run)
    }

    pub fn apply(&mut self, entry: &Entry) {
        self.last_at = Some(entry.at);
        match entry.event.clone() {
            Event::Begun {
                run,
                operation,
                who,
                member,
                named,
                cluster,
                old_id,
                survivors,
                place,
                site,
                stamp,
                access_flags,
                aside_dir,
                token,
                furthest,
                choices,
            } => {
                // The first journal format names no operation. It had only `recover` and `node` (replace).
                let inferred_operation = match member == Self::ALL_MEMBERS {
                    true => Kind::Recover,
                    false => Kind::Replace,
                };
                self.tokens.push(token);
                *self = Self {
                    operation: operation.unwrap_or(inferred_operation),
                    begun_at: Some(entry.at),
                    choices: *choices.unwrap_or_default(),
                    run,
                    who,
                    member,
                    named,
                    cluster,
                    old_id,
                    survivors,
                    place,
                    site,
                    stamp,
                    access_flags,
                    aside_dir,
                    furthest,
                    ..self.clone()
                };
            }
            Event::Resumed {
                token,
                aside_dir,
                furthest,
                choices,
            } => {
                self.outcome = None;
                self.furthest = self.furthest.max(furthest);
                self.aside_dir = aside_dir.or(self.aside_dir.take());
                // The resuming process has already merged the earlier choices into its own.
                self.choices = *choices.unwrap_or_default();
                self.tokens.push(token);
            }
            Event::BegunAgain { old_id, stamp } => {
                // The member that this run added is broken too, so the run now replaces that one. Forget the
                // progress on the previous member, whose set-aside data stays listed.
                (self.old_id, self.stamp) = (Some(old_id), stamp);
                (self.step, self.furthest, self.added) = (None, None, None);
                (self.snapshot, self.restart_policy) = (None, None);
            }
            Event::Step { step, member } => self.begin_step(step, member),
            Event::Recovery { step, .. } => self.begin_step(step, None),
            Event::Done { step, member } => self.done.push((step, member)),
            Event::Snapshot { path, .. } => self.snapshot = Some(path.into()),
            Event::Saved { restart_policy, .. } => self.restart_policy = Some(restart_policy),
            Event::SetAside { from, to } => {
                // A repeated step records the same data again.
                if !self.set_aside.contains(&(from.clone(), to.clone())) {
                    self.set_aside.push((from, to));
                }
            }
            Event::Copied { from, to } => {
                self.set_aside
                    .iter_mut()
                    .filter(|(_, current_path)| *current_path == from)
                    .for_each(|(_, current_path)| current_path.clone_from(&to));
                // If the step was repeated, the new path is now listed twice.
                let mut seen = BTreeSet::new();
                self.set_aside.retain(|pair| seen.insert(pair.clone()));
            }
            Event::Compared {
                member,
                containment,
            } => drop(self.compared.insert(member, containment)),
            Event::Added { id, .. } => self.added = Some(id),
            Event::Finished { outcome } => self.outcome = Some(outcome),
            Event::Disarmed { .. } => {}
        }
    }

    fn begin_step(&mut self, step: StepId, member: Option<String>) {
        self.step = Some(step);
        self.furthest = self.furthest.max(self.step);
        self.begun.push((step, member));
    }

    /// Whether the run concerns this member, which the user called `name`. Other clusters may have a
    /// member of the same name.
    pub fn concerns(&self, target: &Target, name: &str, cluster: Option<ClusterId>) -> bool {
        let has_same_name = match target.name.as_str() {
            // A removed member may have left no name, so use the one that the user typed.
            "" => self.is_unfinished_with_name(name),
            member => self.member == member,
        };
        has_same_name && cluster.is_some_and(|id| id.to_string() == self.cluster)
    }

    /// Whether the run is unfinished, and `name` is its id or a name of its member.
    pub fn is_unfinished_with_name(&self, name: &str) -> bool {
        let names = [&self.member, &self.named, &self.run];
        self.is_unfinished() && names.iter().any(|known| *known == name)
    }

    pub fn is_unfinished(&self) -> bool {
        self.outcome.is_none()
    }

    /// The argument of `resume` and `rollback`. For a replacement it is the member's
    /// name, because another machine can take the replacement over only by that name.
    pub fn resume_name(&self) -> &str {
        match self.operation {
            Kind::Replace => &self.member,
            _ => &self.run,
        }
    }

    /// Reads a record that was stored with [`Journal::save_json`](super::Journal::save_json).
    pub fn read_json<T: serde::de::DeserializeOwned>(&self, name: &str) -> Result<T, JournalError> {
        read_json(&self.folder.join(name))
    }

    /// Fails if the access flags now lead to another cluster than the one that this run began with.
    pub fn check_cluster(&self, observation: &Observation) -> Result<(), ShownError> {
        let answering = ClusterView::new(observation).answering_cluster();
        match answering.filter(|id| id.to_string() != self.cluster) {
            Some(other) => Err(ShownError::usage(format!(
                "{} belongs to cluster {}, but cluster {other} was reached",
                self.title(),
                self.cluster
            ))
            .with_hint("pass the access flags with which the run was started")),
            None => Ok(()),
        }
    }

    /// A phrase such as `the replacement of "n1"`.
    pub fn title(&self) -> String {
        match self.member.as_str() {
            Self::ALL_MEMBERS => format!("the {} of this cluster", self.operation.noun()),
            member => format!("the {} of \"{member}\"", self.operation.noun()),
        }
    }
}

/// All runs, newest first.
pub fn load_runs(runs: &Path) -> Result<Vec<Run>, JournalError> {
    let mut loaded = load_directory(runs)?;
    if let Some(roaming) = super::location::roaming_directory(runs) {
        loaded.extend(load_directory(&roaming)?);
    }
    loaded.sort_by_key(|run| std::cmp::Reverse(run.begun_at));
    Ok(loaded)
}

fn load_directory(runs: &Path) -> Result<Vec<Run>, JournalError> {
    let unreadable = io_error(runs, "read");
    let directories = match fs::read_dir(runs) {
        Ok(directories) => directories,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(unreadable(error)),
    };
    let mut loaded = Vec::new();
    for directory in directories {
        loaded.extend(Run::load(&directory.map_err(&unreadable)?.path()));
    }
    Ok(loaded)
}

#[cfg(test)]
mod tests {
    use super::super::{Journal, is_in_use};
    use super::*;

    fn begun() -> Event {
        Event::Begun {
            run: "r".to_owned(),
            who: "me@here".to_owned(),
            member: "etcd-n1".to_owned(),
            named: "n1".to_owned(),
            cluster: "c1".to_owned(),
            old_id: Some(MemberId(0xa1)),
            survivors: Vec::new(),
            place: "container".to_owned(),
            site: None,
            stamp: "20261122T101530Z".to_owned(),
            access_flags: Vec::new(),
            aside_dir: Some("/mnt/b".to_owned()),
            token: "first".to_owned(),
            operation: None,
            choices: None,
            furthest: None,
        }
    }

    fn step(step: StepId) -> Event {
        Event::Step { step, member: None }
    }

    fn write_and_load(events: &[Event]) -> Run {
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        for event in events {
            journal.write(event.clone()).unwrap();
        }
        load_runs(runs.path()).unwrap().remove(0)
    }

    fn resumed(furthest: Option<StepId>) -> Event {
        Event::Resumed {
            token: "second".to_owned(),
            choices: None,
            aside_dir: None,
            furthest,
        }
    }

    #[test]
    fn a_torn_last_line_is_skipped() {
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        journal.write(begun()).unwrap();
        journal.write(step(StepId::Stop)).unwrap();
        let path = journal.directory().join(JOURNAL_FILE);
        drop(journal);
        let text = fs::read(&path).unwrap();
        fs::write(&path, &text[..text.len() - 9]).unwrap();

        let journal = Journal::open(runs.path(), "r").unwrap();
        journal.write(resumed(None)).unwrap();
        let all = load_runs(runs.path()).unwrap();
        assert_eq!(all.len(), 1);
        assert_eq!(all[0].step, None, "the torn entry is not believed");
        assert_eq!(all[0].old_id, Some(MemberId(0xa1)));
        assert!(all[0].is_unfinished());
        assert_eq!(all[0].tokens, ["first", "second"]);
        assert_eq!(all[0].aside_dir.as_deref(), Some("/mnt/b"));
        let outcome = Outcome::Replaced;
        journal.write(Event::Finished { outcome }).unwrap();
        assert!(!load_runs(runs.path()).unwrap()[0].is_unfinished());
    }

    /// Otherwise data that the other machine has set aside would count as untouched.
    #[test]
    fn the_furthest_step_is_kept_after_a_takeover() {
        let read = |events: &[Event]| write_and_load(events).furthest;
        let mut taken_over = begun();
        if let Event::Begun { furthest, .. } = &mut taken_over {
            *furthest = Some(StepId::Verify);
        }
        let lock = step(StepId::Lock);
        assert_eq!(read(&[taken_over, lock.clone()]), Some(StepId::Verify));
        let again = [begun(), lock, resumed(Some(StepId::Verify)), resumed(None)];
        assert_eq!(read(&again), Some(StepId::Verify));
    }

    /// The progress of the first replacement must not count for the replacement of its new member.
    #[test]
    fn a_run_that_begins_again_keeps_only_what_was_set_aside() {
        let set_aside = ("/d/member".to_owned(), "/d/member.before-1".to_owned());
        let events = [
            begun(),
            step(StepId::Wait),
            Event::Saved {
                restart_policy: "always".to_owned(),
                was_running: true,
            },
            Event::SetAside {
                from: set_aside.0.clone(),
                to: set_aside.1.clone(),
            },
            Event::Added {
                id: MemberId(0xa9),
                learner: false,
            },
            Event::BegunAgain {
                old_id: MemberId(0xa9),
                stamp: "20261122T111530Z".to_owned(),
            },
        ];
        let run = write_and_load(&events);
        assert_eq!(run.old_id, Some(MemberId(0xa9)));
        assert_eq!(
            (run.furthest, run.added, run.restart_policy.clone()),
            (None, None, None)
        );
        assert_eq!(run.set_aside, [set_aside]);
        assert!(run.is_unfinished());
    }

    /// The step was interrupted after the copy, and then repeated.
    #[test]
    fn a_copy_updates_the_path_of_set_aside_data() {
        let (member, beside, copy) = ("/d/member", "/d/member.before-1", "/mnt/b/1/member");
        let set_aside = || Event::SetAside {
            from: member.to_owned(),
            to: beside.to_owned(),
        };
        let copied = || Event::Copied {
            from: beside.to_owned(),
            to: copy.to_owned(),
        };
        let events = [begun(), set_aside(), copied(), set_aside(), copied()];
        let entries = events.map(|event| Entry {
            at: Timestamp::UNIX_EPOCH,
            event,
        });
        let mut run = Run::default();
        entries.iter().for_each(|entry| run.apply(entry));
        assert_eq!(run.set_aside, [(member.to_owned(), copy.to_owned())]);
    }

    #[test]
    fn a_journal_is_private_and_has_one_writer() {
        use std::os::unix::fs::PermissionsExt as _;
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(journal.directory()), 0o700);
        assert_eq!(mode(&journal.directory().join(JOURNAL_FILE)), 0o600);
        assert!(matches!(
            Journal::open(runs.path(), "r"),
            Err(JournalError::Busy { .. })
        ));
        assert!(is_in_use(runs.path(), "r").unwrap());
        assert!(!is_in_use(runs.path(), "another").unwrap());
        drop(journal);
        // A child that another test forks inherits the lock until it calls exec.
        let mut probes = (0..200).map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            is_in_use(runs.path(), "r").unwrap()
        });
        assert!(probes.any(|in_use| !in_use));
    }
}
