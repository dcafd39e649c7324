// SPDX-License-Identifier: Apache-2.0

//! A lab of any platform, and the users who reach it.

use std::collections::BTreeSet;

use lab::{Lab, LabSpec, Node, Output, Run, ServiceLab, User, eventually};
use serde_json::Value;

pub enum Cluster {
    Services(Box<ServiceLab>),
    Containers(Box<Lab>),
}

impl Cluster {
    pub fn containers(mut spec: LabSpec) -> Self {
        spec.is_single_use = true;
        Self::Containers(Box::new(Lab::temporary(spec).unwrap()))
    }

    pub fn nodes(&self) -> &[Node] {
        match self {
            Self::Services(lab) => lab.nodes(),
            Self::Containers(lab) => lab.nodes(),
        }
    }

    pub fn power_cycle(&self, node: usize) {
        match self {
            Self::Services(lab) => lab.power_cycle(node),
            Self::Containers(lab) => lab.power_cycle(node),
        }
        .unwrap();
    }

    pub fn etcdctl(&self, node: usize) -> Run {
        match self {
            Self::Services(lab) => lab.etcdctl(node),
            Self::Containers(lab) => lab.etcdctl_at(node),
        }
    }

    pub fn member_ids(&self) -> BTreeSet<u64> {
        let members = match self {
            Self::Services(lab) => lab.member_list(0),
            Self::Containers(lab) => lab.member_list(0),
        };
        members.unwrap().iter().map(|it| it.id).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Self::Containers(lab) = self {
            // If this fails, the watchdog tries again when the test ends.
            let _ = Lab::down_by_name(&lab.spec().root, &lab.spec().name);
        }
    }
}

pub struct Operator {
    user: User,
    /// The node that the user is logged in to, if any.
    node: Option<Node>,
}

impl Operator {
    fn output(&self, line: &str) -> Output {
        let Some(node) = &self.node else {
            return Output::of(&mut self.user.shell(line));
        };
        let mut command = self.user.command("nsenter");
        command.args(node.nsenter_flags().unwrap());
        Output::of(command.args(["sh", "-c", line]))
    }

    pub fn run(&self, line: &str) -> Output {
        let output = self.output(line);
        println!("$ {line}\n{}", output.text());
        output
    }

    pub fn replace(&self, arguments: &str) -> Output {
        self.run(&self.user.replace(arguments))
    }

    pub fn health(&self, arguments: &str) -> Output {
        self.run(&self.user.health(arguments))
    }

    pub fn print_report(&self) {
        self.health("");
    }

    pub fn preflight(&self, node: &str) -> Output {
        self.output(&self.user.health(&format!("preflight {node} -o json")))
    }

    pub fn report(&self) -> Result<Value, String> {
        let output = self.output(&self.user.health("-o json"));
        serde_json::from_str(&output.stdout).map_err(|_| output.text())
    }
}

pub struct Site {
    pub cluster: Cluster,
    pub operators: Vec<Operator>,
    prelude: &'static str,
}

impl Site {
    pub fn new(cluster: Cluster, prelude: &'static str) -> Self {
        let site = Self {
            cluster,
            operators: Vec::new(),
            prelude,
        };
        site.with_operator("--ssh n1", None)
    }

    /// Adds a user who runs the plugins on the faulty node, without flags.
    pub fn also_on_node(self) -> Self {
        let node = self.faulty().clone();
        self.with_operator("", Some(node))
    }

    fn with_operator(mut self, access: &str, node: Option<Node>) -> Self {
        let user = User::new(access.to_owned(), &self.faulty().lab.join("bin"));
        let user = user.timeouts("5s", "10s");
        self.operators.push(Operator { user, node });
        self
    }

    pub fn is_single(&self) -> bool {
        self.cluster.nodes().len() == 1
    }

    /// n2, or the only node.
    pub fn faulty(&self) -> &Node {
        &self.cluster.nodes()[usize::from(!self.is_single())]
    }

    /// Runs a script on the faulty node, with the host's capabilities.
    pub fn shell(&self, script: &str) -> String {
        let script = [include_str!("common.sh"), self.prelude, script].join("\n");
        self.faulty().run(["sh", "-ec", &script]).unwrap().succeed()
    }

    /// Runs etcdctl against the faulty node's member until it succeeds.
    pub fn etcdctl(&self, arguments: &[&str]) -> String {
        eventually("an answer from the member", || {
            let etcdctl = self.cluster.etcdctl(self.faulty().index);
            etcdctl.args(arguments).attempt()
        })
    }
}
