// SPDX-License-Identifier: Apache-2.0

//! What every command that looks at a member begins with: access, the member, its node, the state;
//! and what every command that changes something works with: the journal and the context.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use base::error::ShownError;
use base::shell::quote;
use cli::output::Printer;
use cli::system::{machine_name, user_name};
use cluster::access::Settings;
use cluster::access::args::SshArg;
use diagnosis::model::{ClusterId, MemberId, Observation, RefusalId};
use diagnosis::view::ClusterView;
use jiff::Timestamp;

use super::cluster::Cluster;

use super::journal::{
    Event, Journal, Outcome, RESCUE_AFTER, RESCUE_BEFORE, Run, definition_in, is_at_work, load_all,
};
use super::options::Options;
use super::refusals::Refusal;
use super::run::{Context, StopFlag, first_state, stamp};
use super::state::{Earlier, ReplacementState};
use super::steps::{Facts, StepId};
use super::target::{self, Found};
use super::which_cluster;
use node::view::LockHolder;
use node::{LOCK_FILE, MemberDefinition, MemberManager, NodeRequest, RECORD_FILE, RunRecord};

/// How often it is looked again where the survivors' data could not be compared: a compaction or a
/// lagging member, as a rule, and over in a moment.
const HASH_TRIES: u32 = 3;

/// A run that ended on this machine is noted as ended at once; only another's end is found out so late.
const LONG_AGO_SECONDS: i64 = 3600;

/// A member looked at, ready for a plan.
pub struct Session {
    /// etcd.
    pub cluster: Cluster,
    /// Its node.
    pub node: Box<dyn MemberManager>,
    /// The user's choices.
    pub options: Options,
    /// The state.
    pub state: ReplacementState,
    /// The unfinished run of this member.
    pub unfinished: Option<Run>,
    /// The run's id: the unfinished one's, else a new one.
    pub run: String,
    /// What the journal knows.
    pub facts: Facts,
}

/// The member was found, and perhaps nothing can be done with it.
pub enum Opened {
    /// Ready.
    Ready(Box<Session>),
    /// Its node cannot be worked on.
    Refused(Refusal),
}

