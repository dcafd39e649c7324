// SPDX-License-Identifier: Apache-2.0

//! Checks of many contexts, and unattended checks. etcd, kubectl and promtool are real. The API servers
//! and the OIDC issuer are a stand-in.

mod clusters;
mod logins;
mod support;
