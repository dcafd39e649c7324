// SPDX-License-Identifier: Apache-2.0

//! Reads the raft state or one record of a database, which may be on another machine. It fetches only a few pages.

use super::{Alarm, AlarmKind};
use super::{Member, SmallBucket};
use crate::layout::{BranchElement, BucketHeader, PageHeader, PageKind, Revision, leaf_page};
use crate::meta_pages::read_metas;

/// The size of the first read, which covers both meta pages even at the largest page size.
const HEAD_BYTES: u64 = 65 << 10;
/// The most pages read from one tree, so that the walk of a damaged tree ends. A member list needs far fewer.
const MAX_PAGES: u64 = 32;
/// The same for the way to one record. A leaf can hold several values of the largest size.
const MAX_PAGES_TO_RECORD: u64 = 2048;

#[derive(Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum DatabaseState {
    Readable {
        members: Vec<Member>,
        /// The ids, in hex.
        removed_members: Vec<String>,
        applied_index: u64,
        bytes: u64,
        has_nospace_alarm: bool,
    },
    /// Neither meta page is valid, so etcd cannot open the file.
    Damaged,
}

/// Calls `read` with offsets and lengths in the database. Returns `None` if a read fails, or if a page is not
/// as expected, which a running etcd can also cause.
pub async fn read_database_state<F>(read: impl Fn(u64, u64) -> F) -> Option<DatabaseState>
where
    F: Future<Output = Option<Vec<u8>>>,
{
    let head = read(0, HEAD_BYTES).await.filter(|it| !it.is_empty())?;
    let metas = read_metas(&head.as_slice());
    let Some(meta) = metas.into_iter().flatten().max_by_key(|meta| meta.txid) else {
        return Some(DatabaseState::Damaged);
    };
    let pages = Pages {
        read,
        page_bytes: meta.page_size.into(),
    };
    let buckets = pages.tree(meta.root.root).await?;
    let members = pages.bucket(&buckets, "members").await?;
    let removed = pages.bucket(&buckets, "members_removed").await?;
    let metadata = pages.bucket(&buckets, "meta").await?;
    // Skip the ids of current members. A restore on etcd 3.4 keeps the old list of removed members, and can
    // give an id from that list to a new member.
    let ids = removed.into_keys().filter(|id| !members.contains_key(id));
    let alarms = pages.bucket(&buckets, "alarm").await.unwrap_or_default();
    // etcd 3.5.1 to 3.5.19 never update a member's record, so only raft knows of a promotion (etcd#19557).
    let conf_state = metadata
        .get(b"confState".as_slice())
        .and_then(|value| super::metadata::conf_state(value));
    let with_role = |member: Member| Member {
        is_learner: conf_state
            .as_ref()
            .map_or(member.is_learner, |it| it.learners.contains(&member.id)),
        ..member
    };
    Some(DatabaseState::Readable {
        bytes: meta.high_water.saturating_mul(pages.page_bytes),
        has_nospace_alarm: alarms
            .keys()
            .filter_map(|it| Alarm::parse(it))
            .any(|it| it.alarm == AlarmKind::NoSpace),
        members: members
            .values()
            .filter_map(|value| Member::parse(value))
            .map(with_role)
            .collect(),
        removed_members: ids
            .map(|id| String::from_utf8(id).ok())
            .collect::<Option<_>>()?,
        applied_index: match metadata.get(b"consistent_index".as_slice()) {
            Some(value) => u64::from_be_bytes(*value.first_chunk()?),
            None => 0,
        },
    })
}

