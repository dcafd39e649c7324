// SPDX-License-Identifier: Apache-2.0

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::{ApiStandIn, TOKEN};
use crate::error::{LabError, Result};

/// A home directory with a kubeconfig and the settings files of its contexts.
#[derive(Debug)]
pub struct Workstation {
    /// Stands in for the API server of each context.
    pub api: ApiStandIn,
    home: tempfile::TempDir,
    contexts: Vec<Value>,
    clusters: Vec<Value>,
    users: Vec<Value>,
}

impl Workstation {
    /// Creates one without contexts.
    pub fn new() -> Result<Self> {
        let home =
            tempfile::tempdir().map_err(LabError::file("create", "a temporary directory"))?;
        let api = ApiStandIn::start(&home.path().join("pki"))?;
        Ok(Self {
            api,
            home,
            contexts: Vec::new(),
            clusters: Vec::new(),
            users: Vec::new(),
        })
    }

    /// Adds a context with this API server and this kubeconfig user.
    pub fn add_context(&mut self, name: &str, server: &str, user: &Value) -> Result<()> {
        self.contexts
            .push(json!({ "name": name, "context": { "cluster": name, "user": name } }));
        self.clusters.push(json!({ "name": name, "cluster": { "server": server, "certificate-authority": self.api.ca } }));
        self.users.push(json!({ "name": name, "user": user }));
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config",
            "contexts": self.contexts, "clusters": self.clusters, "users": self.users,
        });
        self.write(".kube/config", &kubeconfig)
    }

    /// Adds a context with a working API server and stored access settings.
    pub fn add_cluster(&mut self, name: &str, settings: &Value) -> Result<()> {
        self.add_context(name, &self.api.url.clone(), &json!({ "token": TOKEN }))?;
        self.store_settings(name, settings)
    }

    /// Writes the settings file of a context.
    pub fn store_settings(&self, context: &str, settings: &Value) -> Result<()> {
        let name = context.replace(
            |c: char| !c.is_ascii_alphanumeric() && !"-_.@".contains(c),
            "_",
        );
        self.write(
            &format!(".config/kubectl-etcd/contexts/{name}.yaml"),
            settings,
        )
    }

    /// Writes a file in the home directory. JSON is valid YAML.
    pub fn write(&self, file: &str, contents: &Value) -> Result<()> {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))
            .and_then(|()| fs::write(&path, format!("{contents:#}\n")))
            .map_err(LabError::file("write", &path))
    }

    /// The path of a file in the home directory.
    pub fn path(&self, file: &str) -> PathBuf {
        self.home.path().join(file)
    }

    /// A command that runs in the home directory and inherits no environment.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("HOME", self.home.path())
            .env("PATH", "/usr/bin:/bin");
        command.current_dir(self.home.path()).stdin(Stdio::null());
        command
    }
}
