// SPDX-License-Identifier: Apache-2.0

//! An operator who follows the plan, and always takes the first choice.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use lab::{Output, PATIENCE, User, until};
use serde_json::Value;

use crate::site::{NODES, Site};

const MAX_ROUNDS: usize = 3;
/// A dry run can lead to the run, and that to the command which gives consent.
const MAX_REFERRALS: usize = 3;
/// How long a started member may take to change the report.
const EFFECT: Duration = Duration::from_secs(30);
const LOSS_FLAGS: [&str; 2] = ["--accept-data-loss", "--even-if-more-data"];
const REFUSED: i32 = 3;
const PLANNED: i32 = 4;

pub struct Operator<'a> {
    site: &'a Site,
    user: User,
    /// The health check that was printed last.
    check: String,
    transcript: File,
    began: Instant,
    pub has_accepted_loss: bool,
}

/// A report without the findings that the load on the test machine causes.
struct Report {
    findings: Vec<Value>,
    steps: Vec<Value>,
    is_healthy: bool,
}

impl Report {
    /// What must change from one round to the next.
    fn advice(&self) -> String {
        let line = |it: &Value| {
            format!(
                "{} {} {}\n",
                it["id"], it["subject"]["name"], it["remedy"]["commands"]
            )
        };
        self.findings.iter().map(line).collect()
    }
}

impl<'a> Operator<'a> {
    pub fn new(site: &'a Site, named: &[usize], transcript: &Path) -> Self {
        let mut user = User::new(String::new(), &site.node(0).lab.join("bin"));
        user.timeouts = None;
        let access = named
            .iter()
            .map(|node| format!(" --ssh ubuntu@{}", site.node(*node).address));
        Self {
            site,
            user: user.env("ETCDCTL_DIAL_TIMEOUT", "4s"),
            check: format!("kubectl etcd-health{}", access.collect::<String>()),
            transcript: File::create(transcript).unwrap(),
            began: Instant::now(),
            has_accepted_loss: false,
        }
    }

    pub fn note(&self, text: &str) {
        writeln!(
            &self.transcript,
            "[{} s] {text}",
            self.began.elapsed().as_secs()
        )
        .unwrap();
    }

    fn shell(&self, line: &str) -> Output {
        let mut shell = self.user.command("timeout");
        shell.current_dir(&self.user.home);
        Output::of(shell.args([&PATIENCE.as_secs().to_string(), "sh", "-c", line]))
    }

    fn report(&self) -> Result<Report, String> {
        let output = self.shell(&format!("{} -o json", self.check));
        let report: Value = serde_json::from_str(&output.stdout).map_err(|_| output.stderr)?;
        let mut findings = report["findings"].as_array().ok_or(output.stdout)?.clone();
        findings.retain(lab::is_problem);
        let mut steps = report["plan"]["steps"].as_array().unwrap().clone();
        steps.retain(|step| findings.iter().any(|it| addresses(step, it)));
        Ok(Report {
            steps,
            is_healthy: findings.is_empty() && report["quorum"]["healthy_voters"] == NODES.len(),
            findings,
        })
    }

    /// Waits until two checks in a row give the same advice, or one is `is_final`.
    fn steady_report(&self, is_final: impl Fn(&Report) -> bool) -> Report {
        let mut previous = None;
        let steady = until("a steady report", PATIENCE, || {
            let report = self.report()?;
            let advice = report.advice();
            let is_repeated = previous.replace(advice.clone()).as_ref() == Some(&advice);
            (is_repeated || is_final(&report))
                .then_some(report)
                .ok_or(advice)
        });
        steady.unwrap()
    }

    /// Returns the findings that were followed until the cluster was healthy. `write` runs once the
    /// state is steady, and returns whether it changed any data.
    pub fn follow_reports(&mut self, write: impl FnOnce() -> bool) -> Vec<String> {
        let (mut seen, mut followed) = (Vec::new(), Vec::new());
        let first = self.steady_report(|_| false);
        let mut latest = (!write()).then_some(first);
        loop {
            let report = until("a healthy report or new advice", EFFECT, || {
                let report = latest.take().map_or_else(|| self.report(), Ok)?;
                // A condition is a step of its own, before the commands for the same findings.
                let mut first_advice = report
                    .steps
                    .iter()
                    .take_while(|step| step["findings"] == report.steps[0]["findings"]);
                let has_advice = first_advice.any(|step| !commands(step).is_empty());
                let is_new =
                    has_advice && !seen.contains(&report.advice()) && seen.len() < MAX_ROUNDS;
                match report.is_healthy || is_new {
                    true => Ok(report),
                    false => Err(report.advice()),
                }
            });
            let report = report.unwrap_or_else(|error| {
                self.run(&self.check);
                panic!("after {followed:?}: {error}")
            });
            let Some(first) = report.steps.first() else {
                return followed;
            };
            self.note(&format!(
                "# Round {}\n{}{:#}",
                seen.len() + 1,
                report.advice(),
                Value::from(report.steps.clone())
            ));
            for step in &report.steps {
                if step["findings"][0] == "data-elsewhere" && step["kind"] == "decision" {
                    self.retire_moved_data(step);
                    break;
                }
                self.follow_text(
                    step,
                    report
                        .findings
                        .iter()
                        .find(|it| addresses(step, it))
                        .unwrap(),
                );
                let commands = commands(step);
                commands
                    .iter()
                    .for_each(|command| self.paste(command, MAX_REFERRALS));
                // These steps change what the later ones have assumed.
                let needs_check =
                    |it: &&str| it.starts_with("kubectl etcd-health") || it.contains(" recover ");
                if (step["kind"] == "decision" && !commands.is_empty())
                    || commands.iter().any(needs_check)
                {
                    break;
                }
            }
            followed.push(first["findings"][0].as_str().unwrap().to_owned());
            seen.push(report.advice());
            latest = Some(self.steady_report(|report| report.is_healthy));
        }
    }

