// SPDX-License-Identifier: Apache-2.0

//! Applies random operator mistakes to a real cluster, follows the printed advice, and compares
//! each claim with the acknowledged writes.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use fastrand::Rng;
use lab::{LabSpec, Leash, PATIENCE, Run, Writers, Written, until};
use serde_json::Value;

use crate::operator::etcdutl;
use crate::outage::{Keys, Outage};

const ALL: [usize; 3] = [0, 1, 2];
/// The pool has this many labs, and a round mostly waits for elections.
const LANES: u64 = 3;

/// `ETCD_RECOVER_SEEDS` selects rounds by their seeds, separated by commas. Otherwise
/// `ETCD_RECOVER_ROUNDS` is the number of rounds, and `ETCD_RECOVER_SEED` the seed of the first.
pub fn rounds() {
    let number = |name, default| std::env::var(name).map_or(default, |n| n.parse().unwrap());
    let first: u64 = number("ETCD_RECOVER_SEED", 0);
    let seeds: Vec<u64> = match std::env::var("ETCD_RECOVER_SEEDS") {
        Ok(list) => list.split(',').map(|seed| seed.parse().unwrap()).collect(),
        Err(_) => (first..first + number("ETCD_RECOVER_ROUNDS", 30)).collect(),
    };
    let seeds = Mutex::new(seeds.into_iter());
    let results = Mutex::new(BTreeMap::new());
    let next_seed = || seeds.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..number("ETCD_RECOVER_LANES", LANES) {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let result = std::panic::catch_unwind(|| round(seed)).ok();
                    results.lock().unwrap().insert(seed, result);
                }
            });
        }
    });
    let results = results.into_inner().unwrap();
    for (seed, result) in &results {
        println!("seed {seed}: {}", result.as_deref().unwrap_or("FAILED"));
    }
    assert!(results.values().all(Option::is_some));
}

struct Round {
    outage: Outage,
    rng: Rng,
    acknowledged: Keys,
    /// The mistakes, and then the advice that was followed.
    story: Vec<String>,
    /// The `loss` of the last recovery, or "none" after the promise that a start loses nothing.
    /// It is "accepted" after the consent to discard a member's writes.
    claim: Option<String>,
    /// Whether a choice was followed that promised to lose no write which another one keeps.
    chose_lossless: bool,
    /// The acknowledged keys that each forced member lacked afterwards. Its log file can still
    /// contain them, because etcd discards entries by appending others with the same index.
    discarded: BTreeMap<usize, Keys>,
    powered_off: Vec<usize>,
}

fn round(seed: u64) -> String {
    let release = ["3.4.23", "3.5.30"][seed as usize / 15 % 2];
    let spec = LabSpec::named(format!("mistakes-{}", &release[2..3])).with_short_elections();
    let mut round = Round {
        outage: Outage::of(spec.etcd(release).unwrap()),
        rng: Rng::with_seed(seed),
        acknowledged: Keys::new(),
        story: vec![release.to_owned()],
        claim: None,
        chose_lossless: false,
        discarded: BTreeMap::new(),
        powered_off: Vec::new(),
    };
    round.make_mistakes();
    let (on_disk, files) = (round.keys_on_disk(), round.open_files());
    let in_a_history = round.keys_in_a_history();
    round.story.push("|".to_owned());
    let serving = round.follow_advice();
    let story = round.story.join(" ");
    let serving = serving.unwrap_or_else(|| panic!("seed {seed} was not repaired: {story}"));
    assert!(
        round.keys_on_disk().is_superset(&on_disk),
        "seed {seed} lost a file: {story}"
    );
    for file in files {
        assert!(
            file.metadata().unwrap().nlink() > 0,
            "seed {seed} deleted {file:?}: {story}"
        );
    }
    let written = Written {
        acknowledged: round.acknowledged.clone(),
        ..Written::default()
    };
    let lab = &round.outage.lab;
    let missing = written.missing(lab.etcdctl_at(serving));
    let missing = missing.unwrap();
    let avoidable = missing.iter().filter(|key| on_disk.contains(*key)).count();
    let kept_elsewhere = missing
        .iter()
        .filter(|key| in_a_history.contains(*key))
        .count();
    let result = format!(
        "{story} => claim {}, {} of {} writes missing, {avoidable} of them still on a disk and {kept_elsewhere} in a history",
        round.claim.as_deref().unwrap_or("not made"),
        missing.len(),
        round.acknowledged.len()
    );
    println!("seed {seed}: {result}");
    let is_true = match round.claim.as_deref() {
        Some("none") => missing.is_empty(),
        Some("at-least") => !missing.is_empty(),
        Some(_) => true,
        None => avoidable == 0,
    };
    assert!(is_true, "seed {seed}: {result}");
    assert!(
        !round.chose_lossless || kept_elsewhere == 0,
        "seed {seed}: {result}"
    );
    result
}

