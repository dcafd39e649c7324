// SPDX-License-Identifier: Apache-2.0

use cluster::etcd::{EtcdClient, EtcdError, wire};

/// So many keys make a bucket with branch pages, which the damage needs.
const KEYS: usize = 1000;
/// etcd's own limit of operations in a transaction is 128 (embed/config.go, DefaultMaxTxnOps).
const BATCH: usize = 100;
const VALUE_BYTES: usize = 512;
const PREFIX: &str = "kubectl-etcd.io/rehearsal/";

/// Writes some keys, beside whatever a snapshot brought.
pub async fn fill(client: &EtcdClient) -> Result<(), EtcdError> {
    let keys: Vec<usize> = (0..KEYS).collect();
    for batch in keys.chunks(BATCH) {
        let put = |number: &usize| wire::RequestOp {
            request: Some(wire::Operation::Put(wire::PutRequest {
                key: format!("{PREFIX}{number:05}").into_bytes(),
                value: vec![b'r'; VALUE_BYTES],
                lease: 0,
            })),
        };
        let request = wire::TxnRequest {
            success: batch.iter().map(put).collect(),
            ..wire::TxnRequest::default()
        };
        client.txn(request).await?;
    }
    Ok(())
}
