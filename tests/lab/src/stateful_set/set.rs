// SPDX-License-Identifier: Apache-2.0

//! Creates a StatefulSet, and damages its members from the node.

use std::fmt::Display;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};

use serde_json::json;

use super::manifests::{PASSWORD, STAND_IN_IMAGE, STOP_HOOK, Shape};
use crate::etcd::{CertificateFor, Pki, tar_of};
use crate::{Lab, LabError, Node, PATIENCE, Result, Run, files, until};

/// The StatefulSet `etcd`, in a namespace of its own.
#[derive(Debug)]
pub struct StatefulSet<'a> {
    pub lab: &'a Lab,
    pub namespace: String,
    pub shape: Shape,
    pub replicas: usize,
}

impl<'a> StatefulSet<'a> {
    /// Returns once every member is healthy and has some data.
    pub fn create(lab: &'a Lab, namespace: &str, shape: Shape, replicas: usize) -> Result<Self> {
        let set = Self {
            lab,
            namespace: namespace.to_owned(),
            shape,
            replicas,
        };
        for member in 0..replicas {
            files::create_dir(set.volume(member))?;
        }
        if shape.is_stand_in() {
            set.load_stand_in()?;
        }
        let pki = Pki::make(&lab.node(0).host_path(&set.node_path("pki")), "etcd-ca")?;
        pki.issue(
            "etcd",
            &CertificateFor::server(
                "etcd",
                vec![format!("*.etcd.{namespace}.svc.cluster.local")],
                Vec::new(),
            ),
        )?;
        let mut secret = json!({"password": PASSWORD});
        for (name, path) in [
            ("ca", pki.certificate("ca")),
            ("cert", pki.certificate("etcd")),
            ("key", pki.key("etcd")),
        ] {
            secret[name] = files::read(&path)?.into();
            files::copy(path, lab.node(0).host_path(&set.node_path(name)))?;
        }
        set.kubectl()
            .args(["create", "-f-"])
            .input(set.objects(&secret).to_string())
            .ok()?;
        set.wait_healthy()?;
        let puts = String::from_iter(
            (0..100).map(|key| format!("put /seed/{key} {}\n", "x".repeat(2000))),
        );
        set.etcdctl()?
            .arg("txn")
            .input(format!("\n{puts}\n\n"))
            .ok()?;
        if shape.is_stand_in() {
            set.etcdctl()?
                .args(["user", "add", &format!("root:{PASSWORD}")])
                .ok()?;
            set.etcdctl()?.args(["auth", "enable"]).ok()?;
        }
        if shape == Shape::Kamaji {
            set.add_root_certificate(&pki)?;
        }
        Ok(set)
    }

    /// Enables authentication, with a certificate for `root` in a Secret that no pod mounts.
    fn add_root_certificate(&self, pki: &Pki) -> Result<()> {
        pki.issue("root", &CertificateFor::client("root", None))?;
        let mut secret = self
            .kubectl()
            .args(["create", "secret", "tls", "etcd-root-client-certs"]);
        for (name, path) in [("cert", pki.certificate("root")), ("key", pki.key("root"))] {
            files::copy(&path, self.lab.node(0).host_path(&self.node_path(name)))?;
            secret = secret.arg(format!("--{name}")).arg(path);
        }
        secret.ok()?;
        self.etcdctl()?
            .args(["user", "add", "root", "--no-password"])
            .ok()?;
        self.etcdctl()?.args(["auth", "enable"]).ok().map(drop)
    }

    fn load_stand_in(&self) -> Result<()> {
        let (text, script, etcd) = (
            include_str!("bitnami_stand_in.sh"),
            self.lab.folder().join("stand-in.sh"),
            self.lab.binaries(),
        );
        files::write(&script, text)?;
        let own = [
            (&script, "start"),
            (&script, &STOP_HOOK[1..]),
            (&etcd.etcd, "usr/local/bin/etcd"),
            (&etcd.etcdctl, "usr/local/bin/etcdctl"),
        ];
        let mut programs = own.map(|(from, to)| (from.clone(), to.to_owned())).to_vec();
        programs.extend(
            ["sh", "cat", "chmod", "grep", "head", "mv", "rm", "sleep"]
                .map(|name| (Path::new("/bin").join(name), format!("bin/{name}"))),
        );
        let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
        let layer = tar_of(&format!("stand-in-{}-{digest:x}", etcd.version), &programs)?;
        for node in self.lab.nodes() {
            crate::kubeadm::load_image(node, &layer, STAND_IN_IMAGE, "/start")?;
        }
        Ok(())
    }

