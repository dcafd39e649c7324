// SPDX-License-Identifier: Apache-2.0

//! The repairs that several distributions share. The plugins print them and never run them.

mod address;
mod cgroups;
mod renewal;
mod restart;
mod shell;
mod signing;
pub mod static_pod;

pub(crate) use renewal::{DueCertificates, NEW_KUBECONFIG_NOTE, includes_ca};
