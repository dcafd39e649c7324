// SPDX-License-Identifier: Apache-2.0

//! The lock in etcd: a leased key outside the API server's part of the key space. Its value names a *run*
//! (one execution of an operation, which later processes can resume) and the *token* of one such process.

use journal::{Run, is_in_use, load_runs};
use std::time::Duration;

use etcd_api::{Compare, CompareOp, EtcdClient, EtcdError, PutOptions, Txn, TxnOp};
use member_manager::view::LockHolder;

pub const KEY: &str = model::LOCK_KEY;

/// How long the lock outlives a process that was killed.
pub(crate) const TIME_TO_LIVE: Duration = Duration::from_secs(30);

/// Reads the holder with a linearizable read.
pub async fn holder(client: &EtcdClient) -> Result<Option<LockHolder>, EtcdError> {
    Ok(client
        .value(KEY)
        .await?
        .map(|value| LockHolder::parse(&value)))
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
    let stored_value = client.value(KEY).await?;
    if let Some(blocker) = find_blocker(stored_value.as_deref(), holder, exited_tokens) {
        return Ok(Attempt::HeldBy(blocker));
    }
    let lease = client.lease_grant(TIME_TO_LIVE).await?;
    let value = serde_json::to_vec(holder).unwrap_or_default();
    let put = TxnOp::put(KEY, value, Some(PutOptions::new().with_lease(lease)));
    if client.txn(if_unchanged(stored_value, put)).await? {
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
    let current_holder = LockHolder::parse(stored_value?);
    // The key has our own token if the response to an earlier attempt was lost.
    let can_take_over =
        current_holder.token == holder.token || exited_tokens.contains(&current_holder.token);
    (current_holder.run != holder.run || !can_take_over).then_some(current_holder)
}

pub async fn release(
    client: &EtcdClient,
    is_ours: impl Fn(&LockHolder) -> bool,
) -> Result<(), EtcdError> {
    let Some(value) = client.value(KEY).await? else {
        return Ok(());
    };
    if !is_ours(&LockHolder::parse(&value)) {
        return Ok(());
    }
    let delete = TxnOp::delete(KEY, None);
    client.txn(if_unchanged(Some(value), delete)).await?;
    Ok(())
}

/// Builds a transaction that applies `operation` only if the key is still as it was read.
fn if_unchanged(stored_value: Option<Vec<u8>>, operation: TxnOp) -> Txn {
    let condition = match stored_value {
        // A missing key has create revision 0.
        None => Compare::create_revision(KEY, CompareOp::Equal, 0),
        Some(value) => Compare::value(KEY, CompareOp::Equal, value),
    };
    Txn::new().when([condition]).and_then([operation])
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

/// Returns the run of a lock, if this machine's journal shows that the process which took the lock has ended.
pub fn ended_run_of(holder: &LockHolder, runs_dir: &std::path::Path) -> Option<Run> {
    let mut runs = load_runs(runs_dir).ok()?.into_iter();
    let run = runs.find(|run| run.run == holder.run && run.tokens.contains(&holder.token))?;
    (!is_in_use(runs_dir, &run.run).ok()?).then_some(run)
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
