// SPDX-License-Identifier: Apache-2.0

//! Fetches the current values of a few keys. [`Contents`] has only their digests, so the files are read again.

use std::collections::HashMap;

use super::database::{Pages, visit_pages};
use super::log::visit_operations;
use super::read::read_if_present;
use super::records::digest;
use super::{Contents, Location};
use crate::DbError;
use crate::wal::messages::Operation;
use crate::wal::{Event, visit_events};

impl Contents {
    /// The keys that exist.
    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.live_keys()
            .map(|(records, record, _)| records.details(record).0)
    }

    /// Visits each wanted key once with its value. Returns how many were not found again, as in files that are in use.
    pub fn visit_values(
        self,
        location: &Location,
        is_wanted: &dyn Fn(&[u8]) -> bool,
        visit: &mut (dyn FnMut(&[u8], &[u8]) + Send),
    ) -> Result<usize, DbError> {
        let wanted = self
            .live_keys()
            .filter(|(records, record, _)| is_wanted(records.details(record).0));
        let mut missing = HashMap::<_, _>::from_iter(wanted.map(|(_, record, _)| record.content()));
        drop(self);
        let mut offer = |missing: &mut HashMap<u64, u64>, key: &[u8], value: &[u8]| {
            if missing
                .get(&digest(key))
                .is_some_and(|it| *it == digest(value))
            {
                missing.remove(&digest(key));
                visit(key, value);
            }
        };
        let (database, segments) = location.files()?;
        for pages in [Pages::Committed, Pages::All] {
            if !missing.is_empty() {
                read_if_present(database.as_deref(), |path| {
                    visit_pages(path, pages, &mut |_, key, value| {
                        value
                            .into_iter()
                            .for_each(|value| offer(&mut missing, key, value))
                    })
                })?;
            }
        }
        if !missing.is_empty() {
            read_if_present(segments.first().and_then(|it| it.parent()), |_| {
                visit_events(&segments, |event| {
                    if let Event::Append(entry, _) = event
                        && let Some(request) = entry.request()
                    {
                        let mut operation = Operation {
                            put: request.put,
                            delete: None,
                            transaction: request.transaction,
                        };
                        visit_operations(&mut operation, &mut |it| {
                            it.put
                                .iter()
                                .for_each(|put| offer(&mut missing, &put.key, &put.value))
                        });
                    }
                })
            })?;
        }
        Ok(missing.len())
    }
}
