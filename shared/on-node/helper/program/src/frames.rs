// SPDX-License-Identifier: Apache-2.0

//! The frames that the `agent` command exchanges with the workstation. Both sides compile this file.
//!
//! A frame is a type, a channel, a little-endian 32-bit number and, for some types, a payload of
//! that many bytes. Each channel is one process on the node. Neither side sends more than the
//! other has room for, so a channel that nobody reads never blocks the others.

/// The agent prints this line before its first frame. The number is the protocol version.
pub const GREETING: &str = "kubectl-etcd:agent=1\n";
/// The number of processes that can run at once.
pub const CHANNELS: usize = 128;
/// The number of arguments that one process can have.
pub const MAX_ARGUMENTS: usize = 256;
pub const MAX_PAYLOAD: usize = 64 << 10;
/// The unacknowledged input allowed per channel, in bytes.
pub const INPUT_WINDOW: usize = 256 << 10;
/// The unacknowledged output allowed per channel, in bytes.
pub const OUTPUT_WINDOW: usize = 2 << 20;

/// Starts a process. The payload holds helper arguments, each followed by a NUL.
pub const START: u8 = b'S';
/// The payload is standard input or standard output, depending on the direction.
pub const DATA: u8 = b'D';
/// The payload is standard error.
pub const STDERR: u8 = b'E';
/// The receiver has consumed this many bytes.
pub const ACK: u8 = b'A';
/// Kills the process.
pub const KILL: u8 = b'K';
/// The process has ended with this exit code, and its channel is free.
pub const EXIT: u8 = b'X';
/// The exit code of a process that was killed or could not be started.
pub const KILLED: usize = 256;

pub fn header(kind: u8, channel: u8, number: usize) -> [u8; 6] {
    let [a, b, c, d] = (number as u32).to_le_bytes();
    [kind, channel, a, b, c, d]
}

/// Decodes a frame header into its type, channel and number.
pub fn parse([kind, channel, number @ ..]: [u8; 6]) -> (u8, u8, usize) {
    (kind, channel, u32::from_le_bytes(number) as usize)
}
