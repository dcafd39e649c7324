// SPDX-License-Identifier: Apache-2.0

//! The write-ahead log: segments of framed, checksummed records.

mod behind;
mod chain;
mod directory;
mod frame;
mod identity;
mod record;
mod replay;
mod report;
mod requests;
mod segment;

pub(crate) use chain::Chain;
pub use directory::check_wal;
pub(crate) use frame::{Frame, frame_at};
pub use identity::{WalIdentity, WalIdentityError, wal_identity, wal_identity_of};
pub(crate) use record::{ConfStateMessage, RecordKind};
pub use replay::{MemberChange, ReplayStart, WalReplay};
pub use report::{EntryPosition, HardState, SegmentReport, WalReport};
pub(crate) use requests::{Request, Write, read_requests};
pub use segment::segment_name;
