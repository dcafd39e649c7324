// SPDX-License-Identifier: Apache-2.0
//! Lets a signal handler cancel the re-creation of a container.

use tokio::sync::watch;

/// A cancellation signal. It is checked between steps, because the engine completes a call even if
/// the client disconnects.
#[derive(Debug, Clone)]
pub struct Cancellation(watch::Receiver<bool>);

impl Cancellation {
    /// Returns a sender and the signal. Sending `true` cancels.
    pub fn new() -> (watch::Sender<bool>, Self) {
        let (sender, receiver) = watch::channel(false);
        (sender, Self(receiver))
    }

    pub fn is_cancelled(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits for cancellation, which may never happen.
    pub async fn cancelled(&self) {
        let mut receiver = self.0.clone();
        if receiver.wait_for(|is_set| *is_set).await.is_err() {
            // The sender was dropped without cancelling.
            std::future::pending::<()>().await;
        }
    }
}
