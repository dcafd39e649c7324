// SPDX-License-Identifier: Apache-2.0

//! A lab, and what its operator does from a workstation.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use lab::{
    Output, PATIENCE, Run, ServiceLab, Style, User, Writers, eventually, health_binary, until,
};
use serde_json::Value;

pub const REPLACE: &str = lab::program!("kubectl-etcd_replace");
const TIMEOUTS: [(&str, &str); 2] = [
    ("ETCDCTL_DIAL_TIMEOUT", "10s"),
    ("ETCDCTL_COMMAND_TIMEOUT", "20s"),
];

pub struct Operator {
    pub lab: ServiceLab,
    user: User,
}

impl Operator {
    pub fn new<const N: usize>(name: &str, styles: [Style; N]) -> Self {
        Self::of(ServiceLab::up(name, &styles).unwrap())
    }

    pub fn of(lab: ServiceLab) -> Self {
        let user = User::default().env("PATH", lab.search_path());
        Self { lab, user }
    }

    #[track_caller]
    pub fn shell(&self, node: usize, script: &str) -> String {
        self.lab.shell(node, script).unwrap()
    }

    pub fn command(&self, program: impl AsRef<OsStr>, arguments: &str) -> Command {
        let mut command = self.user.command(program);
        command
            .envs(TIMEOUTS)
            .args(shlex::split(arguments).unwrap());
        command
    }

    /// Runs etcd-replace, and checks its exit code and that it prints each phrase.
    #[track_caller]
    pub fn replace(&self, arguments: &str, code: i32, phrases: &[&str]) {
        self.expect(REPLACE, arguments, code, phrases);
    }

    /// Does the same for either plugin, and returns the output.
    #[track_caller]
    pub fn expect(
        &self,
        plugin: impl AsRef<OsStr>,
        arguments: &str,
        code: i32,
        phrases: &[&str],
    ) -> String {
        let output = Output::of(&mut self.command(plugin, arguments));
        println!("$ {arguments}\n{}", output.text());
        output.expect(code, phrases);
        assert!(!output.text().contains(Style::TOKEN));
        output.text()
    }

    /// Cuts the power of all nodes, and waits until every unit is active again.
    pub fn reboot_all(&self) {
        for node in 0..self.lab.nodes().len() {
            self.lab.power_cycle(node).unwrap();
        }
        self.wait_until_active();
    }

    pub fn wait_until_active(&self) {
        for node in 0..self.lab.nodes().len() {
            let script = format!(
                "systemctl is-active {} || ! sleep 1",
                self.lab.style(node).unit()
            );
            lab::within("an active unit", 3 * PATIENCE, || {
                self.lab.shell(node, &script).map_err(|it| it.to_string())
            });
        }
    }

    /// Runs a plugin on a node, without any access flag.
    pub fn on_node(&self, node: usize, binary: impl AsRef<Path>, arguments: &str) -> lab::Done {
        let path = self.lab.install(node, binary.as_ref()).unwrap();
        let run = self
            .lab
            .node(node)
            .run(["env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin"])
            .unwrap();
        let run = run.args(TIMEOUTS.map(|(name, value)| format!("{name}={value}")));
        run.arg(path)
            .args(arguments.split(' '))
            .within(2 * PATIENCE)
            .done()
            .unwrap()
    }

    /// The JSON report over ssh. Only one node is named.
    pub fn health(&self) -> Value {
        let arguments = format!("-o json --ssh ubuntu@{}", self.lab.node(2).address);
        let output = Output::of(&mut self.command(health_binary(), &arguments));
        assert!(!output.stdout.contains(Style::TOKEN));
        output.json()
    }

    /// The arguments of the command that health advises, with `--yes`.
    pub fn advice(&self) -> String {
        // Just after each restart, a crashing service looks like one that is starting.
        let words = until("the advice to replace the member", PATIENCE, || {
            let report = self.health();
            lab::advised_replacement(&report).ok_or_else(|| format!("{:#}", report["findings"]))
        });
        base::shell::join(words.unwrap().iter().map(String::as_str)) + " --yes"
    }

