// SPDX-License-Identifier: Apache-2.0

//! Hedges a read: sends it again while earlier attempts are pending, and takes the first response.

use std::time::Duration;

use etcd_api::EtcdError;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use model::ProbeErrorKind;
use tokio::time::{Instant, sleep, sleep_until};

/// When to send another read in parallel. A healthy linearizable read takes milliseconds.
pub const HEDGE_DELAY: Duration = Duration::from_millis(1500);

/// The delay before retrying a read that failed for lack of a leader.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Repeats a read for up to `total`, and returns the first response with its latency. `read` is given
/// the time that remains.
///
/// A read that was sent to a failed leader is lost, so another is sent after `hedge_delay` to find the
/// new one. Earlier reads are not cancelled, because a slow cluster may still answer them.
pub(crate) async fn first_answer<T, F>(
    total: Duration,
    hedge_delay: Duration,
    read: impl Fn(Duration) -> F,
) -> Result<(T, Duration), EtcdError>
where
    F: Future<Output = Result<T, EtcdError>>,
{
    let deadline = Instant::now() + total;
    let send = || {
        let began = Instant::now();
        let answer = read(deadline.saturating_duration_since(began));
        async move { (answer.await, began.elapsed()) }
    };
    let mut in_flight = FuturesUnordered::new();
    in_flight.push(send());
    let mut next_attempt_at = Instant::now() + hedge_delay;
    loop {
        let error = tokio::select! {
            Some((answer, took)) = in_flight.next() => match answer {
                Ok(answer) => return Ok((answer, took)),
                Err(error) => error,
            },
            () = sleep_until(next_attempt_at), if next_attempt_at < deadline => {
                in_flight.push(send());
                next_attempt_at = Instant::now() + hedge_delay;
                continue;
            }
        };
        let is_transient = matches!(
            error.probe_error_kind(),
            ProbeErrorKind::NoAnswer | ProbeErrorKind::NoLeader
        );
        if !is_transient || Instant::now() + RETRY_DELAY >= deadline {
            // Report the total timeout instead of the shorter one of the last read.
            return Err(match error {
                EtcdError::NoAnswer { endpoint, call, .. } => EtcdError::NoAnswer {
                    endpoint,
                    call,
                    timeout: total,
                },
                other => other,
            });
        }
        if in_flight.is_empty() {
            sleep(RETRY_DELAY).await;
            in_flight.push(send());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn no_answer_error(timeout: Duration) -> EtcdError {
        EtcdError::NoAnswer {
            endpoint: "e".to_owned(),
            call: "a linearizable read".to_owned(),
            timeout,
        }
    }

    #[tokio::test]
    async fn a_late_answer_counts() {
        let slow = |remaining| async move {
            tokio::time::timeout(remaining, sleep(MS * 120))
                .await
                .map_err(|_| no_answer_error(remaining))
        };
        assert!(first_answer(MS * 2000, MS * 20, slow).await.is_ok());
        let error = first_answer(MS * 60, MS * 20, slow).await.unwrap_err();
        assert!(error.to_string().contains("0.1 s"), "{error}");
    }

    #[tokio::test]
    async fn a_lost_read_does_not_hold_up_the_next() {
        let sent = Cell::new(0);
        let answer = first_answer(MS * 5000, MS * 20, |_| {
            sent.set(sent.get() + 1);
            let is_lost = sent.get() == 1;
            async move {
                if is_lost {
                    std::future::pending::<()>().await;
                }
                Ok(())
            }
        });
        let (_, took) = answer.await.unwrap();
        assert!(took < MS * 1000, "{took:?}");
        assert_eq!(sent.get(), 2);
    }
}
