// SPDX-License-Identifier: Apache-2.0

//! The write-ahead log: segments of framed, checksummed records.

mod behind;
mod chain;
mod directory;
mod frame;
mod history;
mod identity;
mod record;
mod replay;
mod report;
mod requests;
mod scan;
mod segment;

pub(crate) use chain::Chain;
pub use directory::check_wal;
pub(crate) use frame::{Frame, frame_at};
pub use history::{BOOTSTRAP_TERM, ChangeKind, EntryKind, LogEntry, MemberChange, WalHistory};
pub use identity::{WalIdentity, WalIdentityError, wal_identity, wal_identity_of};
pub(crate) use record::{ConfStateMessage, RecordKind};
pub use replay::{ReplayStart, WalReplay};
pub use report::{EntryPosition, HardState, SegmentReport, WalReport};
pub(crate) use requests::{Request, Write, read_requests};
pub use scan::WalScan;
pub use segment::segment_name;
