// SPDX-License-Identifier: Apache-2.0

use base::error::{Explain, Kind};
use containers::docker::EngineError;

/// Why a rehearsal could not be held. The replacement's own failures are not among these.
#[derive(Debug, thiserror::Error)]
pub enum RehearsalError {
    /// The engine is another machine's.
    #[error("the docker engine at \"{host}\" is not on this machine")]
    NotLocal {
        /// Its address.
        host: String,
    },
    /// Rehearsals are not held on this system.
    #[error("a rehearsal needs Linux or macOS")]
    NotHere,
    /// The image is not there.
    #[error("the image \"{image}\" is not on the docker engine at \"{host}\"")]
    NoImage {
        /// The image.
        image: String,
        /// The engine's address.
        host: String,
    },
    /// The image is not one of etcd.
    #[error("the image \"{image}\" did not report its etcd version: {said}")]
    NoEtcd {
        /// The image.
        image: String,
        /// What it said instead.
        said: String,
    },
    /// The engine.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A member did not come up.
    #[error("the rehearsal's cluster did not come up within {seconds} s: {why}")]
    NotUp {
        /// The time given.
        seconds: u64,
        /// What is missing, with a container's last words.
        why: String,
    },
    /// The snapshot could not be loaded.
    #[error("the snapshot \"{path}\" could not be loaded: {why}")]
    Snapshot {
        /// The file.
        path: String,
        /// Why.
        why: String,
    },
    /// The member could not be broken.
    #[error("the rehearsal's member could not be broken: {why}")]
    Break {
        /// Why.
        why: String,
    },
    /// Where a rehearsal's own files are.
    #[error("\"{path}\" cannot be used: {why}")]
    File {
        /// The path.
        path: String,
        /// Why.
        why: String,
    },
    /// Another process works on it.
    #[error("the rehearsal {id} is running in another process")]
    GoesOn {
        /// Its id.
        id: String,
    },
}

impl Explain for RehearsalError {
    fn kind(&self) -> Kind {
        match self {
            Self::NotLocal { .. } | Self::NotHere | Self::NoImage { .. } | Self::GoesOn { .. } => {
                Kind::Refused
            }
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
            Self::NotHere => Some(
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
