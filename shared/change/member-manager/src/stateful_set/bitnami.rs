// SPDX-License-Identifier: Apache-2.0

//! Keeps the scripts of Bitnami's charts 6 to 10 from removing a member or erasing its data.
//!
//! Their preStop hook removes the member whose id is in `member_id`, and logs that. With this log, the next start
//! erases the data directory. Without `member_id`, the hook fails and the member still starts.

use jiff::Timestamp;
use kubernetes::model::Launcher;
use node_helper::{Command, Reply as _};

use super::replica::Replica;
use crate::NodeError;
use crate::data::{self, names};
use crate::transport::HelperRunner as _;

impl Replica {
    fn member_id_file(&self) -> String {
        self.paths().etcd_dir() + "/member_id"
    }

    pub(super) async fn disable_stop_hook(&self) -> Result<(), NodeError> {
        let file = self.member_id_file();
        if !self.initial.has_stop_hook || self.runner.is_missing(&file).await? {
            return Ok(());
        }
        let kept = self.paths().etcd_dir() + "/.kubectl-etcd-member_id";
        self.runner
            .execute(Command::release(&kept).then(Command::rename(&file, &kept)))
            .await
    }

    /// Call this only for a voter. With the file, the start script runs `member update`, which can promote a learner.
    pub(super) async fn enable_stop_hook(&self) -> Result<(), NodeError> {
        let file = self.member_id_file();
        if self.initial.has_stop_hook
            && self.runner.is_missing(&file).await?
            && let Some(identity) = data::inspect(&*self.runner, &self.paths())
                .await?
                .view
                .identity
        {
            let kept = self.paths().etcd_dir() + "/.kubectl-etcd-member_id";
            self.runner
                .execute(
                    Command::write(&file, format!("{}\n", identity.member))
                        .then(Command::release(&kept)),
                )
                .await?;
        }
        Ok(())
    }

    pub(super) async fn set_removal_log_aside(&self) -> Result<(), NodeError> {
        if self.initial.etcd.launcher != Launcher::Bitnami {
            return Ok(());
        }
        let log = self.paths().in_data_dir("member_removal.log");
        let lines = self.runner.query(Command::read(&log).if_there()).await?;
        if lines.content(&log).is_none_or(|it| it.is_empty()) {
            return Ok(());
        }
        self.runner
            .execute(Command::rename(
                &log,
                &names::set_aside_path(&log, &base::stamp::stamp(Timestamp::now())),
            ))
            .await
    }
}
