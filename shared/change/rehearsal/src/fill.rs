// SPDX-License-Identifier: Apache-2.0

//! Writes test keys to the rehearsal's cluster, and verifies them afterwards.

use std::collections::BTreeSet;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::{EtcdClient, EtcdError, GetOptions, Txn, TxnOp};

/// Enough keys to give bbolt's "key" bucket a branch page, which the `damage` module corrupts.
const KEY_COUNT: usize = 1000;
/// etcd's own limit of operations in a transaction is 128 (embed/config.go, DefaultMaxTxnOps).
const KEYS_PER_TRANSACTION: usize = 100;
const VALUE_BYTES: usize = 512;
const PREFIX: &str = "kubectl-etcd.io/rehearsal/";

/// Writes test keys, in addition to any that a snapshot restored.
pub async fn fill(client: &EtcdClient) -> Result<(), EtcdError> {
    let keys: Vec<usize> = (0..KEY_COUNT).collect();
    for batch in keys.chunks(KEYS_PER_TRANSACTION) {
        let put = |number: &usize| TxnOp::put(key(*number), [b'r'; VALUE_BYTES], None);
        let puts = Vec::from_iter(batch.iter().map(put));
        client.txn(Txn::new().and_then(puts)).await?;
    }
    Ok(())
}

fn key(number: usize) -> Vec<u8> {
    format!("{PREFIX}{number:05}").into_bytes()
}

/// Writes further keys until the future is dropped, and records those that were acknowledged.
pub(crate) async fn keep_writing(client: &EtcdClient, acknowledged: &mut Vec<Vec<u8>>) -> ! {
    loop {
        let key = key(KEY_COUNT + acknowledged.len());
        if client.put(key.clone(), Vec::new()).await.is_ok() {
            acknowledged.push(key);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Checks that the keys of [`fill`] and [`keep_writing`] exist, and returns their number.
pub async fn verify(client: &EtcdClient, acknowledged: &[Vec<u8>]) -> Result<usize, ShownError> {
    let options = GetOptions::new().with_prefix().with_keys_only();
    let response = client.range(PREFIX, options).await?;
    let stored_keys: BTreeSet<_> = response.kvs.into_iter().map(|pair| pair.key).collect();
    let expected = (0..KEY_COUNT).map(key).chain(acknowledged.iter().cloned());
    match expected.filter(|key| !stored_keys.contains(key)).count() {
        0 => Ok(KEY_COUNT + acknowledged.len()),
        missing => Err(ShownError::failed(format!(
            "the recovery lost {missing} of the acknowledged keys"
        ))),
    }
}
