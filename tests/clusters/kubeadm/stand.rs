// SPDX-License-Identifier: Apache-2.0
//! The kubeadm lab, the plugins, and what can be seen of both.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use lab::{
    Lab, LabSpec, Output, PATIENCE, Run, Running, SharedLab, User, eventually, health_binary,
};
use serde_json::Value;

/// The lab in its healthy state, and a home of this test's own.
pub struct Stand {
    pub lab: SharedLab,
    pub user: User,
    /// What etcd-replace said last.
    said: RefCell<String>,
    /// Whether commands are given an etcd client certificate.
    has_certificate: bool,
}

/// The label of all that the plugins make.
pub const OURS: &str = "app.kubernetes.io/managed-by=kubectl-etcd";

/// The built etcd-replace.
pub const REPLACE: &str = lab::program!("kubectl-etcd_replace");

impl Stand {
    pub fn new() -> Self {
        Self {
            lab: Lab::shared(LabSpec::kubeadm("kubeadm")).unwrap(),
            user: User::default(),
            said: RefCell::default(),
            has_certificate: false,
        }
    }

    /// A lab in which helper pods can run on `node` while its member is down. Commands get a client
    /// certificate, so they need no second helper pod to read one.
    pub fn for_helper_pods(node: usize) -> Self {
        let stand = Self {
            has_certificate: true,
            ..Self::new()
        };
        stand.use_balancer(node);
        stand
    }

    /// Points the node's kubelet at the load balancer.
    pub fn use_balancer(&self, node: usize) {
        let balancer = lab::KubeletEndpoint::Balancer;
        self.lab.set_kubelet_endpoint(node, balancer).unwrap();
    }

    pub fn certificate_flags(&self) -> [String; 3] {
        [
            ("cacert", self.lab.ca()),
            ("cert", self.lab.client_cert()),
            ("key", self.lab.client_key()),
        ]
        .map(|(flag, path)| format!("--{flag}={}", path.display()))
    }

    pub fn is_ready(&self, node: usize) -> bool {
        let path = r#"-o=jsonpath={.status.conditions[?(@.type=="Ready")].status}"#;
        self.kubectl(&["get", "node", &self.name(node), path]) == "True"
    }

    /// Checks without waiting, because a finished replacement promises this.
    pub fn assert_nodes_ready(&self) {
        for node in 0..3 {
            assert!(self.is_ready(node), "node {node}");
            let kubectl = self
                .lab
                .kubectl()
                .unwrap()
                .arg("--kubeconfig")
                .arg(self.lab.kubeconfig_of(node).unwrap());
            kubectl.call(["get", "namespace", "default"]);
        }
    }

    pub fn broken(node: usize) -> Self {
        let stand = Self::for_helper_pods(node);
        stand.break_(node);
        stand
    }

    pub fn break_(&self, node: usize) {
        self.lab.inject("multiref", node);
        self.wait_served();
    }

    /// Waits until the API serves again: after an election and the balancer's checks.
    pub fn wait_served(&self) {
        let deadline = Instant::now() + PATIENCE;
        let mut served = 0;
        while served < 5 {
            assert!(Instant::now() < deadline, "the API does not come back");
            let kubectl = self.lab.kubectl().unwrap();
            let asked = kubectl.args(["--request-timeout=3s", "get", "namespace", "default"]);
            served = if asked.try_it() { served + 1 } else { 0 };
        }
    }

    /// Leaves a lab that is whole again to the next scenario: making all of it anew would take half of the time.
    pub fn whole_again(mut self) {
        // A kubelet waits longer each time before it starts the same pod again that has crashed; a new one has
        // forgotten that.
        self.lab.restart_kubelet(1).unwrap();
        self.lab.wait_control_plane().unwrap();
        self.lab.only_looked();
    }

    pub fn name(&self, node: usize) -> String {
        self.lab.node(node).name.clone()
    }

    /// A program with a home of its own and only this kubeconfig.
    pub fn command(&self, program: impl AsRef<Path>, kubeconfig: &Path, words: &[&str]) -> Command {
        let mut command = self.user.command(program.as_ref());
        command.args(words).arg("--kubeconfig").arg(kubeconfig);
        if self.has_certificate {
            command.args(self.certificate_flags());
        }
        command
    }

    pub fn replace(&self, words: &[&str]) -> Output {
        let output = Output::of(&mut self.command(REPLACE, &self.lab.kubeconfig(), words));
        self.said.replace(output.stderr.clone());
        output
    }

