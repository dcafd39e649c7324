// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use diagnosis::model::MemberId;
use jiff::Timestamp;
use serde::Serialize;

use super::event::{Entry, Event, Outcome};
use super::folder::{JOURNAL, JournalError};
use crate::step_id::StepId;

/// Name and version of the JSON shape of `history`.
pub const HISTORY_SCHEMA: &str = "kubectl-etcd/replace-history/v1";

/// All runs that this machine knows.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct History {
    /// [`HISTORY_SCHEMA`].
    pub schema: String,
    /// Runs, newest first.
    pub runs: Vec<Run>,
}

/// One run, as its journal tells it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Run {
    /// Run id.
    pub run: String,
    /// Its folder.
    pub folder: PathBuf,
    /// Member name.
    pub member: String,
    /// What the user named it by.
    pub named: String,
    /// Cluster id, hex.
    pub cluster: String,
    /// The entry to remove.
    pub old_id: Option<MemberId>,
    /// What and where its process is.
    pub place: String,
    /// Stamp in the names of what is set aside.
    pub stamp: String,
    /// `user@machine`.
    pub who: String,
    /// Begin.
    pub begun_at: Option<Timestamp>,
    /// Last entry.
    pub last_at: Option<Timestamp>,
    /// The last step that began.
    pub step: Option<StepId>,
    /// The same for a recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_step: Option<String>,
    /// The furthest step that ever began.
    pub furthest: Option<StepId>,
    /// How it ended; none while it is unfinished.
    pub outcome: Option<Outcome>,
    /// The verified snapshot.
    pub snapshot: Option<PathBuf>,
    /// The folder of the node where the old data goes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aside_dir: Option<String>,
    /// Pairs (from, to) set aside.
    pub set_aside: Vec<(String, String)>,
    /// The entry that it added.
    pub added: Option<MemberId>,
    /// Restart policy before.
    pub restart_policy: Option<String>,
    /// Access flags in use.
    pub access_flags: Vec<String>,
    /// The processes that worked on it, as their locks name them.
    #[serde(skip)]
    pub tokens: Vec<String>,
}

