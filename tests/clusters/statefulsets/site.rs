// SPDX-License-Identifier: Apache-2.0

//! A StatefulSet and its user, who has only the Role that the plugin prints.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use lab::{Lab, PATIENCE, Shape, StatefulSet, User, assert_contains, require, until};
use serde_json::{Value, json};

pub struct Site<'a> {
    pub set: StatefulSet<'a>,
    pub user: User,
}

impl<'a> Site<'a> {
    pub fn new(lab: &'a Lab, name: &str, shape: Shape, replicas: usize) -> Self {
        let namespace = format!("{name}-{}", std::process::id());
        let set = StatefulSet::create(lab, &namespace, shape, replicas).unwrap();
        let user = User::new(format!("-n {namespace} --as owner"), "/usr/bin".as_ref())
            .env("KUBECONFIG", lab.kubeconfig())
            .timeouts("3s", "6s");
        let roles = lab::Output::of(&mut user.shell(&user.health("--rbac"))).ok();
        set.kubectl()
            .input(roles.rsplit("---").next().unwrap())
            .call(["create", "-f-"]);
        let site = Self { set, user };
        site.kubectl("create rolebinding owner --role kubectl-etcd --user owner");
        site
    }

    pub fn kubectl(&self, line: &str) -> String {
        self.set.kubectl().call(line.split(' '))
    }

    pub fn create(&self, object: &Value) {
        self.set
            .kubectl()
            .input(object.to_string())
            .call(["create", "-f-"]);
    }

    /// Lets the user read PersistentVolumes, which no Role can.
    pub fn show_volumes(&self) {
        let name = &self.set.namespace;
        self.kubectl(&format!(
            "create clusterrole {name} --verb get --resource persistentvolumes"
        ));
        self.kubectl(&format!(
            "create clusterrolebinding {name} --clusterrole {name} --user owner"
        ));
        lab::eventually("the permission", || {
            self.set
                .kubectl()
                .args(["get", "pv", &format!("{name}-0"), "--as=owner"])
                .attempt()
        });
    }

    /// Rejects these operations on the namespace's pods unless `rule` holds, until the result is dropped. The
    /// arguments of kubectl in `probe` must make a request that it rejects.
    pub fn admit_only(&self, operations: &[&str], rule: &str, probe: &str) -> Policy<'_> {
        let name = &self.set.namespace;
        let (version, metadata) = ("admissionregistration.k8s.io/v1", json!({"name": name}));
        let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": operations, "resources": ["pods"]});
        let check = json!({"expression": format!("request.namespace != '{name}' || {rule}"), "message": "a new rule"});
        self.create(&json!({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
             "spec": {"matchConstraints": {"resourceRules": [pods]}, "validations": [check]}},
            {"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata,
             "spec": {"policyName": name, "validationActions": ["Deny"]}},
        ]}));
        let policy = Policy {
            site: self,
            probe: probe.to_owned(),
        };
        policy.wait_until(true);
        policy
    }

    pub fn etcdctl(&self, line: &str) -> String {
        self.set.etcdctl().unwrap().call(line.split(' '))
    }

    pub fn field(&self, object: &str, path: &str) -> String {
        self.kubectl(&format!("get {object} -o=jsonpath={path}"))
    }

    pub fn wait_for(&self, object: &str, path: &str, is_reached: impl Fn(&str) -> bool) {
        until(path, 2 * PATIENCE, || {
            std::thread::sleep(Duration::from_secs(1));
            let value = self.field(&format!("{object} --ignore-not-found"), path);
            require(is_reached(&value), value)
        })
        .unwrap();
    }

    /// Waits until a check has the phrase, and returns its report.
    pub fn wait_for_report(&self, phrase: &str) -> String {
        let report = until(phrase, PATIENCE, || {
            std::thread::sleep(Duration::from_secs(2));
            let text = lab::Output::of(&mut self.user.shell(&self.user.health("-o wide"))).text();
            require(text.contains(phrase), &text).map(|()| text)
        })
        .unwrap();
        println!("{report}");
        report
    }

    pub fn corrupt(&self, members: &[usize]) {
        self.set.corrupt(members).unwrap();
        self.wait_for_report(
            if self.set.shape == Shape::Chart12 && self.set.replicas > 1 {
                "files-damaged"
            } else {
                "freepages"
            },
        );
    }

    pub fn repair(&self) -> String {
        self.user.expect_replace("repair --yes", 0, &[])
    }

    /// Checks afterwards that every member votes and has every acknowledged write, with the same claims and template.
    pub fn under_writer(&self, work: impl FnOnce()) {
        let objects = || self.field("pvc,statefulset", "{..metadata.uid}{..metadata.generation}");
        let before = objects();
        let keys = std::thread::scope(|scope| {
            let (running, ended) = channel::<()>();
            let writer = scope.spawn(move || {
                let mut keys = vec!["/seed/99".to_owned()];
                while ended.recv_timeout(Duration::from_millis(400))
                    == Err(RecvTimeoutError::Timeout)
                {
                    let key = format!("/writer/{:016x}", fastrand::u64(..));
                    if self
                        .set
                        .etcdctl()
                        .unwrap()
                        .args(["put", &key, "x"])
                        .try_it()
                    {
                        keys.push(key);
                    }
                }
                keys
            });
            work();
            self.set.wait_healthy().unwrap();
            drop(running);
            writer.join().unwrap()
        });
        assert!(keys.len() > 1, "no write was acknowledged");
        for member in 0..self.set.replicas {
            let stored = self
                .set
                .etcdctl_at(&self.set.url(member, 2379))
                .unwrap()
                .call(["get", "/", "--prefix", "--keys-only"]);
            keys.iter().for_each(|key| assert_contains(&stored, key));
        }
        let list = self.etcdctl("member list");
        assert_eq!(
            [list.lines().count(), list.matches(", false").count()],
            [self.set.replicas; 2],
            "{list}"
        );
        assert_eq!(objects(), before);
    }

    pub fn assert_survives_rollout(&self) {
        self.kubectl("rollout restart statefulset etcd");
        self.set
            .kubectl()
            .within(PATIENCE)
            .call(["rollout", "status", "statefulset", "etcd"]);
        // The last pod can be ready during its script's trial run of etcd, which the script then stops.
        if self.set.shape == Shape::Chart12 {
            lab::eventually("the end of the start script", || {
                let log = self.kubectl("logs etcd-0 -c etcd");
                require(log.contains("** Starting etcd **"), log)
            });
        }
        self.set.wait_healthy().unwrap();
        self.user.expect_health("--fail-on degraded", 0, &[]);
    }
}

pub struct Policy<'a> {
    site: &'a Site<'a>,
    probe: String,
}

impl Policy<'_> {
    fn wait_until(&self, is_in_force: bool) {
        lab::eventually("the policy", || {
            let kubectl = self.site.set.kubectl().args(self.probe.split(' '));
            let error = kubectl
                .arg("--dry-run=server")
                .attempt()
                .err()
                .unwrap_or_default();
            require(error.contains("a new rule") == is_in_force, error)
        });
    }
}

impl Drop for Policy<'_> {
    fn drop(&mut self) {
        let kinds = "validatingadmissionpolicybinding,validatingadmissionpolicy";
        self.site
            .kubectl(&format!("delete {kinds} {}", self.site.set.namespace));
        self.wait_until(false);
    }
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        self.set
            .kubectl()
            .args(["delete", "statefulset", "etcd", "--wait=false"])
            .try_it();
    }
}
