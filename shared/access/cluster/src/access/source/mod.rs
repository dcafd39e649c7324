// SPDX-License-Identifier: Apache-2.0

//! Finds etcd through Docker engines, on a machine, over ssh, or through the API of Talos.

pub(super) mod docker;
pub(crate) mod machine;
pub(super) mod ssh;
pub(super) mod talos;
