// SPDX-License-Identifier: Apache-2.0
//! The language of the scripts. `docs/development/incidents.md` describes each line.

use std::fmt;
use std::str::FromStr;

use crate::pause::Points;

/// A machine, by its position. Scripts call the first one `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(pub usize);

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0 + 1)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    V3_4_23,
    V3_5_16,
    V3_5_30,
    V3_6,
    V3_7,
}

impl Release {
    pub const ALL: [Self; 5] = [
        Self::V3_4_23,
        Self::V3_5_16,
        Self::V3_5_30,
        Self::V3_6,
        Self::V3_7,
    ];

    pub fn version(self) -> &'static str {
        match self {
            Self::V3_4_23 => "3.4.23",
            Self::V3_5_16 => "3.5.16",
            Self::V3_5_30 => "3.5.30",
            Self::V3_6 => "3.6.18",
            Self::V3_7 => "3.7.5",
        }
    }

    pub fn minor(self) -> &'static str {
        &self.version()[..3]
    }
}

impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_named = |it: &Self| [it.version(), it.minor()].contains(&text);
        let known = Self::ALL.into_iter().rfind(is_named);
        known.ok_or_else(|| format!("etcd {text:?} is not simulated"))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// All members started together.
    Founded,
    /// The others joined the first member as learners, as under kubeadm.
    Grown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    Simulated,
    Systemd,
    Docker,
    Kubeadm,
    StatefulSet,
}

impl FromStr for Platform {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text {
            "simulated" => Self::Simulated,
            "systemd" => Self::Systemd,
            "docker" => Self::Docker,
            "kubeadm" => Self::Kubeadm,
            "statefulset" => Self::StatefulSet,
            _ => return Err(format!("{text:?} is not a platform")),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub size: usize,
    pub release: Release,
    /// The release of n2, n4 and n6, if the cluster is in the middle of an upgrade.
    pub other_release: Option<Release>,
    pub origin: Origin,
    /// etcd's `--snapshot-count`, unless it is the default.
    pub snapshot_count: Option<u64>,
}

impl Cluster {
    pub fn nodes(&self) -> impl Iterator<Item = Node> + use<> {
        (0..self.size).map(Node)
    }

