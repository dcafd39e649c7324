// SPDX-License-Identifier: Apache-2.0
//! Plays the lines of a script, and prints a transcript.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::ledger::Ledger;
use crate::screen;
use crate::script::{Cluster, Line, Node, Script, Step, parse_lines, significant_lines};
use crate::site::{Member, Output, Site};

/// Long enough for an election, and for a member to fail or to catch up.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(4);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The script asks for something that cannot happen, such as a write without a quorum.
    Impossible(String),
    /// The product broke a promise. The first line names the promise.
    Violation(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Impossible(why) => write!(f, "impossible: {why}"),
            Self::Violation(what) => write!(f, "violation: {what}"),
        }
    }
}

pub(crate) fn ensure(holds: bool, violation: impl fmt::Display) -> Result<(), Fault> {
    match holds {
        true => Ok(()),
        false => Err(Fault::Violation(violation.to_string())),
    }
}

pub struct Incident<S> {
    pub site: S,
    pub transcript: String,
    /// Gets each line of the transcript at once, so that a panic loses none.
    pub on_line: fn(&str),
    pub(crate) cluster: Cluster,
    pub(crate) ledger: Ledger,
    pub(crate) access: String,
    pub(crate) last_output: Output,
    pub(crate) paused_at: Option<String>,
    /// Begins each line of the transcript.
    pub(crate) line_prefix: &'static str,
    /// The member lists to which a rollback must return.
    pub(crate) members_before: Vec<Vec<Member>>,
    pub(crate) has_writer: bool,
    /// Whether a command has accepted a loss.
    pub(crate) has_consent: bool,
    /// What the runs of earlier operators have listed as given up.
    pub(crate) listed_earlier: BTreeSet<String>,
    pub(crate) disconnected: BTreeSet<Node>,
    pub(crate) destroyed: BTreeSet<Node>,
    /// Set while the script is damaging files. These writes were on no disk before it began.
    pub(crate) missing_before_damage: Option<BTreeSet<String>>,
    /// The writes that a forced start has cut from a node's log. Their bytes stay in its files.
    pub(crate) discarded: BTreeMap<Node, BTreeSet<String>>,
}

impl<S: Site> Incident<S> {
    /// `site` has a healthy cluster.
    pub fn new(site: S, cluster: Cluster) -> Self {
        Self {
            access: site.access(),
            site,
            transcript: String::new(),
            on_line: |_| (),
            cluster,
            ledger: Ledger::default(),
            last_output: Output::default(),
            paused_at: None,
            line_prefix: "",
            members_before: Vec::new(),
            has_writer: false,
            has_consent: false,
            listed_earlier: BTreeSet::new(),
            disconnected: BTreeSet::new(),
            destroyed: BTreeSet::new(),
            missing_before_damage: None,
            discarded: BTreeMap::new(),
        }
    }

    /// Plays a whole script. Unless its last line is `follow`, that line is added.
    pub fn play_to_end(&mut self, script: &Script) -> Result<(), Fault> {
        self.show(&format!("> {}", script.cluster));
        self.play_lines(&script.lines)?;
        match script.lines.last() {
            Some((_, steps)) if matches!(steps[..], [Step::Follow(_)]) => Ok(()),
            _ => self.play("follow"),
        }
    }

    /// Plays further lines.
    pub fn play(&mut self, text: &str) -> Result<(), Fault> {
        let lines = parse_lines(significant_lines(text), self.cluster.size);
        self.play_lines(&lines.map_err(Fault::Impossible)?)
    }

    pub(crate) fn play_lines(&mut self, lines: &[Line]) -> Result<(), Fault> {
        for (text, steps) in lines {
            if !matches!(steps[..], [Step::Command(_)]) {
                self.show(&format!("> {text}"));
            }
            for step in steps {
                self.apply(step)?;
            }
            let is_disruptive = matches!(
                steps[..],
                [
                    Step::Control(..) | Step::Reconnect(_) | Step::PowerCut(_),
                    ..
                ]
            );
            if is_disruptive && self.paused_at.is_none() {
                self.site.sleep(SETTLE_TIME);
            }
        }
        Ok(())
    }

    pub(crate) fn show(&mut self, text: &str) {
        for line in text.lines() {
            let line = format!("{}{line}", self.line_prefix);
            (self.on_line)(line.trim_end());
            self.transcript += line.trim_end();
            self.transcript.push('\n');
        }
    }

    /// The nodes whose machines exist.
    pub(crate) fn nodes(&self) -> Vec<Node> {
        let nodes = self.cluster.nodes();
        nodes.filter(|it| !self.destroyed.contains(it)).collect()
    }
}

/// Reduces a transcript to what both runners must agree on: the verdicts, the exit codes and the final data.
/// A warning can come and go on a real machine, so it counts as healthy.
pub fn outline(transcript: &str) -> Vec<String> {
    let (mut outline, mut output) = (Vec::new(), String::new());
    let mut command = "";
    for line in transcript.lines().filter(|it| !it.starts_with('|')) {
        if let Some(begun) = line.strip_prefix("> $ ") {
            (command, output) = (begun, String::new());
        } else if let Some(code) = line.strip_prefix("> exit ") {
            let verdict = screen::last_verdict(&output).unwrap_or("no verdict");
            let is_warning = verdict == "HEALTHY" && command.contains("etcd-health") && code == "3";
            // The names of members and runs differ between the sites.
            let is_name = |word: &&str| word.starts_with(char::is_alphabetic);
            let name = Vec::from_iter(command.split(' ').take(3).take_while(is_name));
            let code = if is_warning { "0" } else { code };
            outline.push(format!("{}: {verdict}, exit {code}", name.join(" ")));
        } else if line.starts_with("> result") {
            outline.push(line.to_owned());
        } else {
            output += line;
            output.push('\n');
        }
    }
    outline
}