    /// Suspends a replacement once it has begun `step`, calls `event`, and lets it run to its end.
    /// Returns whether it succeeded.
    pub fn interrupt(&self, arguments: &str, step: &str, event: impl FnOnce()) -> bool {
        let mut command = self.command(REPLACE, arguments);
        let mark = format!(r#""step":"{step}""#);
        let running = self.user.start_until(&mut command, &mark);
        running.signal("STOP");
        event();
        running.signal("CONT");
        running.end().code == Some(0)
    }

    /// Follows the advice, cuts the node's power at `step`, and resumes.
    pub fn replace_with_power_cut(&self, node: usize, step: &str) {
        let finished = self.interrupt(&self.advice(), step, || {
            self.lab.power_cycle(node).unwrap();
            if matches!(step, "remove" | "set-aside") {
                self.assert_start_is_blocked(node);
            }
        });
        if !finished {
            self.replace("resume", 0, &[]);
        }
        println!("power cut at {step}: {:?} recovered", self.lab.style(node));
    }

    pub fn assert_start_is_blocked(&self, node: usize) {
        let start = self.lab.shell(
            node,
            &format!("systemctl start {}", self.lab.style(node).unit()),
        );
        let error = start.unwrap_err().to_string();
        assert!(error.contains("Assertion failed"), "{error}");
    }

    /// The name, owner, mode and content of everything in the node's `/etc`, except the file in
    /// which an RKE2 or k3s server is given a missing `server` setting.
    pub fn configuration(&self, node: usize) -> String {
        self.shell(
            node,
            "find /etc ! -name config.yaml.d ! -name 99-kubectl-etcd.yaml ! -path '/etc/ssl/*' ! -name k3s.yaml ! -name rke2.yaml ! -type l \
             -printf '%p %u %m\\n' -type f -exec sha256sum {} + | sort",
        )
    }

    /// Runs `repair` while a client writes. Afterwards the node must be a new voter that has every
    /// acknowledged write, with its configuration unchanged, also after a reboot.
    pub fn assert_repairs(&self, node: usize, repair: impl FnOnce()) {
        let (lab, other) = (&self.lab, (node + 1) % 3);
        let (configuration, old_members) =
            (self.configuration(node), lab.member_list(other).unwrap());
        // Keys of an earlier round must not hide a lost write.
        eventually("the deletion of old keys", || {
            lab.etcdctl(other)
                .args(["del", "/writer/", "--prefix"])
                .attempt()
        });
        let urls = [lab.node(other).client_url()];
        let writers =
            Writers::start(&urls, &lab.client_files(), 1, Duration::from_millis(100)).unwrap();
        repair();
        let written = writers.stop();
        assert_eq!(self.configuration(node), configuration);
        assert_eq!(
            self.shell(
                node,
                "find /var/lib -ignore_readdir_race -name '.kubectl-etcd*'"
            ),
            ""
        );
        self.assert_healthy();

        lab.power_cycle(node).unwrap();
        lab.wait_healthy().unwrap();
        let members = lab.member_list(node).unwrap();
        assert_eq!(
            members.iter().filter(|member| !member.is_learner).count(),
            3
        );
        let new = members
            .iter()
            .filter(|member| !old_members.contains(member));
        assert_eq!(
            new.flat_map(|member| &member.peer_urls).collect::<Vec<_>>(),
            [&lab.node(node).peer_url()]
        );
        assert!(!written.acknowledged.is_empty());
        assert_eq!(written.missing(lab.etcdctl(node)).unwrap(), [""; 0]);
        let seeded = lab.etcdctl(node).args([
            "get",
            "/registry/lab.",
            "--prefix",
            "--keys-only",
            "--consistency=s",
        ]);
        assert_eq!(seeded.succeed().split_whitespace().count(), 128);
        assert!(
            !Run::new("grep")
                .args(["-rqF", Style::TOKEN])
                .arg(self.user.home.path())
                .try_it()
        );
    }

    /// Health has no warning, except about the test machine and the repairs just made.
    pub fn assert_healthy(&self) {
        let is_real = self.lab.style(0).real_binary().is_some();
        eventually("a healthy report", || {
            let report = self.health();
            let findings = lab::items(&report["findings"]);
            findings
                // A real k3s brings its own release of etcd.
                .filter(|finding| !(is_real && finding["id"] == "version-data-inconsistency"))
                .find(|finding| lab::is_problem(finding))
                .map_or(Ok(()), |finding| Err(format!("{finding:#}")))
        });
    }
}
