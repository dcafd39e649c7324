// SPDX-License-Identifier: Apache-2.0

use base::error::{Explain, Kind};

/// Why inspect data cannot be turned into a command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InspectError {
    /// The text is no JSON, or not all of it.
    #[error("{origin} is not valid JSON: {why}")]
    NotJson {
        /// Where the text came from.
        origin: String,
        /// What the parser says.
        why: String,
    },
    /// JSON, but not what `docker inspect` prints.
    #[error("{origin} is not the output of `docker inspect`: {why}")]
    NotInspect {
        /// Where the text came from.
        origin: String,
        /// What is missing.
        why: &'static str,
    },
    /// The inspect data of an image where a container's was needed, or the other way round.
    #[error("{origin} is the inspect data of {what}")]
    WrongThing {
        /// Where the text came from.
        origin: String,
        /// `an image, not of a container`.
        what: &'static str,
    },
    /// The value is not quoted, because it may be a secret.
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
    #[error("{origin} is larger than the limit of {} MiB", limit_bytes >> 20)]
    TooLarge { origin: String, limit_bytes: usize },
    #[error(
        "{origin} is the output of `crictl inspect`: the kubelet created this container, not `docker run`"
    )]
    Crictl { origin: String },
    #[error("container {name:?} has no image, so `docker run` cannot create it")]
    NoImage { name: String },
    /// A change that matches nothing.
    #[error("nothing to change: {why}")]
    NoMatch {
        /// What was looked for, and where.
        why: String,
        /// What may help.
        hint: Option<String>,
    },
    /// A change's text has no `=`, or an empty name.
    #[error("\"{value}\" is not {form}")]
    BadChange {
        /// What was given.
        value: String,
        /// `of the form NAME=VALUE`.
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
