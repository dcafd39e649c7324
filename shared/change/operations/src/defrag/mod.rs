// SPDX-License-Identifier: Apache-2.0

//! `defrag`: frees space in the databases, raises their quota on request, and clears a NOSPACE alarm.

mod analysis;
mod operation;
mod quota;
mod quota_checks;
mod quota_record;
mod report;
mod space;
mod steps;

pub use operation::Defrag;
pub use quota_record::QuotaRecord;
