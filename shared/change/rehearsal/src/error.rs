// SPDX-License-Identifier: Apache-2.0
//! The errors of setting up a rehearsal, with hints for the user.

use base::error::{Explain, Kind};
use docker_client::EngineError;

/// A failure to set up a rehearsal, as opposed to a failure of the rehearsed operation.
#[derive(Debug, thiserror::Error)]
pub enum RehearsalError {
    #[error("the docker engine at \"{host}\" is not on this machine")]
    NotLocal { host: String },
    #[error("a rehearsal needs Linux or macOS")]
    UnsupportedSystem,
    #[error("the image \"{image}\" is not on the docker engine at \"{host}\"")]
    NoImage { image: String, host: String },
    #[error("the image \"{image}\" did not report its etcd version: {output}")]
    NoEtcd {
        image: String,
        /// The last line that the container printed.
        output: String,
    },
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the rehearsal's cluster did not come up within {seconds} s: {why}")]
    NotUp {
        seconds: u64,
        /// The number of healthy members, and each member's last log line.
        why: String,
    },
    #[error("the snapshot \"{path}\" could not be loaded: {why}")]
    Snapshot { path: String, why: String },
    #[error("the rehearsal's member could not be broken: {why}")]
    Break { why: String },
    #[error("\"{path}\" cannot be used: {why}")]
    File { path: String, why: String },
    #[error("the rehearsal's certificates could not be created")]
    Certificates(#[from] rcgen::Error),
    #[error("the rehearsal {id} is running in another process")]
    Running { id: String },
}

impl Explain for RehearsalError {
    fn kind(&self) -> Kind {
        match self {
            Self::NotLocal { .. }
            | Self::UnsupportedSystem
            | Self::NoImage { .. }
            | Self::Running { .. } => Kind::Refused,
            Self::NoEtcd { .. } => Kind::Usage,
            Self::Engine(error) => error.kind(),
            _ => Kind::Failed,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::NotLocal { .. } => Some(
                "its members are reached through ports on its own 127.0.0.1: run the rehearsal there, or name this machine's with `--on unix:///var/run/docker.sock`".to_owned(),
            ),
            Self::UnsupportedSystem => Some(
                "run the Linux binary on a machine with Docker, or in the Windows Subsystem for Linux".to_owned(),
            ),
            Self::NoImage { image, .. } => Some(format!(
                "run `docker pull {image}`, add `--pull`, or choose another image with `--image`"
            )),
            Self::NoEtcd { .. } => Some("name an image of etcd with `--image`".to_owned()),
            Self::Engine(error) => error.hint(),
            _ => None,
        }
    }
}