impl Round {
    fn make_mistakes(&mut self) {
        let mut nodes = ALL;
        self.rng.shuffle(&mut nodes);
        self.acknowledged = self.outage.writers(&ALL).stop().acknowledged;
        let backup = self.outage.backup();
        let mut running = ALL.to_vec();
        if self.rng.bool() {
            let behind = self.rng.usize(..3);
            self.outage.kill(&[behind]);
            self.outage.lab.wait_led(behind).unwrap();
            running.remove(behind);
            self.story.push(format!("behind:{behind}"));
        }
        self.acknowledged.extend(self.outage.crash(&running));

        // One member keeps its files, because nothing can be known of a cluster without any.
        let is_alike = self.rng.bool();
        let first = self.rng.u8(..8);
        for (number, node) in nodes[..self.rng.usize(1..=2)].iter().enumerate() {
            let kind = if number == 0 || is_alike {
                first
            } else {
                self.rng.u8(..8)
            };
            let name = self.damage(kind, *node, &backup);
            self.story.push(format!("{name}:{node}"));
        }
        let mut started = match self.rng.u8(..4) {
            0 => Vec::new(),
            1 => ALL.to_vec(),
            _ => nodes[..2].to_vec(),
        };
        started.retain(|node| !self.powered_off.contains(node));
        self.outage.start(&started);
        self.story.push(format!("started:{started:?}"));
        if let Some(node) = self.serving(&started, Duration::from_secs(12)) {
            let lab = &self.outage.lab;
            let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
            let writers = Writers::start(&[lab.node(node).client_url()], &tls, 1, Duration::ZERO);
            self.acknowledged
                .extend(writers.into_iter().flat_map(|w| w.stop().acknowledged));
            self.story.push(format!("written:{node}"));
        }
        if self.rng.bool() {
            self.outage.kill(&started);
            self.story.push("killed".to_owned());
        }
    }

