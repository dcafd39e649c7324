// SPDX-License-Identifier: Apache-2.0

//! The lock in etcd: a leased key outside the API server's part of the key space. Its value names a *run*
//! (one execution of an operation, which later processes can resume) and the *token* of one such process.

use std::time::Duration;

use etcd_api::wire::{
    Compare, CompareUnion, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use etcd_api::{EtcdClient, EtcdError};
use member_manager::view::LockHolder;

pub const KEY: &str = model::LOCK_KEY;

/// How long the lock outlives a process that was killed.
pub(crate) const TIME_TO_LIVE: Duration = Duration::from_secs(30);

// Values of `CompareResult` and `CompareTarget` in etcd's rpc.proto.
const RESULT_EQUAL: i32 = 0;
const TARGET_CREATE_REVISION: i32 = 1;
const TARGET_VALUE: i32 = 3;

/// Reads the holder with a linearizable read.
pub async fn holder(client: &EtcdClient) -> Result<Option<LockHolder>, EtcdError> {
    Ok(read_value(client).await?.map(|value| parse_holder(&value)))
}

async fn read_value(client: &EtcdClient) -> Result<Option<Vec<u8>>, EtcdError> {
    let request = RangeRequest {
        key: KEY.as_bytes().to_vec(),
        ..RangeRequest::default()
    };
    let answer = client.range(request).await?;
    Ok(answer.kvs.into_iter().next().map(|pair| pair.value))
}

/// Parses the key's value. A value that cannot be parsed still counts as a lock.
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

/// Takes the lock if it is free, or if an exited process of the same run left it behind.
/// `exited_tokens` identifies those processes.
pub async fn take(
    client: &EtcdClient,
    holder: &LockHolder,
    exited_tokens: &[String],
) -> Result<Attempt, EtcdError> {
    let stored_value = read_value(client).await?;
    if let Some(blocker) = find_blocker(stored_value.as_deref(), holder, exited_tokens) {
        return Ok(Attempt::HeldBy(blocker));
    }
    let lease = client.lease_grant(TIME_TO_LIVE).await?;
    let put = Operation::Put(PutRequest {
        key: KEY.as_bytes().to_vec(),
        value: serde_json::to_vec(holder).unwrap_or_default(),
        lease,
    });
    if client.txn(if_unchanged(stored_value, put)).await?.succeeded {
        return Ok(Attempt::Taken { lease });
    }
    client.lease_revoke(lease).await?;
    // Another process was faster. If it has already released the lock, name this run as the holder, which
    // makes the caller try again instead of refusing.
    let winner = self::holder(client).await?;
    Ok(Attempt::HeldBy(winner.unwrap_or_else(|| LockHolder {
        run: holder.run.clone(),
        ..LockHolder::default()
    })))
}

fn find_blocker(
    stored_value: Option<&[u8]>,
    holder: &LockHolder,
    exited_tokens: &[String],
) -> Option<LockHolder> {
    let current_holder = parse_holder(stored_value?);
    // The key has our own token if the response to an earlier attempt was lost.
    let can_take_over =
        current_holder.token == holder.token || exited_tokens.contains(&current_holder.token);
    (current_holder.run != holder.run || !can_take_over).then_some(current_holder)
}

pub async fn release(
    client: &EtcdClient,
    is_ours: impl Fn(&LockHolder) -> bool,
) -> Result<(), EtcdError> {
    let Some(value) = read_value(client).await? else {
        return Ok(());
    };
    if !is_ours(&parse_holder(&value)) {
        return Ok(());
    }
    let delete = Operation::DeleteRange(DeleteRangeRequest {
        key: KEY.as_bytes().to_vec(),
        range_end: Vec::new(),
    });
    client.txn(if_unchanged(Some(value), delete)).await?;
    Ok(())
}

/// Builds a transaction that applies `operation` only if the key is still as it was read.
fn if_unchanged(stored_value: Option<Vec<u8>>, operation: Operation) -> TxnRequest {
    let (target, union) = match stored_value {
        // A missing key has create revision 0.
        None => (TARGET_CREATE_REVISION, CompareUnion::CreateRevision(0)),
        Some(value) => (TARGET_VALUE, CompareUnion::Value(value)),
    };
    TxnRequest {
        compare: vec![Compare {
            result: RESULT_EQUAL,
            target,
            key: KEY.as_bytes().to_vec(),
            union: Some(union),
        }],
        success: vec![RequestOp {
            request: Some(operation),
        }],
        failure: Vec::new(),
    }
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
        let (ours, exited_tokens) = (holder("r", "now"), ["before".to_owned()]);
        let blocker =
            |stored_value: Option<&[u8]>| find_blocker(stored_value, &ours, &exited_tokens);
        assert_eq!(blocker(None), None);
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
            assert_eq!(blocker(Some(&value)), want, "{run} {token}");
        }
        let unreadable = blocker(Some(b"mine!")).unwrap();
        assert_eq!(unreadable.run, "unknown");
    }
}
