// SPDX-License-Identifier: Apache-2.0
//! Makes up an incident: a set-up, a past, a failure, the operator's mistakes, and perhaps a second failure or a kill
//! during the repair.

use fastrand::Rng;

use crate::script::{Cluster, Node, Origin, Release, Script};

const REPAIR: &str = "$ kubectl etcd-replace repair --yes";
const REPLACEMENT_STEPS: [&str; 7] = [
    "save",
    "stop",
    "remove",
    "set-aside",
    "add",
    "recreate",
    "wait",
];
const RECOVERY_STEPS: [&str; 4] = ["swap", "start", "verify", "add"];

struct Generator {
    random: Rng,
    lines: Vec<String>,
    /// In a random order.
    nodes: Vec<Node>,
}

pub fn incident(seed: u64) -> Script {
    let mut random = Rng::with_seed(seed);
    let mut cluster = Cluster {
        size: if random.u8(..6) == 0 { 5 } else { 3 },
        release: random.choice(Release::ALL).unwrap(),
        other_release: None,
        origin: if random.u8(..4) == 0 {
            Origin::Grown
        } else {
            Origin::Founded
        },
        snapshot_count: (random.u8(..3) == 0).then_some(10),
    };
    // An older release could not have joined a newer one, and 3.6 needs a later 3.5 than ours.
    if cluster.origin == Origin::Founded && random.bool() {
        cluster.other_release = match cluster.release {
            Release::V3_6 => Some(Release::V3_7),
            Release::V3_7 => Some(Release::V3_6),
            _ => None,
        };
    }
    let mut nodes = Vec::from_iter(cluster.nodes());
    random.shuffle(&mut nodes);
    let lines = vec![cluster.to_string()];
    let mut generator = Generator {
        random,
        lines,
        nodes,
    };
    generator.past();
    generator.failure();
    generator.access();
    generator.sometimes(3, "writer");
    generator.sometimes(3, "$ kubectl etcd-health");
    generator.sometimes(8, "$ kubectl etcd-replace snapshot saved.db");
    generator.sometimes(6, "$ kubectl etcd-replace recover --yes");
    let choice = generator.pick(["A", "B", "C"]);
    generator.add(format!("follow {choice}"));
    generator.lines.join("\n").parse().unwrap()
}

/// What an incident has in common with those that differ only in the number of writes and in the names of nodes.
pub fn shape(script: &Script) -> String {
    let (mut shape, mut nodes) = (script.cluster.to_string(), Vec::new());
    for (line, _) in &script.lines {
        for word in line.split(' ').filter(|it| it.parse::<usize>().is_err()) {
            if script.cluster.nodes().any(|it| it.to_string() == word) {
                if !nodes.contains(&word) {
                    nodes.push(word);
                }
                shape += &format!(" n{}", nodes.iter().position(|it| *it == word).unwrap());
            } else {
                shape += &format!(" {word}");
            }
        }
    }
    shape
}

fn names(nodes: &[Node]) -> String {
    Vec::from_iter(nodes.iter().map(Node::to_string)).join(" ")
}

impl Generator {
    fn add(&mut self, lines: impl Into<String>) {
        self.lines.push(lines.into());
    }

    fn sometimes(&mut self, one_in: u8, lines: impl Into<String>) {
        if self.random.u8(..one_in) == 0 {
            self.add(lines);
        }
    }

    fn pick<T, const N: usize>(&mut self, items: [T; N]) -> T {
        self.random.choice(items).unwrap()
    }

    fn put(&mut self) {
        let count = self.random.usize(5..15);
        self.add(format!("put {count}"));
    }

