// SPDX-License-Identifier: Apache-2.0

//! Finds the transactions that a replay may have denied although the cluster allowed them.
//!
//! etcd 3.5.30 checks the permissions for a nested transaction, and for the lease and the previous
//! value of a put in a transaction. etcd 3.5.16 does not, and no file records the patch release.

use std::collections::{BTreeSet, HashMap};
use std::io;

use etcd_files::ROOT;
use etcd_files::format::messages::{RaftRequest, Transaction};
use etcd_files::format::{KeyValue, Revision};
use prost::Message as _;

use crate::bolt::BoltFile;
use crate::finish::required_bucket;
use crate::keys::{ContentDigest, KeyId};
use crate::request::Request;
use crate::salvage::Salvage;

/// Returns the user who sent `request`, if etcd's patch releases check its permissions differently.
fn affected_user(request: &[u8]) -> Option<String> {
    let request = RaftRequest::decode(request).ok()?;
    let Transaction {
        success, failure, ..
    } = *request.transaction?;
    let is_affected = success.into_iter().chain(failure).any(|operation| {
        let put = operation.put.unwrap_or_default();
        operation.transaction.is_some() || put.lease != 0 || put.returns_previous
    });
    is_affected.then(|| String::from_utf8_lossy_owned(request.header.unwrap_or_default().user))
}

impl Salvage {
    /// The users that have the role `root` before the replay.
    pub fn root_users(&self) -> BTreeSet<String> {
        etcd_files::root_users(&self.plan.buckets.get("authUsers"))
    }

    /// Whether the replay may enable authentication, or change users or roles.
    pub fn replays_auth_changes(&self) -> bool {
        self.replayed_requests().any(Request::changes_auth)
    }

    /// Returns the keys of the transactions that releases check differently, unless a put in the `replayed`
    /// database shows that the transaction succeeded.
    pub(crate) fn possibly_denied_keys(&self, replayed: &BoltFile) -> io::Result<BTreeSet<KeyId>> {
        let mut affected = self.affected_transactions()?;
        if affected.is_empty() {
            return Ok(BTreeSet::new());
        }
        // Several requests can ask for the same put. For each put, subtract the records written
        // from the requests made. Only a difference of 0 shows that all those requests succeeded.
        let puts = affected.iter().flat_map(|request| request.puts());
        let mut unwritten: HashMap<_, i64> = puts.map(|put| (put, 0)).collect();
        for put in self.replayed_requests().flat_map(Request::puts) {
            unwritten.entry(put).and_modify(|count| *count += 1);
        }
        let key_bucket = required_bucket(replayed, "key")?;
        replayed.visit_bucket(&key_bucket, &mut |revision, value| {
            if Revision::parse(revision)
                .is_some_and(|parsed| parsed.main > self.plan.revision && !parsed.is_tombstone)
                && let Some(record) = KeyValue::parse(value, value.len() as u64)
                && let Some(key) = self.inputs.keys.find(record.key)
            {
                let put = (key, ContentDigest::new(record.value, record.lease));
                unwritten.entry(put).and_modify(|count| *count -= 1);
            }
            Ok(())
        })?;
        affected.retain(|request| !request.puts().any(|put| unwritten.get(&put) == Some(&0)));
        let writes = affected.into_iter().flat_map(Request::writes);
        Ok(writes.map(|write| write.key).collect())
    }

    /// Lists the replayed writes that releases check differently and whose sender may not be root.
    fn affected_transactions(&self) -> io::Result<Vec<&Request>> {
        let mut affected = Vec::new();
        let Some((log, entries)) = self.entries_to_replay() else {
            return Ok(affected);
        };
        let mut is_enabled = self.is_auth_enabled();
        let mut administrators = self.root_users();
        for entry in entries {
            if let Request::Auth { enables, .. } = entry.request {
                // A request to disable authentication can fail, and any other change can revoke a role.
                is_enabled |= enables == Some(true);
                administrators.clear();
            } else if is_enabled
                && !entry.request.writes().is_empty()
                && let Some(user) = affected_user(&log.load(entry)?.data)
                && user != ROOT
                && !administrators.contains(&user)
            {
                affected.push(&entry.request);
            }
        }
        Ok(affected)
    }
}
