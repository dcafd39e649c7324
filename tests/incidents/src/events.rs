// SPDX-License-Identifier: Apache-2.0
//! Carries out each step of a script with what a site provides.

use std::time::Duration;

use crate::pause::Pause;
use crate::play::{Fault, Incident, SETTLE_TIME, ensure};
use crate::script::{Control, Damage, Files, Node, Step};
use crate::site::{Change, Link, Member, Server, Site, Transaction};

const ATTEMPTS: usize = 8;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// etcd commits its database every 100 ms.
const COMMIT_TIME: Duration = Duration::from_millis(250);
/// `fill` sets this quota, and fills it with old revisions.
const QUOTA_BYTES: usize = 1 << 20;

impl<S: Site> Incident<S> {
    pub(crate) fn apply(&mut self, step: &Step) -> Result<(), Fault> {
        if let Step::Control(node, _) | Step::Damage(node, _) | Step::Force(node) = step
            && self.destroyed.contains(node)
        {
            return Err(Fault::Impossible(format!("{node} was destroyed")));
        }
        match step {
            Step::Put(count) => {
                let server = Server::Service(self.serving()?);
                self.put(server, *count)?;
            }
            Step::Wait(seconds) => self.site.sleep(Duration::from_secs(*seconds)),
            Step::Writer => self.has_writer = true,
            Step::Compact => {
                let server = Server::Service(self.serving()?);
                let revision = self.retry(|site| site.read(server))?.revision;
                self.change(&Change::Compact(revision))?;
            }
            Step::ListAlarms => {
                let server = Server::Service(self.serving()?);
                for _ in 0..30 {
                    self.retry(|site| site.change(server, &Change::ListAlarms))?;
                }
            }
            Step::RevokeLease => self.change(&Change::GrantAndRevokeLease)?,
            Step::Fill => self.fill()?,
            Step::Backup => {
                let (node, path) = (self.serving()?, self.site.home().join("backup.db"));
                self.retry(|site| site.save_snapshot(node, &path))?;
                self.copy_directories()?;
            }
            Step::Crash => {
                // No member learns of a failure before its own, so none elects a leader or writes again.
                for control in [Control::Freeze, Control::Kill] {
                    for node in self.nodes() {
                        self.site.control(node, control);
                    }
                }
            }
            Step::Control(node, control) => {
                self.forget_destroyed_writes();
                self.site.control(*node, *control);
            }
            Step::Disconnect(node) => {
                self.disconnected.insert(*node);
                self.site.set_link(*node, Link::Down);
                self.site.sleep(SETTLE_TIME);
            }
            Step::Reconnect(node) => {
                if self.disconnected.remove(node) && !self.destroyed.contains(node) {
                    self.site.set_link(*node, Link::Up);
                }
            }
            Step::Destroy(node) => {
                self.site.control(*node, Control::Kill);
                self.site.set_link(*node, Link::Down);
                self.begin_damage();
                self.destroyed.insert(*node);
                self.site.sleep(SETTLE_TIME);
            }
            Step::PowerCut(node) => self.site.cut_power(*node),
            Step::Inject(node, fault) => {
                self.site.inject(*node, fault).map_err(Fault::Impossible)?;
            }
            Step::SetDisk(node, disk) => {
                self.site
                    .set_disk(*node, *disk)
                    .map_err(Fault::Impossible)?;
            }
            Step::Remove(node) => self.remove(*node)?,
            Step::Rejoin(node) => {
                self.site.control(*node, Control::Kill);
                self.remove(*node)?;
                self.damage(*node, &Damage::Wipe(Files::All))?;
                self.join(*node, &Change::AddVoter(*node))?;
            }
            Step::AddLearner(node) => self.join(*node, &Change::AddLearner(*node))?,
            Step::AddUnstarted(node) => self.change(&Change::AddVoter(*node))?,
            Step::LastWrite(node) => self.last_write(*node)?,
            Step::Force(node) => self.force(*node)?,
            Step::Set(node, variable, value) => self.site.set(*node, variable, value),
            Step::Damage(node, damage) => self.damage(*node, damage)?,
            Step::Access(flags) => self.access.clone_from(flags),
            Step::OtherOperator => self.change_operator(),
            Step::Command(line) => self.command(&self.with_names(line), &Pause::Never)?,
            Step::Pause { point, command } => {
                self.members_before = self.sorted_members();
                self.command(&self.with_names(command), &Pause::At(point.clone()))?;
            }
            Step::Everywhere {
                points,
                events,
                command,
            } => {
                self.everywhere(*points, events, &self.with_names(command))?;
            }
            Step::DropSsh => self.site.drop_ssh(),
            Step::Continue | Step::Interrupt | Step::CtrlC => self.end_pause(step)?,
            Step::RollBack => self.roll_back()?,
            Step::Choose(choice) => self.choose(*choice)?,
            Step::Expect(is_shown, text) => {
                let words = Vec::from_iter(self.last_output.text.split_whitespace());
                let fault = if *is_shown { "lacks" } else { "shows" };
                ensure(
                    words.join(" ").contains(text) == *is_shown,
                    format!("the output {fault} a text\n{text}"),
                )?;
            }
            Step::Exits(code) => ensure(self.last_output.code == *code, "the exit code is wrong")?,
            Step::Follow(choice) => self.follow(*choice)?,
        }
        Ok(())
    }

