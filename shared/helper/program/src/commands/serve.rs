// SPDX-License-Identifier: Apache-2.0

use core::ffi::{CStr, c_char};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::{Errno, Result};
use rustix::process::WaitOptions;

use crate::arguments::Arguments;
use crate::line::Line;

/// `run NNNNNNNN\n`: what a request begins with; the digits say how long its words are.
const HEAD: usize = 13;
/// Bytes of words that a request may have, and how many words.
const ROOM: usize = 65536;
const WORDS: usize = 256;
/// Whoever has asked nothing for an hour is gone, and only the connection does not know it.
const PATIENCE: Timespec = Timespec {
    tv_sec: 3600,
    tv_nsec: 0,
};

/// `serve`: does what stdin asks for until it ends. A request is its head and its words, a NUL behind
/// each; they are done exactly as if the program had been started with them, in a process of their
/// own, which may read more of stdin (`receive`). After its lines comes `{"did":"end","code":N}`.
pub fn run() -> i32 {
    let mut room = [0_u8; ROOM];
    loop {
        let answered = match next(&mut room) {
            Ok(Some(words)) => answer(words),
            Ok(None) => return crate::DONE,
            Err(error) => Err(error),
        };
        match answered {
            Ok(code) => Line::new("end").number("code", code).print(),
            Err(error) => {
                Line::new("serve").failure("request", error).print();
                return crate::FAILED;
            }
        }
    }
}

/// The words of the next request; none where nobody asks any more.
fn next(room: &mut [u8]) -> Result<Option<&[u8]>> {
    // SAFETY: descriptor 0 is never closed by this program.
    let stdin = unsafe { rustix::stdio::stdin() };
    let mut watched = [PollFd::new(&stdin, PollFlags::IN)];
    if rustix::io::retry_on_intr(|| rustix::event::poll(&mut watched, Some(&PATIENCE)))? == 0 {
        return Ok(None);
    }
    let mut head = [0_u8; HEAD];
    if !fill(&mut head)? {
        return Ok(None);
    }
    let length = head
        .strip_prefix(b"run ")
        .and_then(|rest| rest.strip_suffix(b"\n"))
        .and_then(|digits| core::str::from_utf8(digits).ok()?.parse::<usize>().ok())
        .ok_or(Errno::INVAL)?;
    let words = room.get_mut(..length).ok_or(Errno::TOOBIG)?;
    if !fill(words)? {
        return Err(Errno::IO);
    }
    Ok(Some(words))
}

/// Reads as much as `bytes` holds and not one byte more; false where stdin has ended before.
pub fn fill(mut bytes: &mut [u8]) -> Result<bool> {
    // SAFETY: descriptor 0 is never closed by this program.
    let stdin = unsafe { rustix::stdio::stdin() };
    while !bytes.is_empty() {
        let read = rustix::io::retry_on_intr(|| rustix::io::read(stdin, &mut *bytes))?;
        if read == 0 {
            return Ok(false);
        }
        bytes = bytes.get_mut(read..).unwrap_or_default();
    }
    Ok(true)
}

/// Runs the commands in `rest`, where each argument is followed by a NUL, and ends this process.
pub fn run_and_exit(mut rest: &[u8]) -> ! {
    // One more than there are words: NULL has to follow the last.
    let mut words = [core::ptr::null::<c_char>(); WORDS + 1];
    let mut count = 0;
    while let Ok(word) = CStr::from_bytes_until_nul(rest) {
        if count == WORDS {
            crate::system::exit(crate::USAGE);
        }
        if let Some(slot) = words.get_mut(count) {
            *slot = word.as_ptr();
        }
        count += 1;
        rest = rest.get(word.count_bytes() + 1..).unwrap_or_default();
    }
    let words = words.get(..count).unwrap_or_default();
    // SAFETY: this process never leaves this function, so all of it stays until it ends.
    let arguments = unsafe { Arguments::from_words(words) };
    crate::system::exit(crate::run(arguments))
}

/// Runs a request in a process of its own and returns its exit code.
fn answer(request: &[u8]) -> Result<u64> {
    let Some(child) = crate::system::split()? else {
        run_and_exit(request)
    };
    let ended =
        rustix::io::retry_on_intr(|| rustix::process::waitpid(Some(child), WaitOptions::empty()))?;
    // One that was killed has no code of its own.
    let code = ended.and_then(|(_, status)| status.exit_status());
    Ok(code.map_or(255, |code| u64::from(code.unsigned_abs())))
}