    fn past(&mut self) {
        let (first, majority) = (self.nodes[0], names(self.majority()));
        self.put();
        match self.random.u8(..16) {
            0 => self.add(format!("kill {first}\ncorrupt {first}\nfollow")),
            1 => self.add(format!("kill {majority}\ncorrupt {majority}\nfollow")),
            2 => self.add(
                "backup\n$ kubectl etcd-replace recover --overwrite --snapshot backup.db --yes",
            ),
            3 | 4 => self.add(format!("rejoin {first}")),
            _ => {}
        }
        self.add("backup");
        self.put();
        self.sometimes(4, "compact\nput 3");
        self.sometimes(6, "list-alarms\nput 3");
    }

    /// The operator may name only one host, and leave it to the plugins to find the others.
    fn access(&mut self) {
        let is_away = |node: &Node| {
            let lines = ["destroy", "disconnect"].map(|verb| format!("{verb} {node}"));
            self.lines.iter().any(|it| lines.contains(it))
        };
        let mut hosts = self.nodes.clone();
        hosts.retain(|it| !is_away(it));
        let host = self.random.choice(hosts).unwrap();
        self.sometimes(6, format!("access --ssh {host}"));
    }

    fn majority(&self) -> &[Node] {
        &self.nodes[..=self.nodes.len() / 2]
    }

