// SPDX-License-Identifier: Apache-2.0

//! Measures the round trip, packet loss and MTU on the way to another member's peer port. It only counts what
//! the other kernel acknowledges, so the result depends neither on a certificate nor on etcd's speed.

use core::ffi::CStr;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use rustix::event::Timespec;
use rustix::fd::OwnedFd;
use rustix::io::{Errno, Result};
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{AddressFamily, SendFlags, SocketType};

use crate::arguments::Command;
use crate::line::Line;
use crate::system::tcp_info;

/// The kernel repeats a lost SYN only after a second. Many short attempts distinguish packet loss from a
/// firewall that drops everything. The last attempt allows for a long round trip.
const CONNECT_MILLISECONDS: [u64; 9] = [150, 150, 150, 150, 150, 150, 150, 150, 1000];
/// Announces a TLS record of 16 KiB, which is never completed. A TLS server waits for the rest, and
/// a plain HTTP server waits for the end of the line.
const RECORD_HEADER: [u8; 5] = [0x16, 3, 1, 0x40, 0];
const SMALL_PACKETS: usize = 150;
// How long to wait for the acknowledgement of the small packets, and of the large one.
const SMALL_ACK_TICKS: usize = 50;
const LARGE_ACK_TICKS: usize = 120;
const TICK: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 10_000_000,
};

// Positions of 32-bit words in `struct tcp_info` (include/uapi/linux/tcp.h).
const SND_MSS: usize = 4;
const UNACKED: usize = 6;
const PMTU: usize = 15;
const RTT: usize = 17;
const TOTAL_RETRANS: usize = 25;
const NOTSENT_BYTES: usize = 36;
const MIN_RTT: usize = 37;
const DATA_SEGS_OUT: usize = 39;
const DSACK_DUPS: usize = 54;

/// `link ADDRESS PORT`: connects, sends small packets and then one of full size, and prints the result.
pub fn run(address: &CStr, args: Command) -> Result<()> {
    let address = address
        .to_str()
        .ok()
        .and_then(|text| text.parse::<IpAddr>().ok());
    let port = args.number(2).and_then(|port| u16::try_from(port).ok());
    let outcome: &[u8] = match connect(address.zip(port).ok_or(Errno::INVAL)?.into()) {
        Ok(socket) => return measure(&socket),
        Err(Errno::CONNREFUSED) => b"refused",
        Err(Errno::TIMEDOUT) => b"silent",
        Err(Errno::HOSTUNREACH | Errno::NETUNREACH) => b"no-route",
        Err(error) => return Err(error),
    };
    Line::new("link").text("outcome", outcome).print();
    Ok(())
}

fn connect(to: SocketAddr) -> Result<OwnedFd> {
    let family = if to.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    for limit in CONNECT_MILLISECONDS {
        let socket = rustix::net::socket(family, SocketType::STREAM, None)?;
        sockopt::set_tcp_nodelay(&socket, true)?;
        sockopt::set_socket_timeout(&socket, Timeout::Send, Some(Duration::from_millis(limit)))?;
        match rustix::net::connect(&socket, &to) {
            // The send timeout has expired, so try again.
            Err(Errno::INPROGRESS) => {}
            result => return result.map(|()| socket),
        }
    }
    Err(Errno::TIMEDOUT)
}

/// Prints the round trip and loss of small packets. If they arrive, also tries a full-size packet,
/// whose loss then points to an MTU problem.
fn measure(socket: &OwnedFd) -> Result<()> {
    // EOR keeps the kernel from merging queued messages into one packet.
    let send = |bytes: &[u8]| {
        let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT | SendFlags::EOR;
        match rustix::net::send(socket, bytes, flags) {
            Err(Errno::AGAIN) => Ok(0),
            result => result,
        }
    };
    send(&RECORD_HEADER)?;
    for _ in 0..SMALL_PACKETS {
        send(b"x")?;
        pause();
    }
    let has_small_arrived = wait_for_ack(socket, SMALL_ACK_TICKS)?;
    let (info, info_words) = tcp_info(socket)?;
    let filler = [b'x'; 12_000];
    let mut has_large_arrived = None;
    if has_small_arrived {
        send(&filler[..filler.len().min(info[SND_MSS] as usize)])?;
        has_large_arrived = Some(wait_for_ack(socket, LARGE_ACK_TICKS)?);
    }
    // Older kernels provide fewer words, and lack the minimum round trip.
    let round_trip = info[if info_words > MIN_RTT { MIN_RTT } else { RTT }];
    let mut line = Line::new("link")
        .text("outcome", b"connected")
        .number("round_trip_microseconds", round_trip.into())
        .number("mtu_bytes", info[PMTU].into());
    // Before Linux 4.19, a needless retransmission cannot be told from a loss.
    if info_words > DSACK_DUPS {
        let lost = info[TOTAL_RETRANS].saturating_sub(info[DSACK_DUPS]);
        line = line
            .number("sent_packets", info[DATA_SEGS_OUT].into())
            .number("lost_packets", lost.into());
    }
    if let Some(has_arrived) = has_large_arrived {
        line = line.flag("carries_large_packets", has_arrived);
    }
    line.print();
    Ok(())
}

/// Waits up to `ticks` times [`TICK`] for the peer to acknowledge everything that was sent.
fn wait_for_ack(socket: &OwnedFd, ticks: usize) -> Result<bool> {
    for _ in 0..ticks {
        pause();
        sockopt::socket_error(socket)??;
        let (info, _) = tcp_info(socket)?;
        if info[UNACKED] == 0 && info[NOTSENT_BYTES] == 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

fn pause() {
    let _ = rustix::event::poll(&mut [], Some(&TICK));
}