    fn damage(&mut self, kind: u8, node: usize, backup: &str) -> &'static str {
        let (outage, data) = (&self.outage, self.outage.lab.node(node).data_dir());
        match kind {
            0..3 => outage.wipe(&[node]),
            3 => {
                let kept = force(outage, node);
                self.discarded.insert(node, &self.acknowledged - &kept);
            }
            4 => restore(outage, node, backup),
            5 => outage.corrupt(&[node]),
            6 => fs::remove_dir_all(data.join("member/wal")).unwrap(),
            _ => {
                outage.power_off(&[node]);
                self.powered_off.push(node);
            }
        }
        let names = ["force", "restore", "corrupt", "no-log", "power-off"];
        usize::from(kind)
            .checked_sub(3)
            .map_or("wipe", |kind| names[kind])
    }

    /// The first of these members that serves a linearizable read.
    fn serving(&self, nodes: &[usize], patience: Duration) -> Option<usize> {
        let lab = &self.outage.lab;
        let get = ["get", "x", "--dial-timeout=1s", "--command-timeout=2s"];
        let serves = |node: &usize| lab.etcdctl_on([lab.node(*node)]).args(get).try_it();
        let find = || nodes.iter().copied().find(serves).ok_or_else(String::new);
        nodes.first()?;
        until("a quorum", patience, find).ok()
    }

    fn reachable(&self) -> impl Iterator<Item = usize> {
        ALL.into_iter()
            .filter(|node| !self.powered_off.contains(node))
    }

    /// Opens every database and log segment. The handles follow the files when they are renamed.
    fn open_files(&self) -> Vec<fs::File> {
        let directories = ALL.map(|node| self.outage.lab.node(node).data_dir());
        let find = Run::new("find")
            .args(directories)
            .args(["-name", "db", "-o", "-name", "*.wal"]);
        let paths = find.done().unwrap().stdout;
        paths.lines().flat_map(fs::File::open).collect()
    }

    fn keys_on_disk(&self) -> Keys {
        self.reachable()
            .flat_map(|node| self.keys_on(node))
            .collect()
    }

    fn keys_in_a_history(&self) -> Keys {
        let none = Keys::new();
        let kept = |node: usize| &self.keys_on(node) - self.discarded.get(&node).unwrap_or(&none);
        self.reachable().flat_map(kept).collect()
    }

    /// The acknowledged keys that a database or a log on this node contains.
    fn keys_on(&self, node: usize) -> Keys {
        let pattern = "/writer/[0-9]+/[0-9]+/[0-9]{6}";
        let grep = Run::new("env").args(["LC_ALL=C", "grep", "-rahoE", pattern]);
        let grep = grep.arg(self.outage.lab.node(node).data_dir());
        let found = grep.done().unwrap().stdout;
        let found = found.lines().map(str::to_owned);
        found
            .filter(|key| self.acknowledged.contains(key))
            .collect()
    }

    /// Returns a member of the resulting cluster, unless the advice ends without one.
    fn follow_advice(&mut self) -> Option<usize> {
        let reachable: Vec<_> = self.reachable().collect();
        for _ in 0..8 {
            let report = self.outage.user.health();
            let findings = lab::items_if_any(&report["findings"]);
            // A machine that is no longer listed is only a warning.
            let unlisted = findings.clone().filter(|f| f["id"] == "address-not-listed");
            let serious =
                findings.filter(|f| f["severity"] == "critical" || f["severity"] == "degraded");
            let ids = Vec::from_iter(serious.clone().chain(unlisted).map(|f| &f["id"]));
            let steps = lab::items_if_any(&report["plan"]["steps"]);
            let mut commands = steps
                .filter(|it| lab::items(&it["findings"]).any(|id| ids.contains(&id)))
                .flat_map(commands_of);
            let is_action = |command: &&str| {
                // No machine is permanently gone here.
                (command.contains("etcd-replace ") && !command.contains(" remove "))
                    || command.ends_with(" stop etcd")
            };
            let has_quorum = report["quorum"]["healthy_voters"] != 0;
            let action = commands.find(is_action);
            for finding in serious.clone() {
                self.note_choice(&finding["remedy"], action);
            }
            match action {
                Some(command) if command.contains(" recover ") => self.recover(command),
                Some(command) if command.contains(" node ") => self.replace(command),
                Some(command) => self.run(command),
                None if has_quorum && report["quorum"]["healthy_voters"] == reachable.len() => {
                    let mut ids = serious.map(|finding| &finding["id"]);
                    if ids.all(|id| id == "member-unreachable" || id == "member-refused") {
                        return self.serving(&reachable, PATIENCE);
                    }
                }
                None => {}
            }
            self.serving(&reachable, Duration::from_secs(10));
        }
        let findings = &self.outage.user.health()["findings"];
        println!("{findings:#}");
        let top = &findings[0]["id"];
        self.story.push(format!("stuck:{top}"));
        None
    }

    /// Records the promise of the choice, if any, that has the command which is followed.
    fn note_choice(&mut self, advice: &Value, followed: Option<&str>) {
        let mut choices = lab::items_if_any(&advice["choices"]);
        let choice = choices.find(|choice| commands_of(choice).any(|it| Some(it) == followed));
        let loses = choice.and_then(|choice| choice["loses"].as_str());
        if loses.is_some_and(|it| it.starts_with("no write")) {
            self.chose_lossless = true;
            self.story.push("lossless-choice".to_owned());
        }
    }

    fn run(&mut self, command: &str) {
        let is_ours = command.contains("etcd-replace ");
        let flags: &[&str] = if is_ours {
            &["--yes", "--wait=90s"]
        } else {
            &[]
        };
        let output = self.outage.user.paste(command, flags);
        let is_start = command.contains(" restart ");
        let verb = if is_start {
            "start"
        } else if is_ours {
            "replace"
        } else {
            "stop"
        };
        self.story
            .push(format!("{verb}({})", output.code.unwrap_or(-1)));
        // `restart` has read files that the check did not, and names the next command.
        let mut referrals = lab::printed_commands(&output.stderr);
        match referrals
            .find(|it| is_start && it.contains("replace "))
            .map(|it| it.replace("kubectl-etcd_replace", "kubectl etcd-replace"))
        {
            Some(next) if next.contains(" node ") => self.replace(&next),
            Some(next) if next.contains(" recover ") && self.story.len() < 30 => {
                self.recover(&next)
            }
            _ => {}
        }
    }

    /// Gives the consent for which the dry run asks, with the command that it prints.
    fn replace(&mut self, command: &str) {
        let plan = self.outage.user.paste(command, &["--dry-run", "-ojson"]);
        let plan: Value = serde_json::from_str(&plan.stdout).unwrap_or_default();
        let refusal = &plan["refusals"][0];
        match commands_of(refusal)
            .next()
            .filter(|_| refusal["id"] == "more-data-than-here")
        {
            Some(consent) => {
                self.story.push("more-data-than-here".to_owned());
                // Consent does not excuse an earlier promise.
                self.claim.get_or_insert_with(|| "accepted".to_owned());
                self.run(consent);
            }
            None => self.run(command),
        }
    }

    /// Repeats the dry run with what each refusal advises, and then confirms the plan.
    fn recover(&mut self, command: &str) {
        let mut command = command.to_owned();
        for _ in 0..5 {
            command = command.replace(" --dry-run", "");
            let plan = self
                .outage
                .user
                .paste(&command, &["--dry-run", "-ojson"])
                .json();
            let refusal = &plan["refusals"][0];
            let Some(id) = refusal["id"].as_str() else {
                let confirmed = format!("{command} --yes");
                let output = self
                    .outage
                    .user
                    .paste(&confirmed, &["-ojson", "--wait=90s"]);
                self.story.push(format!("recover({:?})", output.code));
                assert_eq!(output.code, Some(0), "{}", self.story.join(" "));
                self.claim = output.json()["loss"]["kind"].as_str().map(str::to_owned);
                return;
            };
            self.story.push(id.to_owned());
            self.note_choice(refusal, commands_of(refusal).next());
            let remedy = refusal["remedy"].as_str().unwrap();
            let mut flags = remedy
                .split('`')
                .filter(|part| part.starts_with("--destroyed "));
            match (id, commands_of(refusal).next(), flags.next_back()) {
                ("members-intact", ..) => {
                    let is_promised = remedy.contains("without losing data");
                    self.claim = is_promised.then(|| "none".to_owned());
                    return commands_of(refusal).for_each(|start| self.run(start));
                }
                ("another-replace", Some(rollback), _) => self.run(rollback),
                ("has-quorum", Some(next), _) if next.contains(" node ") => return self.run(next),
                ("clusters-differ" | "no-source" | "newer-data-exists", Some(next), _) => {
                    next.clone_into(&mut command)
                }
                (_, _, Some(flags)) => command += &format!(" {flags}"),
                _ => return,
            }
        }
    }
}