    pub fn release_on(&self, node: Node) -> Release {
        let other = self.other_release.filter(|_| node.0 % 2 == 1);
        other.unwrap_or(self.release)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Files {
    All,
    Database,
    Log,
}

impl Files {
    pub fn path(self) -> &'static str {
        match self {
            Self::All => "member",
            Self::Database => "member/snap/db",
            Self::Log => "member/wal",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Start,
    Stop,
    Kill,
    Freeze,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    Full,
    Free,
}

/// What happens to the files of a member that does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Damage {
    Corrupt,
    ZeroPages,
    AlterValue,
    DamageLog,
    Wipe(Files),
    GoBack(Files),
    Rename(Files),
    KeepCopy(Files),
    CopyFrom(Node, Files),
    Restore,
    RestoreAlone,
    RunAlone,
    Shell(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Put(usize),
    Writer,
    Wait(u64),
    Compact,
    ListAlarms,
    RevokeLease,
    Fill,
    Backup,
    Crash,
    Control(Node, Control),
    Disconnect(Node),
    Reconnect(Node),
    Destroy(Node),
    /// Ends every process of the node, which then boots.
    PowerCut(Node),
    /// A fault of the lab, by its name.
    Inject(Node, String),
    SetDisk(Node, Disk),
    Remove(Node),
    Rejoin(Node),
    AddLearner(Node),
    /// Adds a voter to the member list, and does not start it.
    AddUnstarted(Node),
    /// The node, which leads, is the only one to have the last write.
    LastWrite(Node),
    Force(Node),
    /// Sets a variable in the member's settings, or removes it if the value is empty.
    Set(Node, String, String),
    Damage(Node, Damage),
    Access(String),
    OtherOperator,
    Command(String),
    /// Runs a command up to a point.
    Pause {
        point: String,
        command: String,
    },
    /// Plays these lines at each point of a command.
    Everywhere {
        points: Points,
        events: Vec<Line>,
        command: String,
    },
    Continue,
    Interrupt,
    CtrlC,
    DropSsh,
    RollBack,
    /// Runs the commands that the last command printed for this choice.
    Choose(usize),
    /// Whether the last command must have printed this text, or must not.
    Expect(bool, String),
    /// The exit code that the last command must have had.
    Exits(i32),
    /// Repairs the cluster, and takes this choice at each question.
    Follow(usize),
}

/// A line's text and its steps. A line that names several nodes has a step for each.
pub type Line = (String, Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    pub cluster: Cluster,
    pub platforms: Vec<Platform>,
    pub lines: Vec<Line>,
}

impl FromStr for Script {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = significant_lines(text);
        let first = lines.next().unwrap_or_default();
        let mut script = parse_first_line(first).map_err(|why| format!("{first:?}: {why}"))?;
        script.lines = parse_lines(lines, script.cluster.size)?;
        Ok(script)
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster {} etcd={}", self.size, self.release.version())?;
        if let Some(other) = self.other_release {
            write!(f, "+{}", other.version())?;
        }
        if self.origin == Origin::Grown {
            write!(f, " grown")?;
        }
        match self.snapshot_count {
            Some(count) => write!(f, " snapshot-count={count}"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.cluster)?;
        for (text, _) in &self.lines {
            writeln!(f, "{text}")?;
        }
        Ok(())
    }
}

pub(crate) fn significant_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

pub(crate) fn parse_lines<'a>(
    lines: impl Iterator<Item = &'a str>,
    size: usize,
) -> Result<Vec<Line>, String> {
    let mut parsed = Vec::new();
    for line in lines {
        let steps = parse_line(line, size).map_err(|why| format!("{line:?}: {why}"))?;
        parsed.push((line.to_owned(), steps));
    }
    Ok(parsed)
}

fn parse_first_line(line: &str) -> Result<Script, String> {
    let words = Vec::from_iter(line.split_whitespace());
    let ["cluster", size, options @ ..] = &words[..] else {
        return Err("a script begins with `cluster SIZE`".to_owned());
    };
    let mut cluster = Cluster {
        size: number(size)?,
        release: Release::V3_5_30,
        other_release: None,
        origin: Origin::Founded,
        snapshot_count: None,
    };
    if !(1..=7).contains(&cluster.size) {
        return Err("a cluster has one to seven members".to_owned());
    }
    let mut platforms = vec![Platform::Simulated, Platform::Systemd];
    for option in options {
        match option.split_once('=') {
            Some(("etcd", both)) if let Some((one, other)) = both.split_once('+') => {
                (cluster.release, cluster.other_release) = (one.parse()?, Some(other.parse()?));
            }
            Some(("etcd", version)) => cluster.release = version.parse()?,
            Some(("snapshot-count", count)) => cluster.snapshot_count = Some(number(count)?),
            Some(("platform", list)) => {
                platforms = list.split(',').map(str::parse).collect::<Result<_, _>>()?;
            }
            None if *option == "grown" => cluster.origin = Origin::Grown,
            _ => return Err(format!("{option:?} is not an option")),
        }
    }
    Ok(Script {
        cluster,
        platforms,
        lines: Vec::new(),
    })
}

fn number<T: FromStr>(word: &str) -> Result<T, String> {
    word.parse()
        .map_err(|_| format!("{word:?} is not a number"))
}

fn choice(word: &str) -> Result<usize, String> {
    match word.as_bytes() {
        [letter @ b'A'..=b'Z'] => Ok(usize::from(letter - b'A')),
        _ => Err(format!("{word:?} is not the letter of a choice")),
    }
}

fn parse_line(line: &str, size: usize) -> Result<Vec<Step>, String> {
    let node = |word: &str| match word.strip_prefix('n').map(number::<usize>) {
        Some(Ok(number)) if (1..=size).contains(&number) => Ok(Node(number - 1)),
        _ => Err(format!("{word:?} is not a node of this cluster")),
    };
    let words = Vec::from_iter(line.split_whitespace());
    let rest = |skipped: usize| words[skipped..].join(" ");
    let step = match words[..] {
        ["$", _, ..] => Step::Command(rest(1)),
        ["until", point, "$", _, ..] => Step::Pause {
            point: point.to_owned(),
            command: rest(3),
        },
        [verb @ ("everywhere" | "each-step"), ..] => {
            let text = rest(1);
            let (events, command) = text.split_once(" $ ").ok_or("` $ ` is missing")?;
            Step::Everywhere {
                points: if verb == "everywhere" {
                    Points::All
                } else {
                    Points::AroundSteps
                },
                events: parse_lines(events.split(", "), size)?,
                command: command.to_owned(),
            }
        }
        ["continue"] => Step::Continue,
        ["interrupt"] => Step::Interrupt,
        ["ctrl-c"] => Step::CtrlC,
        ["drop-ssh"] => Step::DropSsh,
        ["roll-back"] => Step::RollBack,
        ["inject", fault, name] => Step::Inject(node(name)?, fault.to_owned()),
        ["choose", letter] => Step::Choose(choice(letter)?),
        ["shows", _, ..] => Step::Expect(true, rest(1)),
        ["lacks", _, ..] => Step::Expect(false, rest(1)),
        ["exits", code] => Step::Exits(number(code)?),
        ["follow"] => Step::Follow(0),
        ["follow", letter] => Step::Follow(choice(letter)?),
        ["access", ..] => Step::Access(rest(1)),
        ["other-operator"] => Step::OtherOperator,
        ["put", count] => Step::Put(number(count)?),
        ["wait", seconds] => Step::Wait(number(seconds)?),
        ["writer"] => Step::Writer,
        ["compact"] => Step::Compact,
        ["list-alarms"] => Step::ListAlarms,
        ["revoke-lease"] => Step::RevokeLease,
        ["fill"] => Step::Fill,
        ["backup"] => Step::Backup,
        ["crash"] => Step::Crash,
        ["on", name, "$", _, ..] => Step::Damage(node(name)?, Damage::Shell(rest(3))),
        ["set", name, assignment] => {
            let (variable, value) = assignment.split_once('=').ok_or("`=` is missing")?;
            Step::Set(node(name)?, variable.to_owned(), value.to_owned())
        }
        [verb, ref arguments @ ..] => {
            let (files, names) = match arguments {
                [names @ .., "db"] => (Files::Database, names),
                [names @ .., "log"] => (Files::Log, names),
                names => (Files::All, names),
            };
            let mut nodes = Vec::new();
            for name in names {
                nodes.push(node(name)?);
            }
            return steps_on_nodes(verb, &nodes, files);
        }
        [] => return Ok(Vec::new()),
    };
    Ok(vec![step])
}

fn steps_on_nodes(verb: &str, nodes: &[Node], files: Files) -> Result<Vec<Step>, String> {
    if let ("copy", [from, to]) = (verb, nodes) {
        return Ok(vec![Step::Damage(*to, Damage::CopyFrom(*from, files))]);
    }
    let mut steps = Vec::new();
    for &node in nodes {
        let damage = |damage| Step::Damage(node, damage);
        steps.push(match (verb, files) {
            ("wipe", _) => damage(Damage::Wipe(files)),
            ("go-back", _) => damage(Damage::GoBack(files)),
            ("rename", _) => damage(Damage::Rename(files)),
            ("keep-copy", _) => damage(Damage::KeepCopy(files)),
            (_, Files::Database | Files::Log) => return Err(format!("`{verb}` takes no file")),
            ("start", _) => Step::Control(node, Control::Start),
            ("stop", _) => Step::Control(node, Control::Stop),
            ("kill", _) => Step::Control(node, Control::Kill),
            ("freeze", _) => Step::Control(node, Control::Freeze),
            ("disconnect", _) => Step::Disconnect(node),
            ("reconnect", _) => Step::Reconnect(node),
            ("destroy", _) => Step::Destroy(node),
            ("power-cut", _) => Step::PowerCut(node),
            ("fill-disk", _) => Step::SetDisk(node, Disk::Full),
            ("free-disk", _) => Step::SetDisk(node, Disk::Free),
            ("remove", _) => Step::Remove(node),
            ("rejoin", _) => Step::Rejoin(node),
            ("add-learner", _) => Step::AddLearner(node),
            ("add-unstarted", _) => Step::AddUnstarted(node),
            ("last-write", _) => Step::LastWrite(node),
            ("force", _) => Step::Force(node),
            ("corrupt", _) => damage(Damage::Corrupt),
            ("zero-pages", _) => damage(Damage::ZeroPages),
            ("alter-value", _) => damage(Damage::AlterValue),
            ("damage-log", _) => damage(Damage::DamageLog),
            ("restore", _) => damage(Damage::Restore),
            ("restore-alone", _) => damage(Damage::RestoreAlone),
            ("run-alone", _) => damage(Damage::RunAlone),
            _ => return Err(format!("`{verb}` is not an event")),
        });
    }
    if steps.is_empty() {
        return Err(format!("`{verb}` is not an event, or lacks a node"));
    }
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_reported_with_its_line() {
        for (text, fault) in [
            ("put 1", "begins with `cluster SIZE`"),
            ("cluster 3\nstop n4", "\"stop n4\": \"n4\" is not a node"),
            ("cluster 3\nstop n1 log", "takes no file"),
            ("cluster 3\nstpo n1", "`stpo` is not an event"),
            ("cluster 3 etcd=3.3", "is not simulated"),
        ] {
            let error = text.parse::<Script>().unwrap_err();
            assert!(error.contains(fault), "{error}");
        }
    }
}
