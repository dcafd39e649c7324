// SPDX-License-Identifier: Apache-2.0

//! Runs the inspector, an embedded program that checks a member's files on its node. It runs from
//! memory and changes nothing.

use base::error::ShownError;
use etcd_files::DatabaseSummary;
use machine::queries::{CheckDatabase, Probe, Query};

use super::workspace::{Workspace, with_io_timeout};

/// The outer error means that the connection is lost. The inner one says why the inspector gave no
/// result, in which case the caller can still copy the files.
pub(crate) type InspectorResult<T> = Result<Result<T, String>, ShownError>;

impl Workspace {
    pub(crate) async fn can_inspect(&self) -> Result<bool, ShownError> {
        Ok(self.ask(Probe {}).await?.is_ok())
    }

    /// Fails unless the database at `path` is sound.
    pub(crate) async fn verify_database(&self, path: &str) -> Result<DatabaseSummary, ShownError> {
        let action = format!("use the database \"{path}\"");
        match self.ask(CheckDatabase { path: path.into() }).await? {
            Ok(summary) if summary.is_sound => Ok(summary),
            Ok(summary) => Err(self.error(
                &action,
                format!("it failed its check ({})", summary.fault_kinds.join(", ")),
            )),
            Err(reason) => Err(self.error(&action, reason)),
        }
    }

    pub(crate) async fn ask<Q: Query>(&self, query: Q) -> InspectorResult<Q::Answer> {
        let result = with_io_timeout(async { Ok(self.machine.ask(query).await) }).await;
        let connection = self.machine.check_connection();
        connection.map_err(|error| self.error("check the files", error))?;
        Ok(result.unwrap_or_else(|error| Err(error.to_string())))
    }
}
