// SPDX-License-Identifier: Apache-2.0
//! The errors of reading and editing inspect data.

use base::error::{Explain, Kind};

/// A failure to convert inspect data to a command. `origin` names the input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InspectError {
    #[error("{origin} is not valid JSON: {why}")]
    NotJson { origin: String, why: String },
    #[error("{origin} is not the output of `docker inspect`: {why}")]
    NotInspect { origin: String, why: &'static str },
    #[error("{origin} is the inspect data of {what}")]
    WrongThing {
        origin: String,
        /// For example, `an image, not of a container`.
        what: &'static str,
    },
    /// The message omits the value, because it may be a secret.
    #[error(
        "{origin} is not the unmodified output of `docker inspect`: {field} must be {expected}"
    )]
    WrongType {
        origin: String,
        field: String,
        expected: &'static str,
    },
    #[error("{origin} is not UTF-8 or UTF-16 text")]
    NotText { origin: String },
    #[error("{origin} is larger than the limit of {} MiB", limit_bytes / (1024 * 1024))]
    TooLarge { origin: String, limit_bytes: usize },
    #[error(
        "{origin} is the output of `crictl inspect`: the kubelet created this container, not `docker run`"
    )]
    Crictl { origin: String },
    #[error("container {name:?} has no image, so `docker run` cannot create it")]
    NoImage { name: String },
    #[error("nothing to change: {why}")]
    NoMatch { why: String, hint: Option<String> },
    #[error("\"{value}\" is not {form}")]
    BadChange {
        value: String,
        /// For example, `of the form NAME=VALUE`.
        form: &'static str,
    },
}

impl Explain for InspectError {
    fn kind(&self) -> Kind {
        match self {
            Self::BadChange { .. } => Kind::Usage,
            _ => Kind::Failed,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Crictl { .. } => Some("show its definition with `kubectl get pod POD --namespace NAMESPACE -o yaml`".to_owned()),
            Self::NoImage { .. } => Some("it is the infra container of a podman pod, or it was created with --rootfs; `podman inspect --format '{{.Config.CreateCommand}}' CONTAINER` shows its command".to_owned()),
            Self::NotJson { .. }
            | Self::NotInspect { .. }
            | Self::WrongType { .. }
            | Self::NotText { .. }
            | Self::TooLarge { .. } => {
                Some("save it with `docker inspect CONTAINER > container.json`".to_owned())
            }
            Self::WrongThing { what, .. } if what.starts_with("an image") => Some(
                "pass the container's data with `--file` and the image's with `--image-file`"
                    .to_owned(),
            ),
            Self::NoMatch { hint, .. } => hint.clone(),
            _ => None,
        }
    }
}
