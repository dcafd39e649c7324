// SPDX-License-Identifier: Apache-2.0

//! A stand-in for a VPN: relays on loopback that delay, limit and count the traffic to the nodes.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use crate::Node;

/// The delay of a link, and the rate of each connection in each direction.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkSpeed {
    round_trip: Duration,
    megabits_per_second: Option<f64>,
}

impl LinkSpeed {
    /// 100 ms and 20 Mbit/s.
    pub const VPN: Self = Self {
        round_trip: Duration::from_millis(100),
        megabits_per_second: Some(20.0),
    };
    /// 300 ms and 5 Mbit/s.
    pub const POOR: Self = Self {
        round_trip: Duration::from_millis(300),
        megabits_per_second: Some(5.0),
    };
}

/// What has crossed a link.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    /// The bytes from the nodes.
    pub downloaded_bytes: usize,
    /// The bytes to the nodes.
    pub uploaded_bytes: usize,
    /// The longest chain of requests in which each was sent after the response to the one before.
    pub round_trips: usize,
}

#[derive(Default)]
struct State {
    speed: LinkSpeed,
    stalled_until: Option<Instant>,
    traffic: Traffic,
}

/// It has no delay at first. Its relays run until the process ends.
#[derive(Clone, Default)]
pub struct SlowLink(Arc<Mutex<State>>);

#[derive(Clone, Copy)]
enum Direction {
    Up,
    Down,
}

#[expect(clippy::missing_errors_doc, reason = "only a port or a file can fail")]
impl SlowLink {
    /// Leads the lab's `ssh` through a new link.
    pub fn for_ssh(nodes: &[Node]) -> io::Result<Self> {
        let link = Self::default();
        for Node {
            name, address, lab, ..
        } in nodes
        {
            let (port, path) = (link.relay((*address, 22).into())?, lab.join("ssh_config"));
            let rest = std::fs::read_to_string(&path)?;
            std::fs::write(
                path,
                format!(
                    "Host {name} {address}\nHostName 127.0.0.1\nPort {port}\nHostKeyAlias {name}\n{rest}"
                ),
            )?;
        }
        Ok(link)
    }

    /// Returns a port of 127.0.0.1 that leads to `target`.
    pub fn relay(&self, target: SocketAddr) -> io::Result<u16> {
        let (listener, link) = (TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, self.clone());
        let port = listener.local_addr()?.port();
        spawn(move || {
            for client in listener.incoming().flatten() {
                let link = link.clone();
                spawn(move || link.connect(client, target));
            }
        });
        Ok(port)
    }

    /// Changes the speed of every connection.
    pub fn set_speed(&self, speed: LinkSpeed) {
        self.state().speed = speed;
    }

    /// Holds back all data for this long.
    pub fn stall(&self, time: Duration) {
        self.state().stalled_until = Some(Instant::now() + time);
    }

    /// Returns the traffic since the last call.
    pub fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut self.state().traffic)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn connect(self, client: TcpStream, target: SocketAddr) -> io::Result<()> {
        let handshake = self.state().speed.round_trip;
        sleep(handshake);
        let (server, depth) = (TcpStream::connect(target)?, Arc::new(Mutex::new(0)));
        let (link, from, to, shared) = (
            self.clone(),
            server.try_clone()?,
            client.try_clone()?,
            Arc::clone(&depth),
        );
        spawn(move || link.carry(from, to, Direction::Down, &shared));
        self.carry(client, server, Direction::Up, &depth)
    }

    /// `server_depth` is the position in its chain of the last request that the server has received.
    fn carry(
        &self,
        mut from: TcpStream,
        mut to: TcpStream,
        direction: Direction,
        server_depth: &Mutex<usize>,
    ) -> io::Result<()> {
        to.set_nodelay(true)?;
        let server_depth = || server_depth.lock().unwrap_or_else(PoisonError::into_inner);
        let (sender, packets) = mpsc::channel::<(Instant, usize, Vec<u8>)>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let (mut buffer, mut free_at) = (vec![0; 16 << 10], Instant::now());
                while let Ok(length @ 1..) = from.read(&mut buffer) {
                    let State { speed, traffic, .. } = *self.state();
                    let depth = match direction {
                        Direction::Up => traffic.round_trips + 1,
                        Direction::Down => *server_depth(),
                    };
                    let seconds = speed
                        .megabits_per_second
                        .map_or(0.0, |rate| length as f64 / (rate * 125_000.0));
                    free_at = free_at.max(Instant::now()) + Duration::from_secs_f64(seconds);
                    if sender
                        .send((
                            free_at + speed.round_trip / 2,
                            depth,
                            buffer[..length].to_vec(),
                        ))
                        .is_err()
                    {
                        break;
                    }
                }
            });
            for (due, depth, bytes) in packets {
                let due = due.max(self.state().stalled_until.unwrap_or(due));
                sleep(due.saturating_duration_since(Instant::now()));
                match (direction, &mut self.state().traffic) {
                    (Direction::Up, traffic) => {
                        traffic.uploaded_bytes += bytes.len();
                        *server_depth() = depth;
                    }
                    (Direction::Down, traffic) => {
                        traffic.downloaded_bytes += bytes.len();
                        // A late response can belong to the traffic that was already taken.
                        traffic.round_trips += usize::from(depth == traffic.round_trips + 1);
                    }
                }
                if to.write_all(&bytes).is_err() {
                    break;
                }
            }
            to.shutdown(Shutdown::Both)
        })
    }
}
