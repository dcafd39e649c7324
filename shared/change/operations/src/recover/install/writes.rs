// SPDX-License-Identifier: Apache-2.0

//! Makes the first member of the new cluster accept writes, although its data may have filled the quota.

use base::error::ShownError;
use base::human::human_bytes;
use engine::journal::Event;
use engine::lock;
use etcd_api::{EtcdClient, EtcdError};
use model::AlarmKind;

use crate::recover::Recovery;

/// One attempt can raise an alarm, and a client's write from before the defragmentation can raise another.
const MAX_ATTEMPTS: u32 = 5;

impl Recovery {
    /// Clears the alarms, which block every write.
    ///
    /// The restored alarms are not the only ones. Until the database is defragmented, any write raises a
    /// NOSPACE alarm under the member's new id, even if the restored data has none.
    pub(super) async fn enable_writes(
        &self,
        client: &EtcdClient,
        revision: i64,
    ) -> Result<(), ShownError> {
        let (mut is_defragmented, mut attempts) = (false, 0);
        loop {
            let alarms = client.alarms().await?;
            if !is_defragmented && alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace) {
                self.free_space(client, revision).await?;
                is_defragmented = true;
                continue;
            }
            for alarm in alarms {
                client.disarm(alarm).await?;
                self.context.write_event(Event::Disarmed {
                    id: alarm.member_id,
                })?;
            }
            attempts += 1;
            match self.test_write(client).await {
                Err(error) if lock::writes_are_forbidden(&error) && attempts < MAX_ATTEMPTS => {}
                Err(error) if lock::writes_are_forbidden(&error) && is_defragmented => {
                    return Err(self.with_quota_hint(client, error.into()).await?);
                }
                result => return Ok(result?),
            }
        }
    }

    async fn free_space(&self, client: &EtcdClient, revision: i64) -> Result<(), ShownError> {
        // The defragmentation needs the space of the scratch directory.
        self.builder().save_and_remove_scratch().await?;
        let _progress = self.context.progress("defragmenting the database", None);
        // Wait for the compaction that the restore has scheduled. The result is ignored, because etcd
        // rejects this request as a duplicate of that compaction.
        let _ = client.compact(revision).await;
        Ok(client.defragment().await?)
    }

    /// Takes and releases this tool's lock in etcd. The restored data may contain the lock of an earlier run,
    /// so the lock is released whoever holds it.
    async fn test_write(&self, client: &EtcdClient) -> Result<(), EtcdError> {
        lock::take(client, &self.context.lock_holder, &[]).await?;
        lock::release(client, |_| true).await
    }

    /// Blames the quota only if the defragmented database fills it.
    async fn with_quota_hint(
        &self,
        client: &EtcdClient,
        error: ShownError,
    ) -> Result<ShownError, ShownError> {
        // etcd adds the size of a request, and up to 256 bytes, to that of the database.
        const WRITE_BYTES: u64 = 1024;
        let quota = self.first_member().node_and_workspace()?.0.quota_bytes();
        let size = client.status().await?.db_size_bytes;
        if size.unsigned_abs() + WRITE_BYTES < quota {
            return Ok(error);
        }
        Ok(error.with_hint(format!(
            "the data takes {} even after compaction, and etcd's quota is {}. Delete keys or raise `--quota-backend-bytes` on every member",
            human_bytes(size),
            human_bytes(quota.cast_signed())
        )))
    }
}
