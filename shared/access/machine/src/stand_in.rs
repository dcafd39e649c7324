// SPDX-License-Identifier: Apache-2.0
//! The one place at which a simulation replaces the network and the clock. The plugins never install one.

use std::io;
use std::sync::OnceLock;

use async_trait::async_trait;
use tokio::io::DuplexStream;
use tokio::runtime::{Builder, Runtime};

static INSTALLED: OnceLock<&'static dyn StandIn> = OnceLock::new();

#[async_trait]
pub trait StandIn: Sync {
    fn adapt_runtime(&self, builder: &mut Builder);

    /// Takes the place of ssh. Returns the streams of a node helper's agent after its greeting, or ssh's error.
    async fn log_in(&self, host: &str) -> Result<DuplexStream, String>;
}

/// Only the first call has an effect.
pub fn install_stand_in(stand_in: &'static dyn StandIn) {
    let _ = INSTALLED.set(stand_in);
}

pub(crate) fn installed() -> Option<&'static dyn StandIn> {
    INSTALLED.get().copied()
}

/// Creates the runtime on which a command runs.
pub fn runtime() -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    if let Some(stand_in) = installed() {
        stand_in.adapt_runtime(&mut builder);
    }
    builder.enable_all().build()
}