/// Reads a journal; a last line that a kill cut off is left out, and so is any other line that is
/// none of ours.
pub fn parse(text: &str) -> Vec<Entry> {
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

impl Run {
    /// From a journal's entries; `None` where the beginning is missing.
    pub(crate) fn from_entries(folder: &Path, entries: &[Entry]) -> Option<Self> {
        let mut known = Self {
            folder: folder.to_owned(),
            ..Self::default()
        };
        let mut copied = Vec::new();
        for entry in entries {
            known.last_at = Some(entry.at);
            match &entry.event {
                Event::Begun {
                    run,
                    who,
                    member,
                    named,
                    cluster,
                    old_id,
                    place,
                    stamp,
                    access_flags,
                    aside_dir,
                    token,
                    furthest,
                } => {
                    known.furthest = *furthest;
                    known.begun_at = Some(entry.at);
                    known.run.clone_from(run);
                    known.who.clone_from(who);
                    known.member.clone_from(member);
                    known.named.clone_from(named);
                    known.cluster.clone_from(cluster);
                    known.old_id = *old_id;
                    known.place.clone_from(place);
                    known.stamp.clone_from(stamp);
                    known.access_flags.clone_from(access_flags);
                    known.aside_dir.clone_from(aside_dir);
                    known.tokens.push(token.clone());
                }
                Event::BegunAgain { old_id, stamp } => {
                    // What was set aside stays known; all else was the first member's.
                    known.old_id = Some(*old_id);
                    known.stamp.clone_from(stamp);
                    known.step = None;
                    known.furthest = None;
                    known.snapshot = None;
                    known.restart_policy = None;
                    known.added = None;
                }
                Event::Step { step } => {
                    known.step = Some(*step);
                    known.furthest = known.furthest.max(Some(*step));
                }
                Event::Recovery { step, .. } => known.recovery_step = Some(step.clone()),
                Event::Snapshot { path, .. } => known.snapshot = Some(PathBuf::from(path)),
                Event::Saved { restart_policy, .. } => {
                    known.restart_policy = Some(restart_policy.clone());
                }
                Event::SetAside { from, to } => {
                    let pair = (from.clone(), to.clone());
                    // Told again after an interruption.
                    if !known.set_aside.contains(&pair) {
                        known.set_aside.push(pair);
                    }
                }
                Event::Copied { from, to } => copied.push((from, to)),
                Event::Added { id, .. } => known.added = Some(*id),
                Event::Finished { outcome } => known.outcome = Some(*outcome),
                Event::Resumed {
                    token,
                    aside_dir,
                    furthest,
                } => {
                    known.outcome = None;
                    known.furthest = known.furthest.max(*furthest);
                    known.aside_dir = aside_dir.clone().or(known.aside_dir);
                    known.tokens.push(token.clone());
                }
                Event::Done { .. } | Event::Disarmed { .. } => {}
            }
        }
        for (_, place) in &mut known.set_aside {
            if let Some((_, to)) = copied.iter().find(|(from, _)| *from == place) {
                place.clone_from(to);
            }
        }
        known.begun_at.map(|_| known)
    }

    /// Whether it is unfinished and `name` means it: the member's name, what it was named by, or the run's id.
    pub fn is_called(&self, name: &str) -> bool {
        let names = [&self.member, &self.named, &self.run];
        self.is_unfinished() && names.iter().any(|own| *own == name)
    }

    /// The last step that began, of a replacement or of a recovery.
    pub fn step_name(&self) -> Option<String> {
        self.step
            .map(|step| step.to_string())
            .or_else(|| self.recovery_step.clone())
    }

    /// Whether there is something to resume.
    pub fn is_unfinished(&self) -> bool {
        self.outcome.is_none()
    }
}

/// All runs, newest first.
///
/// # Errors
/// The folder is there and cannot be read.
pub fn load_all(runs: &Path) -> Result<Vec<Run>, JournalError> {
    let unreadable = |source| JournalError::Io {
        path: runs.display().to_string(),
        what: "read",
        source,
    };
    let folders = match fs::read_dir(runs) {
        Ok(folders) => folders,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(unreadable(error)),
    };
    let mut found = Vec::new();
    for folder in folders {
        let folder = folder.map_err(unreadable)?.path();
        if let Ok(text) = fs::read(folder.join(JOURNAL)) {
            let entries = parse(&String::from_utf8_lossy(&text));
            found.extend(Run::from_entries(&folder, &entries));
        }
    }
    found.sort_by_key(|run| std::cmp::Reverse(run.begun_at));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::super::{Journal, is_at_work};
    use super::*;

    fn begun() -> Event {
        Event::Begun {
            run: "r".to_owned(),
            who: "me@here".to_owned(),
            member: "etcd-n1".to_owned(),
            named: "n1".to_owned(),
            cluster: "c1".to_owned(),
            old_id: Some(MemberId(0xa1)),
            place: "container".to_owned(),
            stamp: "20261122T101530Z".to_owned(),
            access_flags: Vec::new(),
            aside_dir: Some("/mnt/b".to_owned()),
            token: "first".to_owned(),
            furthest: None,
        }
    }

    fn resumed(furthest: Option<StepId>) -> Event {
        Event::Resumed {
            token: "second".to_owned(),
            aside_dir: None,
            furthest,
        }
    }

    #[test]
    fn a_torn_last_line_loses_only_itself() {
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        journal.write(begun()).unwrap();
        journal.write(Event::Step { step: StepId::Stop }).unwrap();
        let path = journal.folder().join(JOURNAL);
        drop(journal);
        let text = fs::read(&path).unwrap();
        fs::write(&path, &text[..text.len() - 9]).unwrap();

        let journal = Journal::open(runs.path(), "r").unwrap();
        journal.write(resumed(None)).unwrap();
        let all = load_all(runs.path()).unwrap();
        assert_eq!(all.len(), 1);
        assert_eq!(all[0].step, None, "the torn entry is not believed");
        assert_eq!(all[0].old_id, Some(MemberId(0xa1)));
        assert!(all[0].is_unfinished());
        assert_eq!(all[0].tokens, ["first", "second"]);
        assert_eq!(all[0].aside_dir.as_deref(), Some("/mnt/b"));
        journal
            .write(Event::Finished {
                outcome: Outcome::Replaced,
            })
            .unwrap();
        assert!(!load_all(runs.path()).unwrap()[0].is_unfinished());
    }

    /// Taken over, killed and resumed: what the other machine may have done is not forgotten, else old
    /// data that was set aside there would count as untouched here.
    #[test]
    fn how_far_another_machine_may_have_got_outlives_the_process_that_took_it_over() {
        let read = |events: &[Event]| {
            let runs = tempfile::tempdir().unwrap();
            let journal = Journal::open(runs.path(), "r").unwrap();
            for event in events {
                journal.write(event.clone()).unwrap();
            }
            load_all(runs.path()).unwrap().remove(0).furthest
        };
        let mut taken_over = begun();
        if let Event::Begun { furthest, .. } = &mut taken_over {
            *furthest = Some(StepId::Verify);
        }
        let lock = Event::Step { step: StepId::Lock };
        assert_eq!(read(&[taken_over, lock.clone()]), Some(StepId::Verify));
        let again = [begun(), lock, resumed(Some(StepId::Verify)), resumed(None)];
        assert_eq!(read(&again), Some(StepId::Verify));
    }

    /// What is known of the first member must not be taken for the second one's.
    #[test]
    fn a_run_that_begins_again_keeps_only_what_was_set_aside() {
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        let set_aside = ("/d/member".to_owned(), "/d/member.before-1".to_owned());
        let events = [
            begun(),
            Event::Step { step: StepId::Wait },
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
        for event in events {
            journal.write(event).unwrap();
        }
        let run = load_all(runs.path()).unwrap().remove(0);
        assert_eq!(run.old_id, Some(MemberId(0xa9)));
        assert_eq!(
            (run.furthest, run.added, run.restart_policy.clone()),
            (None, None, None)
        );
        assert_eq!(run.set_aside, [set_aside]);
        assert!(run.is_unfinished());
    }

    /// Interrupted after the copy and told again: it lies in one place.
    #[test]
    fn what_was_copied_away_is_where_its_copy_is() {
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
        let run = Run::from_entries(Path::new("r"), &entries).unwrap();
        assert_eq!(run.set_aside, [(member.to_owned(), copy.to_owned())]);
    }

    #[test]
    fn only_its_owner_can_read_it_and_only_one_process_write_it() {
        use std::os::unix::fs::PermissionsExt as _;
        let runs = tempfile::tempdir().unwrap();
        let journal = Journal::open(runs.path(), "r").unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(journal.folder()), 0o700);
        assert_eq!(mode(&journal.folder().join(JOURNAL)), 0o600);
        assert!(matches!(
            Journal::open(runs.path(), "r"),
            Err(JournalError::Busy { .. })
        ));
        assert!(is_at_work(runs.path(), "r").unwrap());
        assert!(!is_at_work(runs.path(), "another").unwrap());
        drop(journal);
        // A program that another test starts has the lock, too, until it runs.
        let mut looks = (0..200).map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            is_at_work(runs.path(), "r").unwrap()
        });
        assert!(looks.any(|at_work| !at_work));
    }
}
