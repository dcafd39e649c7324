// SPDX-License-Identifier: Apache-2.0

//! Receives a transfer that the inspector compresses. It keeps little more in flight than the link can carry, so
//! that other requests on the same connection do not wait behind it.

use etcd_inspector::transfer::CREDIT_BYTES;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use flate2::write::GzDecoder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::agent::RemoteProcess;

const MIN_IN_FLIGHT_BYTES: usize = 128 << 10;

pub struct Download {
    process: RemoteProcess,
    decoder: GzDecoder<Vec<u8>>,
    round_trip: Duration,
    began: Instant,
    received_bytes: usize,
    credits: usize,
}

impl Download {
    pub(crate) fn new(process: RemoteProcess, round_trip: Duration) -> Self {
        Self {
            process,
            decoder: GzDecoder::new(Vec::new()),
            round_trip,
            began: Instant::now(),
            received_bytes: 0,
            credits: 0,
        }
    }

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