    /// etcd-health's exit code and its JSON.
    pub fn health(&self, words: &[&str]) -> (Option<i32>, Value) {
        let mut all = vec!["-o", "json"];
        all.extend(words);
        let output = Output::of(&mut self.command(health_binary(), &self.lab.kubeconfig(), &all));
        (output.code, output.json())
    }

    /// etcd-health says that all is well, but for what a loaded test machine's disk and the broken
    /// member's time have left in the numbers.
    pub fn assert_well(&self) {
        let (code, report) = self.health(&[]);
        let healthy = report["healthy_members"].as_array().unwrap().len();
        assert_eq!(healthy, self.lab.members().len(), "{report}");
        let findings = report["findings"].as_array().unwrap();
        let told = Vec::from_iter(findings.iter().filter(|it| lab::is_problem(it)));
        assert!(told.is_empty(), "{told:?}");
        assert!(matches!(code, Some(0 | 3)), "{code:?}: {report}");
        eprintln!("health {code:?} {}", report["summary"]);
    }

    /// Starts etcd-replace and returns when the journal shows `mark`.
    pub fn run_until(&self, words: &[&str], mark: &str) -> Running {
        let mut command = self.command(REPLACE, &self.lab.kubeconfig(), words);
        self.user.start_until(&mut command, mark)
    }

    /// The member list, to compare.
    pub fn members(&self) -> String {
        format!("{:?}", self.lab.member_list(0).unwrap())
    }

    /// etcd's manifest on a node.
    pub fn manifest(&self, node: usize) -> PathBuf {
        let path = "/etc/kubernetes/manifests/etcd.yaml";
        self.lab.node(node).host_path(path)
    }

    /// What the API shows of helper pods and their ConfigMaps.
    pub fn helpers(&self) -> String {
        self.kubectl(&["get", "pods,configmaps", "-o", "name", "-l", OURS])
    }

    /// Removes those of a run that was killed and needs no `resume`: they end by themselves within the hour, and
    /// a later run takes them away then, for one that still runs may be another terminal's.
    pub fn remove_helpers(&self) {
        self.kubectl(&["delete", "pods,configmaps", "-l", OURS]);
    }

    /// What kubectl says of things in kube-system.
    pub fn kubectl(&self, words: &[&str]) -> String {
        served(|| self.lab.kubectl_with(["-n", "kube-system"]).args(words))
    }

    /// Every member answers and holds the same data, and nothing of ours is left.
    pub fn assert_whole(&self) {
        self.lab.assert_consistent();
        self.assert_no_helpers();
    }

    /// No helper pod is left, nor its ConfigMap: the program has waited for their end.
    pub fn assert_no_helpers(&self) {
        let left = self.helpers();
        assert!(left.is_empty(), "left: {left}after {}", self.said.borrow());
    }

    /// The member list and the files that a refusal must leave alone.
    pub fn picture(&self, asked: usize, target: usize) -> Vec<String> {
        let list = self.lab.etcdctl_at(asked);
        let list = list.args(["member", "list"]).done().unwrap().stdout;
        let node = self.lab.node(target);
        let mut found = vec![list];
        for folder in ["/etc/kubernetes", "/var/lib/etcd"] {
            let folder = node.host_path(folder);
            let walked = Command::new("find")
                .arg(&folder)
                // etcd makes both by itself at any time.
                .args(["-not", "-name", "*.tmp", "-not", "-name", ".touch"])
                // The kubelet creates this directory, empty, for the helper pod.
                .args(["-not", "-name", "kubectl-etcd"])
                .args(["-printf", "%i %u %g %m %p\n"])
                .output()
                .unwrap();
            let mut lines: Vec<String> = String::from_utf8_lossy(&walked.stdout)
                .lines()
                .map(str::to_owned)
                .collect();
            lines.sort();
            found.extend(lines);
        }
        found
    }
}

/// Waits for something that kubelets or controllers do in their own time.
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    eventually(what, || {
        if is_so() {
            return Ok(());
        }
        // Most conditions run kubectl, which is expensive.
        thread::sleep(Duration::from_secs(1));
        Err(String::new())
    });
}

/// Runs kubectl until an API server does what it is asked, and returns what it says. After an election
/// or a restart of an etcd they refuse for a while; what was done without an answer is done.
pub fn served(ask: impl Fn() -> Run) -> String {
    eventually("an API server that does it", || {
        let done = ask()
            .arg("--request-timeout=30s")
            .done()
            .map_err(|error| error.to_string())?;
        if done.success || done.stderr.contains("AlreadyExists") {
            Ok(done.stdout)
        } else {
            Err(done.stderr)
        }
    })
}
