// SPDX-License-Identifier: Apache-2.0

//! Rewrites logged transactions for a salvage, in which a temporary etcd replays the WAL. A transaction that
//! read a compacted revision failed in the cluster. The replay skips compactions, so it must be made to fail.

use prost::Message;

/// `etcdserverpb.InternalRaftRequest`, with only the reads of a transaction.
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
    /// Keeps only the reads before `revision`, moves them into the future, and returns whether there are any.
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

/// If `request` reads before `compact_revision`, returns bytes to append to it. Protobuf merges them
/// into the transaction, where they add a read of a future revision, which fails, to the same branches.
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
