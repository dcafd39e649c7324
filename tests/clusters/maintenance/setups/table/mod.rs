// SPDX-License-Identifier: Apache-2.0

//! The ways to set up a service, crossed with health, `preflight`, corrupt members and a restart of all.

mod columns;
mod rows;
