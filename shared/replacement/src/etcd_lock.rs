// SPDX-License-Identifier: Apache-2.0

//! The lock in etcd: a leased key outside the API server's part of the key space.

use std::time::Duration;

use cluster::etcd::wire::{
    Compare, CompareUnion, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use cluster::etcd::{EtcdClient, EtcdError};

use node::view::LockHolder;

/// The key.
pub const KEY: &str = "kubectl-etcd.io/replace/lock";

/// How long the lock outlives a tool that was killed.
pub(crate) const TIME_TO_LIVE: Duration = Duration::from_secs(30);

/// Who holds it, by a linearizable read.
///
/// # Errors
/// The member does not answer.
pub async fn holder(client: &EtcdClient) -> Result<Option<LockHolder>, EtcdError> {
    Ok(value_of(client).await?.map(|value| read(&value)))
}

async fn value_of(client: &EtcdClient) -> Result<Option<Vec<u8>>, EtcdError> {
    let request = RangeRequest {
        key: KEY.as_bytes().to_vec(),
        ..RangeRequest::default()
    };
    let answer = client.range(request).await?;
    Ok(answer.kvs.into_iter().next().map(|pair| pair.value))
}

/// A value that cannot be read is still a lock.
fn read(value: &[u8]) -> LockHolder {
    serde_json::from_slice(value).unwrap_or_else(|_| LockHolder {
        run: "unknown".to_owned(),
        who: "an unknown user".to_owned(),
        since: "an unknown time".to_owned(),
        token: String::new(),
    })
}

/// How taking it went.
#[derive(Debug, PartialEq, Eq)]
pub enum Taken {
    /// It is ours, under this lease.
    Ours(i64),
    /// Somebody else has it: another run, or another process of this one.
    Theirs(LockHolder),
}

/// Takes the lock, also over an earlier life of the same run: one whose token is among those that
/// are known to have `ended`.
///
/// # Errors
/// The member does not answer, or an alarm forbids writes.
pub async fn take(
    client: &EtcdClient,
    holder: &LockHolder,
    ended: &[String],
) -> Result<Taken, EtcdError> {
    let found = value_of(client).await?;
    if let Some(theirs) = theirs(found.as_deref(), holder, ended) {
        return Ok(Taken::Theirs(theirs));
    }
    // As it was read, and only then: free, or left by an earlier life of this run.
    let (target, union) = match found {
        None => (1, CompareUnion::CreateRevision(0)),
        Some(value) => (3, CompareUnion::Value(value)),
    };
    let lease = client.lease_grant(TIME_TO_LIVE).await?;
    let request = TxnRequest {
        compare: vec![Compare {
            result: 0,
            target,
            key: KEY.as_bytes().to_vec(),
            union: Some(union),
        }],
        success: vec![RequestOp {
            request: Some(Operation::Put(PutRequest {
                key: KEY.as_bytes().to_vec(),
                value: serde_json::to_vec(holder).unwrap_or_default(),
                lease,
            })),
        }],
        failure: Vec::new(),
    };
    if client.txn(request).await?.succeeded {
        return Ok(Taken::Ours(lease));
    }
    client.lease_revoke(lease).await?;
    // Somebody was faster, or it was let go this very moment, and the next try gets it.
    let faster = self::holder(client).await?;
    Ok(Taken::Theirs(faster.unwrap_or_else(|| LockHolder {
        run: holder.run.clone(),
        ..LockHolder::default()
    })))
}

/// Who keeps `holder` from taking the lock over what was found there.
fn theirs(found: Option<&[u8]>, holder: &LockHolder, ended: &[String]) -> Option<LockHolder> {
    let left = read(found?);
    // With our own token an answer to ourselves was lost.
    let is_over = left.token == holder.token || ended.contains(&left.token);
    (left.run != holder.run || !is_over).then_some(left)
}

/// Deletes the lock where it `is_ours`.
///
/// # Errors
/// The member does not answer, or an alarm forbids writes.
pub async fn release(
    client: &EtcdClient,
    is_ours: impl Fn(&LockHolder) -> bool,
) -> Result<(), EtcdError> {
    let Some(value) = value_of(client).await? else {
        return Ok(());
    };
    if !is_ours(&read(&value)) {
        return Ok(());
    }
    let key = KEY.as_bytes().to_vec();
    let request = TxnRequest {
        compare: vec![Compare {
            result: 0,
            target: 3,
            key: key.clone(),
            union: Some(CompareUnion::Value(value)),
        }],
        success: vec![RequestOp {
            request: Some(Operation::DeleteRange(DeleteRangeRequest {
                key,
                range_end: Vec::new(),
            })),
        }],
        failure: Vec::new(),
    };
    client.txn(request).await.map(drop)
}

/// Whether an error says that an alarm forbids every write.
pub fn writes_are_forbidden(error: &EtcdError) -> bool {
    match error {
        EtcdError::Server { message, .. } => {
            message.contains("database space exceeded") || message.contains("corrupt cluster")
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_an_ended_life_of_the_same_run_left_is_taken_over() {
        let holder = |run: &str, token: &str| LockHolder {
            run: run.to_owned(),
            token: token.to_owned(),
            ..LockHolder::default()
        };
        let (ours, ended) = (holder("r", "now"), ["before".to_owned()]);
        let theirs = |found: Option<&[u8]>| theirs(found, &ours, &ended);
        assert_eq!(theirs(None), None);
        for (run, token, is_free) in [
            ("r", "before", true),
            ("r", "now", true),
            ("r", "elsewhere", false),
            ("another", "before", false),
            ("another", "now", false),
        ] {
            let left = holder(run, token);
            let value = serde_json::to_vec(&left).unwrap();
            let want = (!is_free).then_some(left);
            assert_eq!(theirs(Some(&value)), want, "{run} {token}");
        }
        let unreadable = theirs(Some(b"mine!")).unwrap();
        assert_eq!(unreadable.run, "unknown");
    }
}
