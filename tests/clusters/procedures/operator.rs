// SPDX-License-Identifier: Apache-2.0

//! An operator who reads health's report and pastes its commands into a shell.

use std::path::Path;
use std::sync::Mutex;

use diagnosis::testing::procedures::process_commands;
use lab::{OF_THE_MACHINE, Output, PATIENCE, Run, User, eventually, until};
use model::Observation;

/// The size of the terminal that a report must fit.
const COLUMNS: usize = 100;
const ROWS: usize = 40;

pub struct Operator {
    pub user: User,
    /// The commands that succeeded.
    ran: Mutex<Vec<String>>,
}

impl Operator {
    /// `ssh` is the directory of the `ssh` that knows the lab's nodes.
    pub fn new(access: &str, ssh: &Path) -> Self {
        Self {
            user: User::new(access.to_owned(), ssh).timeouts("5s", "10s"),
            ran: Mutex::default(),
        }
    }

    pub fn run(&self, line: &str) -> Output {
        let output = Output::of(&mut self.user.shell(line));
        if output.code == Some(0) {
            self.ran.lock().unwrap().push(line.to_owned());
        }
        if !line.contains("-o json") {
            println!("$ {line}\n{}{}", output.stdout, output.stderr);
        }
        output
    }

    /// Checks that the test has run every command for which it is cited as evidence.
    pub fn assert_evidence(&self, test: &str) {
        assert_eq!(
            planner::evidence::claimed_but_not_run(test, &self.ran.lock().unwrap()),
            [""; 0]
        );
    }

    pub fn succeed(&self, command: &str) -> String {
        let output = self.paste(command);
        assert_eq!(output.code, Some(0), "{command}");
        output.stdout
    }

    /// Returns the commands that findings print about the first member's process.
    pub fn about_process(&self) -> Vec<String> {
        let observation: Observation =
            serde_json::from_value(self.health("-o json").json()["observation"].take()).unwrap();
        process_commands(&observation, &observation.members[0])
    }

    fn health(&self, flags: &str) -> Output {
        self.run(&format!("kubectl etcd-health {} {flags}", self.user.access))
    }

    /// Waits until the first finding is `id`, and checks that it is shown once in a short report.
    pub fn report(&self, id: &str) -> String {
        let report = eventually(id, || {
            let report = self.health("").stdout;
            let first = report.split("\n\n").nth(2).and_then(|it| it.lines().next());
            let is_first = first.is_some_and(|line| line.contains(id));
            is_first.then(|| report.clone()).ok_or(report)
        });
        assert!(!report.starts_with("UNKNOWN"));
        assert_eq!(report.matches(&format!("[{id}]")).count(), 1);
        // The load on the test machine is not part of the incident.
        let is_load = |part: &&str| {
            OF_THE_MACHINE
                .iter()
                .any(|id| part.contains(&format!("[{id}]")))
        };
        let mut own = Vec::from_iter(report.split("\n\n").filter(|it| !is_load(it))).join("\n\n");
        if own.len() < report.len() {
            own.truncate(own.find("\n2) ").unwrap_or(own.len()));
        }
        // Words are wrapped, which leaves the end of each row empty. Commands are not.
        let rows = own.lines().map(|line| {
            match commands(&report).any(|it| it.contains(line.trim_start_matches([' ', '$']))) {
                true => 1,
                false if line.len() <= COLUMNS => 1,
                false => line.len().div_ceil(COLUMNS - 15),
            }
        });
        assert!(rows.sum::<usize>() <= ROWS);
        report
    }

    /// Runs the commands of the first step that has any. There is no terminal, so it adds `--yes`.
    pub fn follow(&self, id: &str) -> String {
        let report = self.report(id);
        let mut beginnings =
            (2..9).map(|next| report.split(&format!("\n{next}) ")).next().unwrap());
        let first = beginnings
            .find(|text| commands(text).next().is_some())
            .unwrap();
        let first = first.split("or choice B").next().unwrap();
        assert!(commands(first).next().is_some());
        for command in commands(first).filter(|it| !it.starts_with("kubectl etcd-health")) {
            self.succeed(command);
        }
        report
    }

    pub fn paste(&self, command: &str) -> Output {
        let confirm = |line: &str| match line.trim_start().strip_prefix("kubectl etcd-replace ") {
            Some(arguments) if !arguments.starts_with("snapshot") => format!("{line} --yes"),
            _ => line.to_owned(),
        };
        self.run(&Vec::from_iter(command.split(" &&\n").map(confirm)).join(" &&\n"))
    }

    /// Health exits with 0, unless it warns about the load on the test machine.
    pub fn assert_healthy(&self, voters: usize) {
        let code = until("a healthy report", 2 * PATIENCE, || {
            let output = self.health("-o json");
            let report: serde_json::Value =
                serde_json::from_str(&output.stdout).map_err(|_| output.stderr.clone())?;
            lab::is_healthy(&report, voters)
                .then_some(output.code)
                .ok_or_else(|| format!("{:#}", report["findings"]))
        });
        println!("health exits with {:?}", code.unwrap());
    }
}

/// Returns what follows each prompt. A line that ends with `&&` continues on the next.
pub fn commands(output: &str) -> impl Iterator<Item = &str> {
    output.split("  $ ").skip(1).map(|rest| {
        let mut ends = rest.match_indices('\n').map(|(end, _)| &rest[..end]);
        ends.find(|it| !it.ends_with("&&")).unwrap_or(rest)
    })
}

/// The keys and values below `prefix`, as one member has them.
pub fn data(etcdctl: Run, prefix: &str) -> String {
    let data = etcdctl.args(["get", prefix, "--prefix", "--hex"]).succeed();
    assert!(!data.is_empty());
    data
}
