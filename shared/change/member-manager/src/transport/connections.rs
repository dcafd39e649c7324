// SPDX-License-Identifier: Apache-2.0

//! A pool of idle connections to node helpers, so that consecutive requests can share one.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use machine::Machine;

/// A connection that was idle for longer is not used again. A firewall may have dropped it, and the
/// helper would not see a file system that was mounted in the meantime.
const MAX_IDLE: Duration = Duration::from_secs(60);

/// Idle connections to helpers, each with a description `H` of its helper.
///
/// A caller takes a connection out and puts it back only after a complete response. A request that
/// fails or is cancelled therefore closes its connection.
pub struct Connections<H>(RefCell<Vec<Idle<H>>>);

struct Idle<H> {
    helper: H,
    machine: Arc<dyn Machine>,
    since: Instant,
}

impl<H> Connections<H> {
    pub fn new() -> Self {
        Self(RefCell::default())
    }

    /// Closes the connections that are stale or lost, and takes out a suitable one.
    pub fn take(&self, is_suitable: impl Fn(&H) -> bool) -> Option<(H, Arc<dyn Machine>)> {
        let mut all = self.0.borrow_mut();
        all.retain(|idle| {
            idle.since.elapsed() < MAX_IDLE && idle.machine.check_connection().is_ok()
        });
        let index = all.iter().position(|idle| is_suitable(&idle.helper))?;
        let idle = all.swap_remove(index);
        Some((idle.helper, idle.machine))
    }

    pub fn put(&self, helper: H, machine: Arc<dyn Machine>) {
        let since = Instant::now();
        self.0.borrow_mut().push(Idle {
            helper,
            machine,
            since,
        });
    }

    pub fn close_all(&self) {
        self.0.borrow_mut().clear();
    }
}

#[cfg(test)]
mod tests {
    use node_helper::frames::GREETING;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn stale_and_lost_connections_are_not_reused() {
        let (connections, mut agents) = (Connections::new(), Vec::new());
        for name in ["stale", "fresh", "lost"] {
            let (stream, mut agent) = tokio::io::duplex(64);
            agent.write_all(GREETING.as_bytes()).await.unwrap();
            let (stdout, stdin) = tokio::io::split(stream);
            let machine = machine::connect_to_agent(name.to_owned(), stdout, stdin);
            connections.put(name, machine.await.unwrap());
            agents.push(agent);
        }
        connections.0.borrow_mut()[0].since -= MAX_IDLE;
        let lost = Arc::clone(&connections.0.borrow()[2].machine);
        agents.pop();
        assert!(lost.metadata("/").await.is_err());
        assert!(connections.take(|name| *name != "fresh").is_none());
        assert_eq!(connections.take(|_| true).unwrap().0, "fresh");
        assert!(connections.take(|_| true).is_none());
    }
}