impl Session {
    /// Looks at the member that `name` means. `adopt` goes on with a run that `name` means, also with one
    /// from another machine, whose record lies on the node.
    ///
    /// # Errors
    /// No way into etcd, no such member, or its node could not be looked at.
    pub async fn open(
        mut options: Options,
        mut settings: Settings,
        name: &str,
        adopt: bool,
    ) -> Result<Opened, ShownError> {
        let asked = (options.clone(), settings.clone());
        let runs = load_all(&options.runs()?)?;
        settings.helper.file.clone_from(&options.helper_binary);
        let same_name = runs.iter().filter(|run| run.is_called(name));
        settings
            .ssh
            .extend(same_name.filter_map(|run| pinned_destination(run, &options)));
        let cluster = Cluster::new(settings);
        let begun = runs.iter().find(|run| adopt && run.is_called(name));
        let (observation, named, mut found) = look_for(&cluster, name, begun).await?;
        let cluster_id = ClusterView::new(&observation).answering_cluster();
        if let Some(begun) = begun {
            refuse_another_cluster(&begun.member, &begun.cluster, cluster_id)?;
        }
        let is_of_target = |run: &&Run| {
            let is_it = match found.target.name.as_str() {
                "" => run.is_called(name),
                member => run.member == member,
            };
            // Members of other sites' clusters may have the same name.
            let is_here = cluster_id.is_some_and(|id| id.to_string() == run.cluster);
            run.is_unfinished() && is_it && is_here
        };
        let mut unfinished = begun.or_else(|| runs.iter().find(is_of_target)).cloned();
        if let Some(run) = &unfinished {
            if found.target.name.is_empty() {
                found.target.name.clone_from(&run.member);
            }
            // Its old data may be on its way there.
            if !adopt && options.aside_dir.is_none() {
                options.aside_dir.clone_from(&run.aside_dir);
            }
        }
        let now = Timestamp::now();
        let mut run = unfinished
            .as_ref()
            .map_or_else(|| new_run(name, now), |run| run.run.clone());

        // Who only looks while another process works on the run must not take over, and end, its helpers.
        let helpers_of = if unfinished.is_some() && is_at_work(&options.runs()?, &run)? {
            new_run(name, now)
        } else {
            run.clone()
        };
        let opening = NodeRequest {
            settings: cluster.settings(),
            observation: &observation,
            target: &found.target,
            named: &named,
            process: found.process.as_ref(),

            aside_dir: options.aside_dir.as_deref(),
            run: &helpers_of,
        };
        let mut node = match node::open(&opening, &options.health_command()).await? {
            node::Opened::Ready(node) => node,
            node::Opened::Refused(mut refusal) => {
                let old = unfinished.as_ref().and_then(|run| run.old_id);
                let is_listed = observation.listed().any(|(l, _)| Some(l.id) == old);
                let rescue = unfinished.as_ref().and_then(|run| rescue(run, is_listed));
                if let Some(rescue) = rescue.filter(|_| refusal.id == RefusalId::ProcessAbsent) {
                    refusal.remedy = format!("{rescue}. Otherwise: {}", refusal.remedy);
                }
                return Ok(Opened::Refused(refusal));
            }
        };
        // Once the member is removed, the member list no longer leads to its node.
        let discovered = opening
            .discovered_node()
            .filter(|node| node.is_from_member_list);
        if let Some(Ok(machine)) = discovered.map(|node| node.machine) {
            let destination = machine.name().trim_start_matches("ssh://");
            options
                .access_flags
                .push(format!("--ssh {}", quote(destination)));
        }
        node.work_for(&run);
        let earlier = unfinished.as_ref().map(|run| Earlier {
            run: run.run.clone(),
            old_id: run.old_id,
        });
        let mut state =
            first_state(&cluster, node.as_ref(), observation, found.target, earlier).await?;
        if unfinished.is_none()
            && adopt
            && let Some(record) = state.node.record.clone()
        {
            refuse_another_cluster(&record.member, &record.cluster, cluster_id)?;
            let taken = adopted(&record);
            run.clone_from(&taken.run);
            state.earlier = Some(Earlier {
                run: taken.run.clone(),
                old_id: taken.old_id,
            });
            if state.foreign_lock.as_ref().is_some_and(|l| l.run == run) {
                state.foreign_lock = None;
            }
            node.work_for(&run);
            unfinished = Some(taken);
        }
        if let Some(run) = &mut unfinished
            && another_machine_worked_on(run, state.node.lock.as_ref())
        {
            run.furthest = Some(StepId::Verify);
        }
        if let Some(over) = unfinished
            .as_ref()
            .filter(|run| !adopt && is_over(run, &state, now))
        {
            Journal::open(&options.runs()?, &over.run)?.write(Event::Finished {
                outcome: Outcome::Overtaken,
            })?;
            let (options, settings) = asked;
            return Box::pin(Self::open(options, settings, name, adopt)).await;
        }
        if state.hangs_in_a_handshake() {
            // A busy machine is slow; one that is frozen stays so.
            state.observation = cluster.observe_patiently().await?;
        }
        for _ in 1..HASH_TRIES {
            if !state.should_compare_again() {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            state.observation = cluster.observe_members(true).await?;
        }
        let facts = facts_of(unfinished.as_ref(), &state, now);
        Ok(Opened::Ready(Box::new(Self {
            cluster,
            node,
            options,
            state,
            unfinished,
            run,
            facts,
        })))
    }

    /// The place, for messages.
    pub fn place(&self) -> String {
        self.node.place()
    }

    /// Opens the journal, makes the context, and hands it to `work`; `stop` is the wish to stop
    /// after the effect under way.
    ///
    /// # Errors
    /// The journal cannot be written.
    pub async fn with_context<T>(
        &self,
        printer: Printer,
        named: &str,
        stop: StopFlag,
        work: impl AsyncFnOnce(&mut Context<'_>) -> T,
    ) -> Result<T, ShownError> {
        let runs = self.options.runs()?;
        let journal = Journal::open(&runs, &self.run)?;
        // The journal is open, which only one process can have: all that wrote there before ended.
        let known_here = load_all(&runs)?.into_iter().find(|run| run.run == self.run);
        if has_gone_on(self.unfinished.as_ref(), known_here.as_ref()) {
            let name = &self.state.target.name;
            return Err(ShownError::refused(format!(
                "another process has worked on the replacement of \"{name}\" since this command checked it"
            ))
            .hinted("run the command again to check the current state"));
        }
        let ended = known_here.as_ref().map(|run| run.tokens.clone());
        let is_saved = known_here
            .as_ref()
            .is_some_and(|run| run.restart_policy.is_some());
        let known_here = known_here.is_some();
        let token = new_token();
        let unfinished = self.unfinished.as_ref();
        let since = unfinished
            .and_then(|run| run.begun_at)
            .unwrap_or_else(Timestamp::now)
            .to_string();
        let old_id = match unfinished {
            Some(run) => run.old_id,
            None => self.state.id_to_remove(),
        };
        let who = unfinished.map_or_else(who, |run| run.who.clone());
        let furthest = unfinished.and_then(|run| run.furthest);
        if known_here {
            journal.write(Event::Resumed {
                token: token.clone(),
                aside_dir: self.options.aside_dir.clone(),
                furthest,
            })?;
        } else {
            // Nobody may answer where a run is taken over: its record knows.
            let observed = self.state.observation.cluster_id;
            let observed = || observed.map(|id| id.to_string()).unwrap_or_default();
            journal.write(Event::Begun {
                run: self.run.clone(),
                who: who.clone(),
                member: self.state.target.name.clone(),
                named: named.to_owned(),
                cluster: unfinished.map_or_else(observed, |run| run.cluster.clone()),
                old_id,
                place: self.place(),
                stamp: self.facts.stamp.clone(),
                access_flags: self.options.access_flags.clone(),
                aside_dir: self.options.aside_dir.clone(),
                token: token.clone(),
                furthest,
            })?;
        }
        let mut facts = self.facts.clone();
        let record = self.state.node.record.as_ref();
        // One that was cut off between its parts is saved again: the record on the node may be missing.
        let kept = journal.kept_definition()?;
        let mut saved = kept.filter(|_| is_saved);
        // Begun on another machine: the record on the node has it.
        if saved.is_none()
            && let Some(there) = saved_on_node(record, &self.run, old_id)
        {
            journal.keep_definition(&there)?;
            journal.write(Event::Saved {
                restart_policy: there.restart_policy.clone(),
                was_running: there.was_running,
            })?;
            saved = Some(there);
        }
        facts.saved = saved.is_some();
        facts.restart_policy = saved.as_ref().map(|saved| saved.restart_policy.clone());
        let mut context = Context {
            cluster: &self.cluster,
            node: self.node.as_ref(),
            options: &self.options,
            journal: &journal,
            printer,
            stop,
            run: self.run.clone(),
            token,
            ended: ended.unwrap_or_default(),
            who,
            since,
            old_id,
            facts,
            saved,
            state: self.state.clone(),
            lease: std::rc::Rc::default(),
            turn: 0,
            api_server: None,
        };
        Ok(work(&mut context).await)
    }
}

/// Looks at the cluster that has the member which `name` means, and says by which name it was found. The one
/// that an unfinished run was `begun` for is looked for by its own name, which outlives its entry, else by what
/// told it from another one of that name.
async fn look_for(
    cluster: &Cluster,
    name: &str,
    begun: Option<&Run>,
) -> Result<(Observation, String, Found), ShownError> {
    let names = begun.map_or([name; 2], |run| [&run.member, &run.named]);
    let find = |observation: &Observation| {
        let [first, second] = names.map(|name| {
            let found = target::find(observation, name, is_known_node(cluster, name));
            found.map(|found| (name.to_owned(), found))
        });
        first.or_else(|error| second.map_err(|_| error))
    };
    let observation = cluster.observe_fully().await?;
    let is_current = observation.has_current_list();
    let found = find(&observation).map_err(|error| {
        // Neither entry nor container is left of it: perhaps somebody has pruned the engine.
        let here = begun.filter(|run| is_current && is_in(&run.cluster, observation.cluster_id));
        let rescue = here.and_then(|run| rescue(run, false));
        match rescue {
            Some(rescue) => error.hinted(rescue),
            None => error,
        }
    });
    let meant = match (begun, &found) {
        (Some(run), _) => run.cluster.parse().ok(),
        (None, Ok((_, found))) => ClusterView::new(&observation).other_cluster_of(&found.target),
        (None, Err(_)) => None,
    };
    let other = meant.filter(|cluster| Some(*cluster) != observation.cluster_id);
    let seeds = other.map_or_else(Vec::new, |id| which_cluster::endpoints_of(&observation, id));
    if seeds.is_empty() {
        let (named, found) = found?;
        return Ok((observation, named, found));
    }
    let observation = cluster.observe_at(seeds).await?;
    let (named, found) = find(&observation)?;
    Ok((observation, named, found))
}

/// Whether a run of this cluster is one of the cluster that answers; where none does, it may be.
fn is_in(cluster: &str, answering: Option<ClusterId>) -> bool {
    answering.is_none_or(|answering| answering.to_string() == cluster)
}

fn refuse_another_cluster(
    member: &str,
    cluster: &str,
    answering: Option<ClusterId>,
) -> Result<(), ShownError> {
    match answering {
        Some(answering) if !is_in(cluster, Some(answering)) => Err(ShownError::usage(format!(
            "the unfinished replacement of \"{member}\" belongs to cluster {cluster}, but cluster {answering} was reached"
        ))
        .hinted("pass the access flags with which the replacement was started")
        .hinted(format!(
            "if that cluster no longer exists, for example after a restore, move \"{LOCK_FILE}\" and \"{RECORD_FILE}\" out of the member's data directory, and start again with `kubectl etcd-replace node {}`",
            quote(member)
        ))),
        _ => Ok(()),
    }
}

/// How a process comes back that is gone in the middle of a run: its definition is in the journal.
fn rescue(run: &Run, is_listed: bool) -> Option<String> {
    definition_in(&run.folder).ok()??;
    let script = if is_listed {
        RESCUE_BEFORE
    } else {
        RESCUE_AFTER
    };
    Some(format!(
        "its settings are kept: run \"{}\" on its node to re-create it, then resume",
        run.folder.join(script).display()
    ))
}

/// The `--ssh` destination that a run added to the flags that the user has now given again.
fn pinned_destination(run: &Run, options: &Options) -> Option<SshArg> {
    let (last, given) = run.access_flags.split_last()?;
    let destination = last.strip_prefix("--ssh ")?.trim_matches('\'');
    destination
        .parse()
        .ok()
        .filter(|_| given == options.access_flags)
}

fn is_known_node(cluster: &Cluster, name: &str) -> bool {
    let mut engines = cluster.settings().docker_hosts.iter();
    engines.any(|engine| engine.node.as_deref() == Some(name))
        || cluster
            .settings()
            .nodes
            .all()
            .iter()
            .any(|node| node.is_called(name))
}

/// Whether the journal of a run has grown since the run was `read`: a person may have thought about
/// the question for long, and gone on in another window.
fn has_gone_on(read: Option<&Run>, now: Option<&Run>) -> bool {
    let last_of = |run: Option<&Run>| run.and_then(|run| run.last_at);
    last_of(read).is_some() && last_of(read) != last_of(now)
}

/// Whether another machine has brought the run to its end long ago: a voter is in the old one's place, and
/// what the run had laid beside the data was taken away.
fn is_over(run: &Run, state: &ReplacementState, now: Timestamp) -> bool {
    let is_long_ago = run
        .last_at
        .is_some_and(|last| now.duration_since(last).as_secs() > LONG_AGO_SECONDS);
    let is_joined = state
        .entry()
        .is_some_and(|entry| entry.is_started() && !entry.is_learner);
    let node = &state.node;
    let mut obstacles = node.obstacles.iter();
    let is_read =
        !obstacles.any(|o| [RefusalId::HelperFailed, RefusalId::NoHelper].contains(&o.refusal));
    let is_clean = node.lock.is_none() && node.record.is_none() && !node.data.in_container_layer;
    is_long_ago && is_joined && state.entry_is_ours() && is_read && is_clean
}

/// What the record on the node has of the member that this run is to remove. Until a run that began
/// again has saved that one, the record is still of the member before.
fn saved_on_node(
    record: Option<&RunRecord>,
    run: &str,
    old_id: Option<MemberId>,
) -> Option<MemberDefinition> {
    let record = record.filter(|record| record.run == run && record.old_id == old_id)?;
    Some(record.saved.clone())
}

/// Whether the lock file of a run is from a process that its journal here does not know.
fn another_machine_worked_on(run: &Run, lock: Option<&LockHolder>) -> bool {
    lock.is_some_and(|lock| lock.run == run.run && !run.tokens.contains(&lock.token))
}

/// What the record on the node tells of a run that was begun elsewhere.
fn adopted(record: &RunRecord) -> Run {
    Run {
        run: record.run.clone(),
        member: record.member.clone(),
        named: record.member.clone(),
        cluster: record.cluster.clone(),
        old_id: record.old_id,
        stamp: record.stamp.clone(),
        who: record.who.clone(),
        begun_at: record.since.parse().ok(),
        restart_policy: Some(record.saved.restart_policy.clone()),
        // What it did there is not known here: whatever may have happened has to be reckoned with.
        furthest: Some(StepId::Verify),
        ..Run::default()
    }
}

fn facts_of(unfinished: Option<&Run>, state: &ReplacementState, now: Timestamp) -> Facts {
    let anew = Facts {
        stamp: stamp(now),
        snapshot_stamp: stamp(now),
        ..Facts::default()
    };
    let Some(run) = unfinished else {
        return anew;
    };
    let to_remove = state.id_to_remove();
    if to_remove.is_some() && to_remove != run.old_id {
        // The member that it added is replaced in turn: nothing of that is done.
        return Facts {
            furthest: run.furthest,
            ..anew
        };
    }
    // Before the removal a snapshot can be had of now; one that is no longer there is taken again.
    let can_be_renewed = match run.old_id {
        Some(_) => to_remove.is_some(),
        None => run.furthest < Some(StepId::SetAside),
    };
    let snapshot = run.snapshot.clone().filter(|path| path.is_file());
    Facts {
        snapshot: snapshot.filter(|_| !can_be_renewed),
        saved: run.restart_policy.is_some(),
        restart_policy: run.restart_policy.clone(),
        stamp: run.stamp.clone(),
        furthest: run.furthest,
        ..anew
    }
}

/// Tells this process from every other one, on this machine or another.
pub fn new_token() -> String {
    // The standard library seeds it from the system's randomness.
    format!("{:016x}", RandomState::new().build_hasher().finish())
}

fn new_run(member: &str, now: Timestamp) -> String {
    let plain: String = member
        .chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || c == '-' || c == '.' {
                c
            } else {
                '_'
            }
        })
        .take(64)
        .collect();
    format!("{}-{plain}-{}", stamp(now), std::process::id())
}