    /// The operator moved that data away on purpose, and so takes the second choice on every node.
    fn retire_moved_data(&self, step: &Value) {
        let label = step["choices"][1]["label"].as_str().unwrap();
        let (_, path) = label.split_once("rename `member` in ").unwrap();
        let path = path.trim_end_matches('.');
        assert!(path.ends_with(".old\""), "{label}");
        let rename = format!("test ! -e {path}/member || mv {path}/member {path}/outdated");
        for node in NODES {
            self.site.shell(node, &rename).unwrap();
        }
    }

    /// Health prints no command that deletes the operator's files or edits a missing setting, so
    /// these two instructions are followed with the path or the value that the finding gives.
    fn follow_text(&self, step: &Value, finding: &Value) {
        let (node, text) = (NODES[2], step["text"].as_str().unwrap());
        if let Some(rest) = text.strip_prefix("Set `--") {
            let (flag, value) = rest.split('`').next().unwrap().split_once('=').unwrap();
            let set = self.site.configure(node, |settings| {
                settings.insert(flag.to_owned(), value.to_owned());
            });
            set.unwrap();
        }
        let mut evidence = finding["evidence"].as_array().unwrap().iter();
        if let Some(largest) = evidence.find(|it| it["source"] == "largest entries beside the data")
            && text.contains("Free at least")
        {
            let path = largest["text"].as_str().unwrap().split('"').nth(1).unwrap();
            assert_eq!(path, "/var/lib/etcd/old backup.tar");
            self.site.shell(node, &format!("rm '{path}'")).unwrap();
        }
    }

    fn run(&self, line: &str) -> Output {
        self.note(&format!("$ {line}"));
        let output = self.shell(line);
        self.note(&format!(
            "{}{}# Exit code {:?}",
            output.stdout, output.stderr, output.code
        ));
        output
    }

    /// Runs a command, and the commands to which it refers.
    fn paste(&mut self, command: &str, referrals: usize) {
        if command.starts_with("kubectl etcd-health --") {
            return command.clone_into(&mut self.check);
        }
        let is_dry_run = command.contains(" --dry-run");
        let needs_yes = command.starts_with("kubectl etcd-replace")
            && !command.starts_with("kubectl etcd-replace snapshot")
            && !is_dry_run
            && !command.contains(" --yes");
        self.has_accepted_loss |= LOSS_FLAGS.iter().any(|flag| command.contains(flag));
        let output = self.run(&format!(
            "{command}{}",
            if needs_yes { " --yes" } else { "" }
        ));
        let text = output.text();
        let next = match output.code {
            Some(0) if !is_dry_run => return,
            Some(PLANNED) if is_dry_run => vec![command.replace(" --dry-run", "")],
            Some(0) => first_choice(&text),
            // No check can show this before the promotion.
            Some(REFUSED) if text.contains("was promoted, but its data differs") => return,
            Some(REFUSED) => first_choice(&output.stderr),
            code => panic!("`{command}` exited with {code:?}"),
        };
        let leads_back = next.iter().all(|it| it.starts_with("kubectl etcd-health"));
        let may_refer = (is_dry_run && !leads_back) || next.iter().any(|it| gives_consent(it));
        assert!(
            may_refer && referrals > 0 && !next.is_empty(),
            "`{command}` was refused"
        );
        for command in next {
            self.paste(&command, referrals - 1);
        }
    }
}

fn gives_consent(command: &str) -> bool {
    command.contains(" --accept-") || command.contains(" --even-if-")
}

fn addresses(step: &Value, finding: &Value) -> bool {
    step["findings"]
        .as_array()
        .unwrap()
        .contains(&finding["id"])
}

fn commands(step: &Value) -> Vec<&str> {
    let commands = step["commands"].as_array().into_iter().flatten();
    commands.filter_map(Value::as_str).collect()
}

fn first_choice(output: &str) -> Vec<String> {
    let output = output.replace("&&\n", "&&");
    let lines = output
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with("or choice"));
    lines
        .filter_map(|line| Some(line.strip_prefix("$ ")?.to_owned()))
        .collect()
}
