// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;

use super::runtime::Runtime;
use crate::error::{LabError, Result};
use crate::run::Run;
use crate::setup::{KubernetesBinary, kubernetes};

/// The Kubernetes release that the lab runs.
#[derive(Debug)]
pub(super) struct Release {
    /// For example `v1.34.3`.
    pub(super) version: String,
    pub(super) minor: u32,
    /// The directory with the control-plane binaries.
    pub(super) directory: PathBuf,
}

impl Release {
    pub(super) fn installed() -> Result<Self> {
        let kubeadm = Run::new(kubernetes(KubernetesBinary::Kubeadm)?);
        let output = kubeadm.args(["version", "-o", "short"]).ok()?;
        let version = output.trim().split(['-', '+']).next().unwrap_or_default();
        let minor = version
            .split('.')
            .nth(1)
            .and_then(|minor| minor.parse().ok());
        let minor = minor.ok_or_else(|| {
            LabError::value(format!("kubeadm reports an invalid version: {output}"))
        })?;
        let mut directory = kubernetes(KubernetesBinary::ApiServer)?;
        directory.pop();
        Ok(Self {
            version: version.to_owned(),
            minor,
            directory,
        })
    }

    /// Docker for the releases that have dockershim.
    pub(super) fn runtime(&self) -> Runtime {
        if self.minor < 24 {
            Runtime::Docker
        } else {
            Runtime::Containerd
        }
    }
}