    pub(crate) fn retry<T>(
        &mut self,
        mut attempt: impl FnMut(&mut S) -> Result<T, String>,
    ) -> Result<T, Fault> {
        for _ in 1..ATTEMPTS {
            if let Ok(result) = attempt(&mut self.site) {
                return Ok(result);
            }
            self.site.sleep(RETRY_DELAY);
        }
        attempt(&mut self.site).map_err(Fault::Impossible)
    }

    /// The first node whose member has a quorum, if there is one now.
    pub(crate) fn serving_now(site: &mut S, nodes: &[Node]) -> Option<Node> {
        let mut nodes = nodes.iter().copied();
        nodes.find(|node| site.is_running(*node) && site.read(Server::Service(*node)).is_ok())
    }

    pub(crate) fn reachable_nodes(&self) -> Vec<Node> {
        let mut nodes = self.nodes();
        nodes.retain(|node| !self.disconnected.contains(node));
        nodes
    }

    pub(crate) fn serving(&mut self) -> Result<Node, Fault> {
        let nodes = self.reachable_nodes();
        self.retry(|site| Self::serving_now(site, &nodes).ok_or("no member has a quorum".into()))
    }

    fn change(&mut self, change: &Change) -> Result<(), Fault> {
        let server = Server::Service(self.serving()?);
        self.retry(|site| site.change(server, change))?;
        self.site.sleep(COMMIT_TIME);
        Ok(())
    }

    pub(crate) fn put(&mut self, server: Server, count: usize) -> Result<(), Fault> {
        let mut stored = self.retry(|site| site.read(server))?;
        for _ in 0..count {
            let transaction = self.ledger.next_transaction(&stored);
            let change = Change::Write(transaction.clone());
            self.retry(|site| site.change(server, &change))?;
            self.ledger.record(transaction, &mut stored);
        }
        self.site.sleep(COMMIT_TIME);
        Ok(())
    }

    /// Leaves the files as they are if the leader acknowledges a write and crashes, and the followers go back to
    /// copies from just before it. Real etcd cannot be stopped at that moment, so the followers fail first.
    fn last_write(&mut self, leader: Node) -> Result<(), Fault> {
        let server = Server::Service(leader);
        let mut stored = self.retry(|site| site.read(server))?;
        let transaction = self.ledger.next_transaction(&stored);
        for control in [Control::Freeze, Control::Kill] {
            for node in self.nodes().into_iter().filter(|it| *it != leader) {
                self.site.control(node, control);
            }
        }
        // It times out.
        let _ = self
            .site
            .change(server, &Change::Write(transaction.clone()));
        self.site.control(leader, Control::Kill);
        let values = Vec::from_iter(transaction.puts.iter().map(|(_, value)| value.clone()));
        self.ledger.record_unconfirmed(transaction, &mut stored);
        let missing = self.writes_on_no_disk();
        match values.iter().any(|value| missing.contains(value)) {
            true => Err(Fault::Impossible(format!("{leader} does not lead"))),
            false => Ok(()),
        }
    }

    fn fill(&mut self) -> Result<(), Fault> {
        for node in self.nodes() {
            self.site
                .set(node, "ETCD_QUOTA_BACKEND_BYTES", &QUOTA_BYTES.to_string());
            self.site.control(node, Control::Stop);
            self.site.control(node, Control::Start);
            self.site.sleep(SETTLE_TIME);
        }
        let server = Server::Service(self.serving()?);
        let write = Change::Write(Transaction {
            puts: vec![("/filler".to_owned(), "x".repeat(QUOTA_BYTES / 16))],
            ..Transaction::default()
        });
        for _ in 0..32 {
            match self.site.change(server, &write) {
                Err(error) if error.contains("space exceeded") => return Ok(()),
                _ => self.site.sleep(COMMIT_TIME),
            }
        }
        Err(Fault::Impossible("etcd raised no alarm".to_owned()))
    }

    pub(crate) fn members(&mut self) -> Result<Vec<Member>, Fault> {
        let node = self.serving()?;
        self.retry(|site| site.members(node))
    }

    fn remove(&mut self, node: Node) -> Result<(), Fault> {
        let url = self.site.peer_url(node);
        match self.members()?.iter().find(|it| it.peer_url == url) {
            Some(member) => self.change(&Change::Remove(member.id)),
            None => Err(Fault::Impossible(format!("{node} is not a member"))),
        }
    }

    /// Adds a member by hand, as etcd's documentation describes it.
    fn join(&mut self, node: Node, change: &Change) -> Result<(), Fault> {
        let members = self.members()?;
        self.change(change)?;
        let mut peers = Vec::new();
        for peer in self.cluster.nodes() {
            let url = self.site.peer_url(peer);
            if peer == node || members.iter().any(|member| member.peer_url == url) {
                peers.push(format!("{}={url}", self.site.member_name(peer)));
            }
        }
        self.site
            .set(node, "ETCD_INITIAL_CLUSTER", &peers.join(","));
        self.site
            .set(node, "ETCD_INITIAL_CLUSTER_STATE", "existing");
        self.site.control(node, Control::Start);
        self.site.sleep(SETTLE_TIME);
        Ok(())
    }

    /// Starts the member once with `--force-new-cluster`, and then again without it.
    fn force(&mut self, node: Node) -> Result<(), Fault> {
        self.begin_damage();
        for value in ["true", ""] {
            self.site.control(node, Control::Stop);
            self.site.set(node, "ETCD_FORCE_NEW_CLUSTER", value);
            self.site.control(node, Control::Start);
            self.site.sleep(SETTLE_TIME);
        }
        self.note_discarded(node, Server::Service(node))
    }
}
