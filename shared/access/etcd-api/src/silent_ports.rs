// SPDX-License-Identifier: Apache-2.0

//! Keeps dialling the ports that drop packets, so that a repair waits for each of them only once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::AbortHandle;

use crate::Endpoint;

/// The dials must not go on for as long as a prompt is unanswered.
const MAX_DIALS: usize = 12;

/// The ports at which one dial after another has timed out, and a further one is still waiting. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct SilentPorts(Arc<Mutex<BTreeMap<String, Watch>>>);

#[derive(Debug)]
struct Watch {
    /// The configured timeout. A dial with another one may get an answer.
    timeout: Duration,
    dials: AbortHandle,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.dials.abort();
    }
}

impl SilentPorts {
    /// Forgets all ports, because there is a new route to them.
    pub fn clear(&self) {
        self.watches().clear();
    }

    pub(crate) fn forget(&self, endpoint: &Endpoint) {
        self.watches().remove(&endpoint.authority());
    }

    pub(crate) fn has(&self, endpoint: &Endpoint, timeout: Duration) -> bool {
        self.watches()
            .get(&endpoint.authority())
            .is_some_and(|watch| watch.timeout == timeout && !watch.dials.is_finished())
    }

    /// Repeats a dial in the background for as long as it `times_out`.
    pub(crate) fn watch<F>(
        &self,
        endpoint: &Endpoint,
        timeout: Duration,
        times_out: impl Fn() -> F + Send + 'static,
    ) where
        F: Future<Output = bool> + Send,
    {
        if self.has(endpoint, timeout) {
            return;
        }
        let dials = tokio::spawn(async move {
            for _ in 0..MAX_DIALS {
                if !times_out().await {
                    break;
                }
            }
        })
        .abort_handle();
        self.watches()
            .insert(endpoint.authority(), Watch { timeout, dials });
    }

    fn watches(&self) -> MutexGuard<'_, BTreeMap<String, Watch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::{Dialer, EtcdError, Stream, StreamFactory};

    const TIMEOUT: Duration = Duration::from_secs(2);
    const NEVER: Duration = Duration::from_secs(3600);

    /// A stand-in for a port that accepts connections after a delay. The tests run on a simulated clock.
    struct Port(Mutex<Duration>);

    #[async_trait::async_trait]
    impl StreamFactory for Port {
        async fn open(&self, _: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
            let delay = *self.0.lock().unwrap();
            sleep(delay).await;
            Ok(Box::new(tokio::io::empty()))
        }
    }

    /// Returns a dial of a port that has just timed out. It takes the port's new delay and its own timeout.
    async fn after_timeout() -> impl AsyncFn(Duration, Duration) -> Result<(), Duration> {
        let material = net::TlsMaterial {
            insecure: true,
            ..Default::default()
        };
        let tls = Arc::new(net::client_config(&material).unwrap());
        let (port, ports) = (Arc::new(Port(NEVER.into())), SilentPorts::default());
        let dial = async move |delay, timeout| {
            *port.0.lock().unwrap() = delay;
            let dialer = Dialer::new(tls.clone(), timeout)
                .with_tunnel(port.clone())
                .with_silent_ports(Some(ports.clone()));
            let (endpoint, began) = (
                Endpoint::parse("http://member:2379", false).unwrap(),
                Instant::now(),
            );
            dialer
                .open_stream(&endpoint, false)
                .await
                .map(drop)
                .map_err(|_| began.elapsed())
        };
        assert_eq!(dial(NEVER, TIMEOUT).await, Err(TIMEOUT));
        tokio::task::yield_now().await;
        dial
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_is_short_only_while_the_port_is_being_dialled() {
        let dial = after_timeout().await;
        assert!(dial(NEVER, TIMEOUT).await.unwrap_err() < TIMEOUT);
        sleep(TIMEOUT * MAX_DIALS as u32).await;
        assert_eq!(dial(NEVER, TIMEOUT).await, Err(TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_port_that_returns_is_reached_at_once_and_gets_its_full_timeout_again() {
        let dial = after_timeout().await;
        assert_eq!(dial(Duration::ZERO, TIMEOUT).await, Ok(()));
        assert_eq!(dial(TIMEOUT / 2, TIMEOUT).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_port_is_found_by_the_next_dial_in_the_background() {
        let dial = after_timeout().await;
        assert!(dial(TIMEOUT / 2, TIMEOUT).await.is_err());
        sleep(TIMEOUT * 2).await;
        assert_eq!(dial(TIMEOUT / 2, TIMEOUT).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_longer_timeout_is_used_in_full() {
        assert_eq!(
            after_timeout().await(TIMEOUT * 2, TIMEOUT * 5).await,
            Ok(())
        );
    }
}
