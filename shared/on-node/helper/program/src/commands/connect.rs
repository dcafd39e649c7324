// SPDX-License-Identifier: Apache-2.0

//! `connect ADDRESS PORT` or `connect PATH`: joins stdin and stdout to a TCP or Unix connection until
//! either side closes. Success or failure is reported on stderr.

use core::ffi::CStr;
use core::net::{IpAddr, SocketAddr};

use rustix::event::{PollFd, PollFlags};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let address = args
        .get(1)
        .and_then(|text| core::str::from_utf8(text.to_bytes()).ok())
        .and_then(|text| text.parse::<IpAddr>().ok());
    let port = args.number(2).and_then(|port| u16::try_from(port).ok());
    let socket = match (address, port, args.get(1)) {
        (Some(address), Some(port), _) => open_tcp(SocketAddr::new(address, port)),
        (_, _, Some(path)) if path.to_bytes().starts_with(b"/") => open_unix(path),
        _ => return super::usage(b"connect"),
    };
    let line = Line::new("connect").text("path", args.get(1).unwrap_or(c"").to_bytes());
    let socket = match socket {
        Ok(socket) => socket,
        Err(error) => {
            line.failure("connect", error).print_to_stderr();
            return crate::FAILED;
        }
    };
    line.flag("ok", true).print_to_stderr();
    // An error only means that one side closed the connection.
    let _ = bridge(&socket);
    crate::SUCCESS
}

fn open_tcp(to: SocketAddr) -> Result<OwnedFd, Errno> {
    let family = match to {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    let socket = rustix::net::socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    rustix::io::retry_on_intr(|| rustix::net::connect(&socket, &to))?;
    rustix::net::sockopt::set_tcp_nodelay(&socket, true)?;
    Ok(socket)
}

fn open_unix(path: &CStr) -> Result<OwnedFd, Errno> {
    let socket = rustix::net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?;
    rustix::net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(socket)
}

/// Copies stdin to the socket and the socket to stdout, until either input ends.
fn bridge(socket: &OwnedFd) -> Result<(), Errno> {
    // SAFETY: descriptors 0 and 1 are never closed by this program.
    let (stdin, stdout) = unsafe { (rustix::stdio::stdin(), rustix::stdio::stdout()) };
    let mut buffer = [0_u8; 65536];
    loop {
        let mut watched = [
            PollFd::new(&stdin, PollFlags::IN),
            PollFd::new(socket, PollFlags::IN),
        ];
        rustix::io::retry_on_intr(|| rustix::event::poll(&mut watched, None))?;
        let [from_stdin, from_socket] = &watched;
        for (from, to) in [(from_stdin, socket.as_fd()), (from_socket, stdout)] {
            if from.revents().is_empty() {
                continue;
            }
            match rustix::io::retry_on_intr(|| rustix::io::read(from, &mut buffer))? {
                0 => return Ok(()),
                read => files::write_all(to, &buffer[..read])?,
            }
        }
    }
}