    fn files(&mut self) -> &'static str {
        self.pick(["", " log", " db"])
    }

    fn damage(&mut self, node: Node) -> String {
        let line = self.pick([
            "corrupt N",
            "zero-pages N",
            "wipe N log",
            "wipe N db",
            "damage-log N",
        ]);
        line.replace('N', &node.to_string())
    }

    fn mistake(&mut self, node: Node, peer: Node) -> String {
        let (files, damage) = (self.files(), self.damage(node));
        self.pick([
            format!("go-back {node}{files}"),
            format!("wipe {node}"),
            format!("rename {node}{files}"),
            format!("copy {peer} {node}{files}"),
            format!("restore {node}"),
            format!("restore-alone {node}"),
            format!("run-alone {node}"),
            damage,
        ])
    }

    /// A replacement or a restore by hand, which the operator ends early or does without one step.
    fn manual_procedure(&mut self) {
        let (node, mut steps) = (self.nodes[0], Vec::new());
        if self.random.bool() {
            let add = self.pick(["add-learner", "add-unstarted"]);
            steps.extend(["stop", "remove", "wipe", add].map(|verb| format!("{verb} {node}")));
            steps.push(format!("set {node} ETCD_INITIAL_CLUSTER_STATE=existing"));
            steps.push(format!("start {node}"));
        } else {
            steps.push(format!("stop {}", names(&self.nodes)));
            for verb in ["restore", "start"] {
                steps.extend(self.nodes.iter().map(|it| format!("{verb} {it}")));
            }
        }
        // Nothing can be done to the files before the stop.
        let position = self.random.usize(1..steps.len());
        match self.random.bool() {
            true => steps.truncate(position),
            false => drop(steps.remove(position)),
        }
        self.lines.extend(steps);
    }

    fn failure(&mut self) {
        let (a, b, last) = (
            self.nodes[0],
            self.nodes[1],
            self.nodes[self.nodes.len() - 1],
        );
        let (majority, all) = (self.majority().to_vec(), names(&self.nodes));
        let (files, halt) = (self.files(), self.pick(["kill", "stop"]));
        match self.random.u8(..31) {
            // One member fails, and the others go on.
            0..4 => {
                self.add(format!("{halt} {a}"));
                self.sometimes(5, format!("remove {a}"));
                self.sometimes(3, format!("keep-copy {a}{files}"));
                let mistake = self.mistake(a, b);
                self.add(mistake);
                self.put();
                self.sometimes(3, "compact");
                self.sometimes(3, format!("start {a}"));
            }
            // The majority goes back to older data, and may take writes.
            4..7 => {
                let verb = self.pick(["go-back", "restore"]);
                self.add(format!("crash\n{verb} {}", names(&majority)));
                let damage = self.damage(last);
                let fault = self.pick([damage, format!("go-back {last} log"), String::new()]);
                self.add(fault);
                if self.random.u8(..4) > 0 {
                    self.add(format!("start {}", names(&majority)));
                    self.put();
                    self.sometimes(3, "compact");
                }
            }
            // All members stop, and a minority keeps its files.
            7..10 => {
                let mistake = self.mistake(a, last);
                self.add(format!("crash\n{mistake}"));
                for node in &majority[1..] {
                    let damage = self.damage(*node);
                    self.add(damage);
                }
                self.sometimes(2, format!("start {b} {last}"));
            }
            // One member falls behind, one is wiped, and the operator has handled the files of another.
            10..12 => {
                self.add(format!("kill {a}"));
                self.put();
                let verb = self.pick(["rename", "keep-copy"]);
                self.add(format!("kill {all}\nwipe {b}\n{verb} {last}{files}"));
                let damage = self.damage(last);
                self.sometimes(2, damage);
            }
            // The recovery that most guides teach.
            12 => {
                self.add(format!("crash\nforce {a}"));
                self.sometimes(2, "put 5");
                self.sometimes(2, format!("wipe {}", names(&self.nodes[1..])));
            }
            // A machine is lost or cut off.
            13 => {
                let verb = self.pick(["destroy", "disconnect", "freeze"]);
                self.add(format!("{verb} {a}"));
                self.put();
                let damage = self.damage(b);
                self.sometimes(2, format!("kill {b}\n{damage}"));
            }
            14 => {
                let (step, majority) = (self.pick(RECOVERY_STEPS), names(&majority));
                self.add(format!("crash\ncorrupt {majority}\nuntil {step} {REPAIR}"));
                self.sometimes(3, format!("kill {last}"));
                self.add("interrupt");
            }
            // The database is full, and a member may fail besides.
            15 => {
                let damage = self.damage(a);
                self.add("fill");
                self.sometimes(2, format!("{halt} {a}\n{damage}"));
            }
            // One member has another value, and one may have stopped before the last compaction.
            16..19 => {
                self.sometimes(2, format!("stop {b}\nput 5\ncompact\nput 3"));
                self.add(format!("crash\nalter-value {a}"));
                let others = self.pick([
                    format!("start {all}"),
                    format!("wipe {last}"),
                    String::new(),
                ]);
                self.add(others);
            }
            // The operator adds a learner by hand, perhaps to a member that was forced.
            19 | 20 => {
                let before = self.pick([
                    format!("{halt} {a}\nremove {a}\nwipe {a}"),
                    format!("crash\nforce {b}\nwipe {a} {}", names(&self.nodes[2..])),
                ]);
                self.add(format!("{before}\nadd-learner {a}"));
                self.sometimes(2, "put 5");
            }
            // Only the former leader has the last write.
            21 => {
                let followers = names(&self.nodes[1..]);
                self.add(format!(
                    "$ kubectl etcd-replace move-leader {a} --yes\nlast-write {a}"
                ));
                let next = self.pick(["", "\nput 1", "\nput 1\ncrash"]);
                self.add(format!("start {followers}{next}"));
            }
            22..25 => self.manual_procedure(),
            // Two members have a fault each, perhaps during an alarm.
            25..28 => {
                self.sometimes(3, "fill");
                for node in [a, b] {
                    let mistake = self.mistake(node, last);
                    let fault = self.pick([
                        format!("stop {node}"),
                        format!("freeze {node}"),
                        format!("{halt} {node}\n{mistake}"),
                    ]);
                    self.add(fault);
                }
            }
            _ => {
                let step = self.pick(REPLACEMENT_STEPS);
                self.add(format!(
                    "kill {a}\ncorrupt {a}\nput 3\nuntil {step} {REPAIR}"
                ));
                let second = self.pick([
                    format!("kill {b}"),
                    format!("kill {b}\ncorrupt {b}"),
                    String::new(),
                ]);
                let end = self.pick(["continue", "interrupt", "interrupt"]);
                self.add(format!("{second}\n{end}"));
                self.sometimes(4, "other-operator");
            }
        }
    }
}
