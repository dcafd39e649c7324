// SPDX-License-Identifier: Apache-2.0

//! Checks the recovery decisions against simulated clusters, whose acknowledged writes are known.

mod disk;
mod properties;
mod raft;
mod reading;
