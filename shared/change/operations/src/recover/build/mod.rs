// SPDX-License-Identifier: Apache-2.0

//! Makes the recovered data beside the members' own.

pub(super) mod builder;
pub(super) mod programs;
pub(super) mod replay;
mod replay_login;
pub(super) mod restore;
pub(super) mod result;
pub(super) mod salvaging;
