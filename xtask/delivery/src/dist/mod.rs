// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask dist`: what a release consists of, made the same way by hand and by the release
//! workflow. build → archives and image → (checksums, SBOM, krew manifests, krew index).

mod archive;
mod build;
mod check;
mod checksums;
mod command;
pub mod image;
mod index;
pub mod krew;
mod manifest;
mod notices;
pub mod package;
pub mod platform;
mod sbom;

pub use build::{build, host};
pub use command::Dist;
pub(crate) use command::unusable;
