// SPDX-License-Identifier: Apache-2.0

//! The serialisable result of a health check.

mod finding;
mod health;
mod verdict;

pub use finding::{Evidence, Finding, FindingId, Severity, Subject};
pub use health::{MemberAssessment, MemberHealth};
pub use verdict::{Assessment, QuorumFacts, REPORT_SCHEMA, SkippedChecks, Verdict};
