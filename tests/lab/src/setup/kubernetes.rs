// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;

use super::conda_packages;
use crate::error::{LabError, Result};

/// The release that is installed from conda-forge.
const VERSION: &str = "1.34.3";
/// Names a directory with the binaries of another release. The name is envtest's convention.
const DIRECTORY: &str = "KUBEBUILDER_ASSETS";

/// A Kubernetes server or node binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KubernetesBinary {
    /// `kube-apiserver`
    ApiServer,
    /// `kubelet`
    Kubelet,
    /// `kube-controller-manager`
    ControllerManager,
    /// `kube-scheduler`
    Scheduler,
    /// `kubeadm`
    Kubeadm,
}

impl KubernetesBinary {
    /// Every one.
    pub const ALL: &'static [Self] = &[
        Self::ApiServer,
        Self::Kubelet,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Kubeadm,
    ];

    /// Its file name.
    pub fn name(self) -> &'static str {
        match self {
            Self::ApiServer => "kube-apiserver",
            Self::Kubelet => "kubelet",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Kubeadm => "kubeadm",
        }
    }
}

/// The path of a binary: in the directory that `KUBEBUILDER_ASSETS` names, or else from conda-forge.
///
/// # Errors
/// The named directory lacks the binary, or the download fails.
pub fn kubernetes(binary: KubernetesBinary) -> Result<PathBuf> {
    let name = binary.name();
    let Some(directory) = std::env::var_os(DIRECTORY).filter(|value| !value.is_empty()) else {
        // The server package depends on the node package, which has the kubelet.
        return packaged("kubernetes-server", name);
    };
    // Falling back to the package would mix two releases in one cluster.
    let path = PathBuf::from(directory).join(name);
    path.canonicalize().map_err(|error| LabError::Missing {
        what: format!("\"{}\" ({error})", path.display()),
        install: format!("add the binary, or unset {DIRECTORY} to use Kubernetes {VERSION}"),
    })
}

/// The lab's own kubectl. The one on the PATH may be any version, or a wrapper.
///
/// # Errors
/// The download fails.
pub fn kubectl() -> Result<PathBuf> {
    packaged("kubernetes-client", "kubectl")
}

fn packaged(package: &str, binary: &str) -> Result<PathBuf> {
    let prefix = conda_packages(&[&format!("{package}=={VERSION}")])?;
    Ok(prefix.join("bin").join(binary))
}