fn commands_of(advice: &Value) -> impl Iterator<Item = &str> {
    let commands = lab::items_if_any(&advice["commands"]);
    commands.filter_map(Value::as_str)
}

/// Runs etcd once with `--force-new-cluster` on a stopped member's data, without a network.
/// Returns the keys that it then has.
pub fn force(outage: &Outage, node: usize) -> Keys {
    let (binaries, directory) = (outage.lab.binaries(), tempfile::tempdir().unwrap());
    let mut etcd = Command::new("unshare");
    etcd.arg("--net").arg(&binaries.etcd).args([
        "--force-new-cluster",
        &format!("--name={}", outage.name(node)),
        "--listen-client-urls=unix://c:0",
        "--advertise-client-urls=unix://c:0",
        "--listen-peer-urls=unix://p:0",
        "--enable-grpc-gateway=false",
        "--data-dir",
    ]);
    etcd.arg(outage.lab.node(node).data_dir());
    let etcd = etcd.current_dir(directory.path()).stderr(Stdio::null());
    let _etcd = Leash::from(etcd.spawn().unwrap());
    let keys = until("the forced member", PATIENCE, || {
        let etcdctl = Run::new(&binaries.etcdctl).without_env("ETCDCTL_");
        let get = [
            "--endpoints=unix://c:0",
            "get",
            "/writer/",
            "--prefix",
            "--keys-only",
        ];
        let result = etcdctl.dir(directory.path()).args(get).ok();
        result.map_err(|error| error.to_string())
    });
    keys.unwrap().lines().map(str::to_owned).collect()
}

/// Restores a backup with the cluster's own token, which gives the member its old ids.
fn restore(outage: &Outage, node: usize, backup: &str) {
    let (lab, data) = (&outage.lab, outage.lab.node(node).data_dir());
    let members = lab.members().iter();
    let peers = members.map(|member| format!("{}={}", member.member_name(), member.peer_url()));
    outage.wipe(&[node]);
    Run::new(etcdutl().trim_start_matches("--etcdutl="))
        .args(["snapshot", "restore", backup, "--name", &outage.name(node)])
        .args(["--initial-cluster", &peers.collect::<Vec<_>>().join(",")])
        .args(["--initial-advertise-peer-urls", &lab.node(node).peer_url()])
        .args(["--initial-cluster-token=etcd-cluster-1", "--data-dir"])
        .arg(data)
        .succeed();
}
