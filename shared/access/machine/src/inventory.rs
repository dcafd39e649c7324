// SPDX-License-Identifier: Apache-2.0

//! Takes the inventory of a data directory on a node.

use etcd_inspector::TakeInventory;
use std::io;

use etcd_files::inventory::{Disk, Inventory, Scope, Stat};

use crate::Machine;

impl dyn Machine + '_ {
    /// The inspector needs one round trip. Without it, each file needs several.
    pub async fn inventory(&self, scope: &Scope) -> io::Result<Inventory> {
        if !self.is_local()
            && let Ok(Some(inventory)) = self
                .ask(TakeInventory {
                    scope: scope.clone(),
                })
                .await
        {
            return Ok(inventory);
        }
        let inventory = Inventory::take(&self, scope).await;
        self.check_connection()?;
        Ok(inventory)
    }
}

impl Disk for &(dyn Machine + '_) {
    async fn names(&self, directory: &str) -> io::Result<Vec<String>> {
        self.list(directory).await
    }

    async fn stat(&self, path: &str) -> io::Result<Stat> {
        let found = self.metadata(path).await?;
        Ok(if found.is_file() {
            Stat::File {
                bytes: found.size_bytes,
                modified: found.modified().try_into().map_err(io::Error::other)?,
            }
        } else if found.is_directory() {
            Stat::Directory
        } else {
            Stat::Special
        })
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        crate::NodeFiles::real_path(*self, path).await
    }

    async fn read(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        self.read_range(path, offset, limit).await
    }
}