    pub(super) fn node_path(&self, name: impl Display) -> String {
        format!("/var/lib/volumes/{}/{name}", self.namespace)
    }

    /// The root of a member's volume, on the host.
    pub fn volume(&self, member: usize) -> PathBuf {
        self.node_of(member).host_path(&self.node_path(member))
    }

    /// The node that has a member's volume.
    pub fn node_of(&self, member: usize) -> &Node {
        self.lab.node(member % self.lab.nodes().len())
    }

    /// A member's data directory, on the host.
    pub fn data_dir(&self, member: usize) -> PathBuf {
        match self.shape {
            Shape::Tls | Shape::Kamaji | Shape::Chart9 | Shape::Chart12 => {
                self.volume(member).join("data")
            }
            _ => self.volume(member),
        }
    }

    pub(super) fn scheme(&self) -> &'static str {
        if self.shape.has_tls() {
            "https"
        } else {
            "http"
        }
    }

    pub fn url(&self, member: usize, port: u16) -> String {
        format!(
            "{}://etcd-{member}.etcd.{}.svc.cluster.local:{port}",
            self.scheme(),
            self.namespace
        )
    }

    pub(super) fn endpoints(&self) -> String {
        Vec::from_iter((0..self.replicas).map(|it| self.url(it, 2379))).join(",")
    }

    pub fn kubectl(&self) -> Run {
        self.lab.kubectl_with(["--namespace", &self.namespace])
    }

    /// etcdctl for all members. It runs on the node, because the host has no route to the pods.
    pub fn etcdctl(&self) -> Result<Run> {
        self.etcdctl_at(&self.endpoints())
    }

    pub fn etcdctl_at(&self, endpoints: &str) -> Result<Run> {
        let etcdctl = self
            .lab
            .node(0)
            .run([&self.lab.binaries().etcdctl])?
            .args(["--endpoints", endpoints]);
        Ok(match self.shape {
            Shape::Tls | Shape::Kamaji => etcdctl.args(
                [("cacert", "ca"), ("cert", "cert"), ("key", "key")]
                    .map(|(flag, name)| format!("--{flag}={}", self.node_path(name))),
            ),
            Shape::Chart9 | Shape::Chart12 => etcdctl.arg(format!("--user=root:{PASSWORD}")),
            Shape::Plain | Shape::Quota | Shape::HostPath | Shape::Karmada => etcdctl,
        })
    }

    pub fn wait_healthy(&self) -> Result<()> {
        until("healthy members", PATIENCE, || {
            self.etcdctl()
                .map_err(|error| error.to_string())?
                .args(["endpoint", "health"])
                .attempt()
                .map(drop)
        })
    }

    /// Runs a script on the member's node, with the id of its etcd in `$id`. Fails if it has none.
    pub fn with_process(&self, member: usize, script: &str) -> Result<String> {
        let hosts = format!("etcd-{member}.etcd.{}.svc", self.namespace);
        let script = format!(
            r#"for id in $(pgrep -x etcd); do grep -qF "$0" /proc/$id/root/etc/hosts && {{ {script}; exit; }}; done; false"#
        );
        self.node_of(member)
            .run(["sh", "-c", &script, &hosts])?
            .ok()
    }

    /// Suspends the members, changes each data directory, and kills them. No preStop hook runs.
    pub fn crash(&self, members: &[usize], change: impl Fn(&Path) -> Result<()>) -> Result<()> {
        for member in members {
            self.with_process(*member, "kill -STOP $id")?;
        }
        for member in members {
            change(&self.data_dir(*member))?;
        }
        for member in members {
            self.with_process(*member, "kill -KILL $id")?;
        }
        Ok(())
    }

    /// Makes the members panic with `freepages` at each start.
    pub fn corrupt(&self, members: &[usize]) -> Result<()> {
        self.crash(members, |data_dir| {
            let path = data_dir.join("member/snap/db");
            let mut bytes = std::fs::read(&path).map_err(LabError::file("read", &path))?;
            crate::fault::reference_page_twice(&mut bytes)?;
            files::write(path, bytes)
        })
    }

    pub fn wipe(&self, member: usize) -> Result<()> {
        self.crash(&[member], |data_dir| {
            Run::new("rm")
                .args(["-rf", "member", "wal", "member_id"])
                .dir(data_dir)
                .ok()
                .map(drop)
        })
    }
}
