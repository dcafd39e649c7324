// SPDX-License-Identifier: Apache-2.0

//! The lock in etcd: a leased key outside the API server's part of the key space.

use std::time::Duration;

use etcd_api::wire::{
    Compare, CompareUnion, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use etcd_api::{EtcdClient, EtcdError};
use node::view::LockHolder;

pub const KEY: &str = "kubectl-etcd.io/replace/lock";

/// How long the lock outlives a process that was killed.
pub(crate) const TIME_TO_LIVE: Duration = Duration::from_secs(30);

/// Reads the holder with a linearizable read.
pub async fn holder(client: &EtcdClient) -> Result<Option<LockHolder>, EtcdError> {
    Ok(value_of(client).await?.map(|value| parse_holder(&value)))
}

async fn value_of(client: &EtcdClient) -> Result<Option<Vec<u8>>, EtcdError> {
    let request = RangeRequest {
        key: KEY.as_bytes().to_vec(),
        ..RangeRequest::default()
    };
    let answer = client.range(request).await?;
    Ok(answer.kvs.into_iter().next().map(|pair| pair.value))
}

/// Parses the key's value. One that cannot be parsed still counts as a lock.
fn parse_holder(value: &[u8]) -> LockHolder {
    serde_json::from_slice(value).unwrap_or_else(|_| LockHolder {
        run: "unknown".to_owned(),
        who: "an unknown user".to_owned(),
        since: "an unknown time".to_owned(),
        token: String::new(),
    })
}

#[derive(Debug, PartialEq, Eq)]
pub enum Attempt {
    Taken {
        lease: i64,
    },
    /// Another run has the lock, or another process of this run.
    HeldBy(LockHolder),
}

/// Takes the lock if it is free, or if it belongs to a process of this run that has `exited`.
pub async fn take(
    client: &EtcdClient,
    holder: &LockHolder,
    exited: &[String],
) -> Result<Attempt, EtcdError> {
    let found = value_of(client).await?;
    if let Some(theirs) = other_holder(found.as_deref(), holder, exited) {
        return Ok(Attempt::HeldBy(theirs));
    }
    // The write succeeds only if the key is still as it was read.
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
        return Ok(Attempt::Taken { lease });
    }
    client.lease_revoke(lease).await?;
    // Another process was faster. If it has already released the lock, the next attempt gets it.
    let winner = self::holder(client).await?;
    Ok(Attempt::HeldBy(winner.unwrap_or_else(|| LockHolder {
        run: holder.run.clone(),
        ..LockHolder::default()
    })))
}

/// The other holder, if the value that was `found` prevents `holder` from taking the lock.
fn other_holder(
    found: Option<&[u8]>,
    holder: &LockHolder,
    exited: &[String],
) -> Option<LockHolder> {
    let current_holder = parse_holder(found?);
    // The key has our own token if the response to an earlier attempt was lost.
    let can_take_over =
        current_holder.token == holder.token || exited.contains(&current_holder.token);
    (current_holder.run != holder.run || !can_take_over).then_some(current_holder)
}

/// Deletes the lock if it `is_ours`.
pub async fn release(
    client: &EtcdClient,
    is_ours: impl Fn(&LockHolder) -> bool,
) -> Result<(), EtcdError> {
    let Some(value) = value_of(client).await? else {
        return Ok(());
    };
    if !is_ours(&parse_holder(&value)) {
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
    fn only_the_lock_of_an_exited_process_of_the_same_run_is_taken_over() {
        let holder = |run: &str, token: &str| LockHolder {
            run: run.to_owned(),
            token: token.to_owned(),
            ..LockHolder::default()
        };
        let (ours, exited) = (holder("r", "now"), ["before".to_owned()]);
        let theirs = |found: Option<&[u8]>| other_holder(found, &ours, &exited);
        assert_eq!(theirs(None), None);
        for (run, token, is_free) in [
            ("r", "before", true),
            ("r", "now", true),
            ("r", "elsewhere", false),
            ("another", "before", false),
            ("another", "now", false),
        ] {
            let current_holder = holder(run, token);
            let value = serde_json::to_vec(&current_holder).unwrap();
            let want = (!is_free).then_some(current_holder);
            assert_eq!(theirs(Some(&value)), want, "{run} {token}");
        }
        let unreadable = theirs(Some(b"mine!")).unwrap();
        assert_eq!(unreadable.run, "unknown");
    }
}
