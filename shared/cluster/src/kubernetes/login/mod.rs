// SPDX-License-Identifier: Apache-2.0

//! Credentials that a kubeconfig does not hold ready: exec plugins and expired OIDC tokens.

pub(super) mod kuberc;
pub(super) mod oidc;
pub(super) mod plugin;
