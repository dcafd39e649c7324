// SPDX-License-Identifier: Apache-2.0

//! The write-ahead log: segments of framed, checksummed records.

mod checker;
mod directory;
mod events;
mod frame;
mod history;
mod identity;
pub mod messages;
mod record;
mod record_search;
mod replay;
mod report;
mod requests;
mod scan;
mod segment;
mod tail;

pub(crate) use checker::WalChecker;
pub use directory::check_wal;
pub(crate) use events::visit_events;
pub use events::{Event, EventReader, OnDamage};
pub use frame::{Frame, encode_frame, frame_at};
pub use history::{BOOTSTRAP_TERM, ChangeKind, EntryKind, LogEntry, MemberChange, WalHistory};
pub use identity::{WalIdentity, WalIdentityError, parse_wal_identity, wal_identity};
pub use record::{FullEntry, Metadata, RecordKind, SnapshotRecord, State};
pub(crate) use record_search::find_record;
pub use replay::{ReplayStart, WalReplay};
pub use report::{EntryPosition, HardState, SegmentReport, WalReport};
pub(crate) use requests::{Request, Write};
pub use scan::{ConfChange, ENTRY_CONF_CHANGE, WalScan};
pub use segment::parse_segment_name;
pub(crate) use segment::{list_segments, parse_hex};
pub use tail::{EntryId, WalTail};
