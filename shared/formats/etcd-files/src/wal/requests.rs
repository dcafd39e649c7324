// SPDX-License-Identifier: Apache-2.0

//! Decodes the requests in a write-ahead log, which does not record whether they took effect.

use super::messages::{
    ALARM_DEACTIVATE, AuthChange, COMPARE_EQUAL, COMPARE_MOD_REVISION, Operation, RaftRequest,
};

#[derive(Default)]
pub(crate) struct Request {
    /// Every write that the request may make, including those in both branches of a transaction.
    pub(crate) writes: Vec<Write>,
    pub(crate) simple_write: Option<SimpleWrite>,
    /// Whether the request disarms an alarm or disables authentication.
    pub(crate) lifts_restriction: bool,
}

pub(crate) enum Write {
    Put {
        key: Vec<u8>,
        /// `None` if the key keeps its value.
        value: Option<Vec<u8>>,
    },
    Delete {
        key: Vec<u8>,
        /// Empty for a single key, and `[0]` for all keys from `key` on.
        range_end: Vec<u8>,
    },
    /// Deletes the keys of a lease, which the entry does not name.
    RevokeLease,
}

/// A single-key write whose outcome is predictable. Only a mismatch of `if_revision`, an alarm or
/// authentication can prevent it. Kubernetes uses such writes for all objects that have no lease.
pub(crate) struct SimpleWrite {
    pub(crate) key: Vec<u8>,
    /// The mod revision that the key must have (0: it must not exist). `None` for a plain put.
    pub(crate) if_revision: Option<i64>,
}

impl Write {
    pub(crate) fn deletes(&self, key: &[u8]) -> bool {
        let Self::Delete {
            key: start,
            range_end,
        } = self
        else {
            return false;
        };
        match range_end.as_slice() {
            [] => key == start,
            [0] => key >= start.as_slice(),
            end => key >= start.as_slice() && key < end,
        }
    }
}

impl From<RaftRequest> for Request {
    fn from(request: RaftRequest) -> Self {
        let operation = Operation {
            put: request.put,
            delete: request.delete,
            transaction: request.transaction,
        };
        let simple_write = operation.as_simple_write();
        let mut writes = Vec::new();
        operation.collect_writes(&mut writes);
        writes.extend(request.revocation.map(|_| Write::RevokeLease));
        let disarms = request
            .alarm
            .is_some_and(|alarm| alarm.action == ALARM_DEACTIVATE);
        Self {
            writes,
            simple_write,
            lifts_restriction: disarms || request.auth == Some(AuthChange::Disable(())),
        }
    }
}

impl Operation {
    /// Appends the writes, including nested ones. prost limits the depth of the recursion.
    fn collect_writes(self, writes: &mut Vec<Write>) {
        writes.extend(self.put.map(|put| Write::Put {
            key: put.key,
            value: (!put.keeps_value).then_some(put.value),
        }));
        writes.extend(self.delete.map(|delete| Write::Delete {
            key: delete.key,
            range_end: delete.range_end,
        }));
        if let Some(transaction) = self.transaction {
            for operation in transaction.success.into_iter().chain(transaction.failure) {
                operation.collect_writes(writes);
            }
        }
    }

    /// Recognises a plain put, or a transaction that compares one key's revision and then writes that key.
    fn as_simple_write(&self) -> Option<SimpleWrite> {
        let Some(transaction) = &self.transaction else {
            return Some(SimpleWrite {
                key: self.plain_put_key()?.to_vec(),
                if_revision: None,
            });
        };
        let ([compare], [operation]) = (&transaction.compare[..], &transaction.success[..]) else {
            return None;
        };
        let is_equality = compare.result == COMPARE_EQUAL
            && compare.target == COMPARE_MOD_REVISION
            && compare.range_end.is_empty();
        // A deletion writes a record only if the key exists.
        let delete = operation.delete.as_ref();
        let delete = delete.filter(|delete| delete.range_end.is_empty() && compare.revision > 0);
        let key = operation
            .plain_put_key()
            .or(delete.map(|delete| &delete.key[..]))?;
        (is_equality && key == compare.key).then(|| SimpleWrite {
            key: key.to_vec(),
            if_revision: Some(compare.revision),
        })
    }

    /// The key of a put that needs neither a lease nor an existing key.
    fn plain_put_key(&self) -> Option<&[u8]> {
        let put = self.put.as_ref()?;
        (put.lease == 0 && !put.keeps_value && !put.keeps_lease).then_some(&put.key)
    }
}
