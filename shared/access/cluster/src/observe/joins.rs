// SPDX-License-Identifier: Apache-2.0

//! Reads what decides whether a member may join or vote.

use std::sync::Arc;

use model::Observation;

use super::GrpcSummary;
use crate::access::Settings;

pub(super) async fn add(_: &mut Observation, _: &[Arc<GrpcSummary>], _: &Settings) {}
