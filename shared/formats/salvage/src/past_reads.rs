// SPDX-License-Identifier: Apache-2.0

//! Makes a transaction that read a compacted revision fail in the replay, as it did in the cluster. The
//! temporary etcd that replays the WAL skips compactions, so the transaction could otherwise succeed there.

use prost::Message;

/// `etcdserverpb.InternalRaftRequest`, with only the reads of a transaction. Unlike `RaftRequest`, it encodes
/// each comparison again exactly as it was.
#[derive(Message)]
struct Request {
    #[prost(message, optional, tag = "6")]
    transaction: Option<Transaction>,
}

/// `etcdserverpb.TxnRequest`.
#[derive(PartialEq, Message)]
struct Transaction {
    #[prost(bytes = "vec", repeated, tag = "1")]
    compare: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<Operation>,
    #[prost(message, repeated, tag = "3")]
    failure: Vec<Operation>,
}

/// `etcdserverpb.RequestOp`.
#[derive(PartialEq, Message)]
struct Operation {
    #[prost(message, optional, tag = "1")]
    read: Option<Read>,
    #[prost(message, optional, tag = "4")]
    transaction: Option<Transaction>,
}

/// `etcdserverpb.RangeRequest`.
#[derive(PartialEq, Message)]
struct Read {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(int64, tag = "4")]
    revision: i64,
}

impl Transaction {
    /// Keeps only the reads of revisions before `revision`, and changes them to read a future revision, which
    /// etcd rejects. Returns whether any read remains.
    fn keep_reads_before(&mut self, revision: i64) -> bool {
        for branch in [&mut self.success, &mut self.failure] {
            branch.retain_mut(|operation| {
                match (&mut operation.read, &mut operation.transaction) {
                    (Some(read), _) => {
                        let requested = std::mem::replace(&mut read.revision, i64::MAX);
                        // Revision 0 asks for the latest data.
                        (1..revision).contains(&requested)
                    }
                    (None, Some(nested)) => nested.keep_reads_before(revision),
                    (None, None) => false,
                }
            });
        }
        !self.success.is_empty() || !self.failure.is_empty()
    }
}

/// Whether `request` is a transaction with a read that names a revision.
pub(crate) fn reads_past_revision(request: &[u8]) -> bool {
    let transaction = Request::decode(request).unwrap_or_default().transaction;
    transaction.is_some_and(|mut transaction| transaction.keep_reads_before(i64::MAX))
}

/// Returns bytes to append to `request`, so that each branch that reads before `compact_revision` fails.
/// Protobuf merges the bytes into the transaction, where they add a read of a future revision to those
/// branches. Returns `None` if there is no such branch.
pub(crate) fn encode_failing_reads(request: &[u8], compact_revision: i64) -> Option<Vec<u8>> {
    let mut request = Request::decode(request).ok()?;
    let transaction = request.transaction.as_mut()?;
    // The original request already has these comparisons, and the merge would repeat them.
    transaction.compare.clear();
    let has_reads = transaction.keep_reads_before(compact_revision);
    // Nest the reads, because etcd drops the outermost ones if no client waits for the result.
    for branch in [&mut transaction.success, &mut transaction.failure] {
        let nested = Transaction {
            success: std::mem::take(branch),
            ..Transaction::default()
        };
        branch.push(Operation {
            read: None,
            transaction: Some(nested),
        });
    }
    has_reads.then(|| request.encode_to_vec())
}
