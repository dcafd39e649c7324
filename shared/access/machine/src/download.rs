// SPDX-License-Identifier: Apache-2.0

//! Receives a transfer that the inspector compresses. It keeps little more in flight than the link can carry, so
//! that other requests on the same connection do not wait behind it.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use flate2::write::GzDecoder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::RemoteMachine;
use crate::agent::RemoteProcess;

/// The output that one byte of input allows the inspector to send.
const CREDIT_BYTES: usize = 16 << 10;
const MIN_IN_FLIGHT_BYTES: usize = 128 << 10;

pub struct Download {
    process: RemoteProcess,
    decoder: GzDecoder<Vec<u8>>,
    round_trip: Duration,
    began: Instant,
    received_bytes: usize,
    credits: usize,
}

impl RemoteMachine {
    /// Starts the inspector's `send` or `send-snapshot`.
    pub async fn download(&self, arguments: &[&str]) -> io::Result<Download> {
        let inspector = self.inspector_path().await.map_err(io::Error::other)?;
        Ok(Download {
            process: self
                .start(&[&["exec", inspector], arguments].concat())
                .await?,
            decoder: GzDecoder::new(Vec::new()),
            round_trip: self.round_trip(),
            began: Instant::now(),
            received_bytes: 0,
            credits: 0,
        })
    }
}

impl Download {
    /// Returns `None` only after gzip's checksum has confirmed the end.
    pub async fn next_part(&mut self) -> io::Result<Option<Vec<u8>>> {
        let rate = self.received_bytes as f64 / self.began.elapsed().as_secs_f64().max(0.001);
        let in_flight = MIN_IN_FLIGHT_BYTES + (2.0 * rate * self.round_trip.as_secs_f64()) as usize;
        let due = ((self.received_bytes + in_flight) / CREDIT_BYTES).saturating_sub(self.credits);
        self.credits += due;
        // The inspector may have sent everything, and ended.
        let _ = self.process.stdio.write_all(&vec![0; due]).await;
        let mut compressed = Vec::with_capacity(CREDIT_BYTES);
        self.received_bytes += self.process.stdio.read_buf(&mut compressed).await?;
        if !compressed.is_empty() {
            self.decoder.write_all(&compressed)?;
        } else if self.decoder.try_finish().is_err() {
            let mut stderr = Vec::new();
            while let Some(bytes) = self.process.stderr.recv().await {
                stderr.extend(bytes);
            }
            return Err(io::Error::other(crate::inspect::failure(&stderr)));
        } else if self.decoder.get_ref().is_empty() {
            return Ok(None);
        }
        Ok(Some(std::mem::take(self.decoder.get_mut())))
    }
}
