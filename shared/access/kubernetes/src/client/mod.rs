// SPDX-License-Identifier: Apache-2.0

//! Reads the kubeconfig, obtains credentials and creates the API client.

mod credential_plugin;
pub mod error;
pub mod kubeconfig;
mod kuberc;
pub mod login;
pub mod metrics;
mod oidc;
mod proxy;
pub mod readiness;