/// Returns the last record at or before `last`, with its value. `None` also if a page is unreadable.
pub async fn read_last_record<F>(
    read: impl Fn(u64, u64) -> F,
    last: Revision,
) -> Option<(Revision, Vec<u8>)>
where
    F: Future<Output = Option<Vec<u8>>>,
{
    let metas = read_metas(&read(0, HEAD_BYTES).await?.as_slice());
    let meta = metas.into_iter().flatten().max_by_key(|meta| meta.txid)?;
    let pages = Pages {
        read,
        page_bytes: meta.page_size.into(),
    };
    let last = last.to_bytes();
    let last_in = |page: &[u8]| {
        let earlier = leaf_page(page)?.take_while(|(key, ..)| **key <= *last);
        let (key, value, _) = earlier.last()?;
        Some((Revision::parse(key)?, value.to_vec()))
    };
    let bucket = pages.tree(meta.root.root).await?.remove(&b"key"[..])?;
    let mut id = BucketHeader::parse(&bucket)?.root;
    if id == 0 {
        return last_in(bucket.get(BucketHeader::BYTES..)?);
    }
    let mut pages_left = MAX_PAGES_TO_RECORD;
    loop {
        let (header, page) = pages.page(id, &mut pages_left).await?;
        if header.kind() != PageKind::Branch {
            return last_in(&page);
        }
        // Each element has the first key of its child.
        let mut children = (0..header.count).filter_map(|it| BranchElement::parse(&page, it));
        id = children
            .rfind(|it| it.key(&page).is_some_and(|key| *key <= *last))?
            .child;
    }
}

struct Pages<R> {
    read: R,
    page_bytes: u64,
}

impl<R: Fn(u64, u64) -> F, F: Future<Output = Option<Vec<u8>>>> Pages<R> {
    async fn bucket(&self, buckets: &SmallBucket, name: &str) -> Option<SmallBucket> {
        let value = buckets.get(name.as_bytes())?;
        match BucketHeader::parse(value)?.root {
            0 => Some(
                leaf_page(value.get(BucketHeader::BYTES..)?)?
                    .map(owned)
                    .collect(),
            ),
            root => self.tree(root).await,
        }
    }

    /// Reads a page with its overflow pages, unless they exceed `pages_left`.
    async fn page(&self, id: u64, pages_left: &mut u64) -> Option<(PageHeader, Vec<u8>)> {
        let offset = id.checked_mul(self.page_bytes)?;
        let mut page = (self.read)(offset, self.page_bytes).await?;
        let header = PageHeader::parse(&page).filter(|header| header.id == id)?;
        let page_count = u64::from(header.overflow) + 1;
        *pages_left = pages_left.checked_sub(page_count)?;
        if page_count > 1 {
            page = (self.read)(offset, page_count * self.page_bytes).await?;
        }
        Some((header, page))
    }

    async fn tree(&self, root: u64) -> Option<SmallBucket> {
        let (mut records, mut pending) = (SmallBucket::new(), vec![root]);
        let mut pages_left = MAX_PAGES;
        while let Some(id) = pending.pop() {
            let (header, page) = self.page(id, &mut pages_left).await?;
            if header.kind() == PageKind::Branch {
                for index in 0..header.count {
                    pending.push(BranchElement::parse(&page, index)?.child);
                }
            } else {
                records.extend(leaf_page(&page)?.map(owned));
            }
        }
        Some(records)
    }
}

fn owned((key, value, _): (&[u8], &[u8], u64)) -> (Vec<u8>, Vec<u8>) {
    (key.to_vec(), value.to_vec())
}

/// Whether the list of buckets can be read, and shows that the file holds none of etcd's keys.
pub(crate) async fn lacks_key_bucket<F>(head: &[u8], read: impl Fn(u64, u64) -> F) -> bool
where
    F: Future<Output = Option<Vec<u8>>>,
{
    let [Ok(first), Ok(second)] = read_metas(&head) else {
        return false;
    };
    let meta = std::cmp::max_by_key(first, second, |meta| meta.txid);
    let pages = Pages {
        read,
        page_bytes: meta.page_size.into(),
    };
    let buckets = pages.tree(meta.root.root).await;
    // Damage can remove one name, so the bucket of the leases must be missing too.
    buckets.is_some_and(|it| {
        !it.is_empty() && !it.contains_key(&b"key"[..]) && !it.contains_key(&b"lease"[..])
    })
}