/// `user@machine`.
pub fn who() -> String {
    format!("{}@{}", user_name(), machine_name())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Killed after it began again and before it saved the second member: the record on the node is
    /// still the first one's, and must not be put back in the place of the second.
    #[test]
    fn what_was_saved_of_the_member_before_is_not_taken_for_this_ones() {
        let record = RunRecord {
            run: "r".to_owned(),
            old_id: Some(MemberId(0xa1)),
            saved: MemberDefinition {
                id: Some("first".to_owned()),
                ..MemberDefinition::default()
            },
            ..RunRecord::default()
        };
        let of = |run: &str, old_id| saved_on_node(Some(&record), run, Some(MemberId(old_id)));
        assert_eq!(of("r", 0xa1), Some(record.saved.clone()));
        assert_eq!(of("r", 0xa9), None);
        assert_eq!(of("another", 0xa1), None);
    }

    /// Else what that one set aside would count as untouched, and the old process be started with nothing.
    #[test]
    fn a_run_that_another_machine_worked_on_may_have_got_anywhere() {
        let run = Run {
            run: "r".to_owned(),
            tokens: vec!["ours".to_owned()],
            ..Run::default()
        };
        let lock = |run: &str, token: &str| LockHolder {
            run: run.to_owned(),
            token: token.to_owned(),
            ..LockHolder::default()
        };
        assert!(another_machine_worked_on(&run, Some(&lock("r", "theirs"))));
        assert!(!another_machine_worked_on(&run, Some(&lock("r", "ours"))));
        assert!(!another_machine_worked_on(&run, Some(&lock("x", "theirs"))));
        assert!(!another_machine_worked_on(&run, None));
        assert_eq!(
            adopted(&RunRecord::default()).furthest,
            Some(StepId::Verify)
        );
    }

    #[test]
    fn a_run_that_went_on_while_a_person_thought_is_looked_at_anew() {
        let at = |second| Run {
            last_at: Timestamp::from_second(second).ok(),
            ..Run::default()
        };
        assert!(has_gone_on(Some(&at(1)), Some(&at(2))));
        assert!(!has_gone_on(Some(&at(1)), Some(&at(1))));
        // A new one, and one that is taken over by its record alone.
        assert!(!has_gone_on(None, None));
        assert!(!has_gone_on(Some(&Run::default()), Some(&at(1))));
    }
}
