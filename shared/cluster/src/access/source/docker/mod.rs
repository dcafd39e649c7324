// SPDX-License-Identifier: Apache-2.0

//! Finds etcd containers through Docker engines.

pub mod container;
mod engines;

pub use engines::{Asking, EngineTarget, FirstLook, first, spawn, targets};
