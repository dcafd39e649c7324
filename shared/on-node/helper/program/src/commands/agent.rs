// SPDX-License-Identifier: Apache-2.0

//! `agent [--requests]`: runs many helper commands at once over one pair of standard streams, so that
//! one ssh session, container or exec is enough for a node. When the input ends, all of them are killed.
//!
//! `--requests` is for short file operations in a container or pod. With it, a started command is never
//! killed, and its output is sent only when it ends. The agent also exits after an hour without a *frame*, a
//! message of the protocol in [`crate::frames`].

use core::ffi::{CStr, c_char};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{MemfdFlags, SeekFrom};
use rustix::io::{Errno, Result, retry_on_intr};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType};
use rustix::process::{Pid, Signal, WaitOptions};

use crate::arguments::{Arguments, Command};
use crate::frames::{self, CHANNELS, INPUT_WINDOW, MAX_ARGUMENTS, MAX_PAYLOAD, OUTPUT_WINDOW};
use crate::{files, system};

/// A process that has closed its output is checked this often. A blocking wait is unsafe, because on a
/// failing disk the process may never exit.
const REAP_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 1_000_000,
};

/// Ends the agent if the workstation (the user's machine) vanished without closing its connection.
const IDLE_LIMIT: Timespec = Timespec {
    tv_sec: 3600,
    tv_nsec: 0,
};

/// Input that the processes have not read yet. Only the pages in use take memory.
static mut INPUT: [[u8; INPUT_WINDOW]; CHANNELS] = [[0; INPUT_WINDOW]; CHANNELS];

/// The index in `Process::sockets` of the socket for standard input and output.
const STDIO: usize = 0;

struct Process {
    pid: Pid,
    /// Its standard input and output (one socket), and its standard error.
    sockets: [Option<OwnedFd>; 2],
    /// The number of bytes that wait at the start of this process's row of `INPUT`.
    pending_input: usize,
    /// The bytes of output that may be sent before the workstation acknowledges more.
    output_window: usize,
}

struct Agent {
    /// Indexed by channel, the number by which frames refer to a process.
    processes: [Option<Process>; CHANNELS],
    input: &'static mut [[u8; INPUT_WINDOW]; CHANNELS],
    buffer: [u8; MAX_PAYLOAD],
    finishes_commands: bool,
}

/// Serves frames until the connection ends or fails, and then kills the remaining processes.
pub fn run(args: Command) -> i32 {
    let input = &raw mut INPUT;
    let mut agent = Agent {
        processes: [const { None }; CHANNELS],
        // SAFETY: the program has one thread, and this is the only reference.
        input: unsafe { &mut *input },
        buffer: [0; MAX_PAYLOAD],
        finishes_commands: args.flag(c"--requests"),
    };
    let mut result = files::print(frames::GREETING.as_bytes());
    while result.is_ok() {
        result = agent.step();
    }
    // With `--requests`, this kills only the waiting parent of each command. See `outlive_connection`.
    for process in agent.processes.iter_mut().filter_map(Option::take) {
        let _ = rustix::process::kill_process(process.pid, Signal::KILL);
    }
    // In a container, the agent is the first process and inherits the commands that are still running. It
    // waits for them, because its exit would end the container.
    while agent.finishes_commands && rustix::process::wait(WaitOptions::empty()).is_ok() {}
    match result {
        // The workstation closed the connection.
        Err(Errno::PIPE) => crate::SUCCESS,
        _ => crate::FAILED,
    }
}

impl Agent {
    /// Waits for I/O, forwards the bytes of every channel, and then handles a frame if one has arrived.
    fn step(&mut self) -> Result<()> {
        // SAFETY: descriptor 0 is never closed by this program.
        let stdin = unsafe { rustix::stdio::stdin() };
        let mut watched: [_; 2 * CHANNELS + 1] =
            core::array::from_fn(|_| PollFd::from_borrowed_fd(stdin, PollFlags::IN));
        // Entry 0 of `watched` is stdin. `owners` has the channel and socket index of each later entry.
        let mut owners = [(0, 0); 2 * CHANNELS + 1];
        let mut count = 1;
        let mut timeout = self.finishes_commands.then_some(&IDLE_LIMIT);
        for (channel, process) in self.processes.iter().enumerate() {
            let Some(process) = process else { continue };
            if matches!(process.sockets, [None, None]) {
                timeout = Some(&REAP_INTERVAL);
            }
            for (index, socket) in process.sockets.iter().enumerate() {
                let Some(socket) = socket else { continue };
                let mut events = PollFlags::empty();
                events.set(PollFlags::IN, process.output_window > 0);
                events.set(PollFlags::OUT, index == STDIO && process.pending_input > 0);
                if !events.is_empty() {
                    watched[count] = PollFd::from_borrowed_fd(socket.as_fd(), events);
                    owners[count] = (channel, index);
                    count += 1;
                }
            }
        }
        let ready = retry_on_intr(|| rustix::event::poll(&mut watched[..count], timeout))?;
        if ready == 0 && timeout == Some(&IDLE_LIMIT) {
            return Err(Errno::TIMEDOUT);
        }

        let has_frame = !watched[0].revents().is_empty();
        let mut readable = [[false; 2]; CHANNELS];
        for (socket, (channel, index)) in watched.iter().zip(owners).take(count).skip(1) {
            // A hang-up or an error counts too, because the read then closes the socket.
            readable[channel][index] = !(socket.revents() - PollFlags::OUT).is_empty();
        }
        for (channel, readable) in (0..).zip(readable) {
            self.forward(channel, readable)?;
        }
        if has_frame { self.receive() } else { Ok(()) }
    }

    /// Moves the bytes of one channel that can be moved without waiting, and reports the process's exit.
    fn forward(&mut self, channel: u8, readable: [bool; 2]) -> Result<()> {
        let slot = &mut self.processes[usize::from(channel)];
        let Some(process) = slot else { return Ok(()) };
        let send_header = |kind, number| files::print(&frames::header(kind, channel, number));
        let input = &mut self.input[usize::from(channel)][..process.pending_input];
        if let Some(socket) = &process.sockets[STDIO]
            && !input.is_empty()
        {
            match rustix::net::send(socket, input, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Err(Errno::AGAIN | Errno::INTR) => {}
                sent => {
                    // Input for a process that no longer reads it is discarded.
                    let sent = sent.unwrap_or(input.len());
                    input.copy_within(sent.., 0);
                    process.pending_input -= sent;
                    send_header(frames::ACK, sent)?;
                }
            }
        }
        for (index, kind) in [frames::DATA, frames::STDERR].into_iter().enumerate() {
            let buffer = &mut self.buffer[..process.output_window.min(MAX_PAYLOAD)];
            if !readable[index] || buffer.is_empty() {
                continue;
            }
            let Some(socket) = &process.sockets[index] else {
                continue;
            };
            match retry_on_intr(|| rustix::io::read(socket, &mut *buffer)) {
                Ok(0) | Err(_) => process.sockets[index] = None,
                Ok(read) => {
                    process.output_window -= read;
                    send_header(kind, read)?;
                    files::print(&buffer[..read])?;
                }
            }
        }
        if matches!(process.sockets, [None, None])
            && let Some((_, status)) =
                rustix::process::waitpid(Some(process.pid), WaitOptions::NOHANG)?
        {
            *slot = None;
            let code = status.exit_status().map(|code| code as usize);
            send_header(frames::EXIT, code.unwrap_or(frames::KILLED))?;
        }
        Ok(())
    }

    /// Handles one frame. A frame that is cut short has no effect.
    fn receive(&mut self) -> Result<()> {
        let read = |bytes: &mut [u8]| read_stdin(bytes)?.then_some(()).ok_or(Errno::PIPE);
        let mut header = [0; 6];
        read(&mut header)?;
        // `number` is the payload's length or, in an ACK, the number of bytes consumed.
        let (kind, channel, number) = frames::parse(header);
        if matches!(kind, frames::START | frames::DATA) {
            read(self.buffer.get_mut(..number).ok_or(Errno::TOOBIG)?)?;
        }
        let index = usize::from(channel);
        match (kind, self.processes.get_mut(index).ok_or(Errno::INVAL)?) {
            (frames::START, None) => match self.start(number) {
                Ok(process) => self.processes[index] = Some(process),
                Err(_) => files::print(&frames::header(frames::EXIT, channel, frames::KILLED))?,
            },
            (frames::DATA, Some(process)) => {
                let free = self.input[index][process.pending_input..].get_mut(..number);
                free.ok_or(Errno::TOOBIG)?
                    .copy_from_slice(&self.buffer[..number]);
                process.pending_input += number;
            }
            (frames::ACK, Some(process)) => process.output_window += number,
            (frames::KILL, Some(process)) => {
                let _ = rustix::process::kill_process(process.pid, Signal::KILL);
                process.sockets = [None, None];
            }
            // The frame was sent before the workstation saw the process exit.
            (frames::DATA | frames::ACK | frames::KILL, None) => {}
            _ => return Err(Errno::INVAL),
        }
        Ok(())
    }

    /// Forks a process for the commands in the first `length` bytes of the buffer.
    fn start(&mut self, length: usize) -> Result<Process> {
        let (family, flags) = (AddressFamily::UNIX, SocketFlags::CLOEXEC);
        let pair = || rustix::net::socketpair(family, SocketType::STREAM, flags, None);
        let ((stdio, child_stdio), (stderr, child_stderr)) = (pair()?, pair()?);
        let Some(pid) = system::fork()? else {
            // Close the child's copies of the other channels' sockets.
            self.processes = [const { None }; CHANNELS];
            // The child must end with the agent, which SIGPIPE kills if the connection drops.
            let ready = rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
                .and_then(|()| rustix::stdio::dup2_stdin(&child_stdio))
                .and_then(|()| rustix::stdio::dup2_stdout(&child_stdio))
                .and_then(|()| rustix::stdio::dup2_stderr(&child_stderr));
            drop((stdio, child_stdio, stderr, child_stderr));
            if ready.is_err() || (self.finishes_commands && outlive_connection().is_err()) {
                system::exit(crate::FAILED);
            }
            run_and_exit(&self.buffer[..length])
        };
        Ok(Process {
            pid,
            sockets: [Some(stdio), Some(stderr)],
            pending_input: 0,
            output_window: OUTPUT_WINDOW,
        })
    }
}

/// Lets a command finish even if the connection is lost. Forks, and returns in the child, which the agent
/// does not kill. The child's stdout is a file in memory, so a closed socket cannot end it either. The parent
/// waits for the child and passes on its output and exit code.
fn outlive_connection() -> Result<()> {
    let output = rustix::fs::memfd_create(c"output", MemfdFlags::CLOEXEC)?;
    let Some(child) = system::fork()? else {
        return rustix::stdio::dup2_stdout(&output);
    };
    let ended = retry_on_intr(|| rustix::process::waitpid(Some(child), WaitOptions::empty()))?;
    let Some(code) = ended.and_then(|(_, status)| status.exit_status()) else {
        // The output is incomplete, so the workstation must see that the command was killed.
        rustix::process::kill_process(rustix::process::getpid(), Signal::KILL)?;
        return Err(Errno::INTR);
    };
    rustix::fs::seek(&output, SeekFrom::Start(0))?;
    // SAFETY: descriptor 1 is never closed by this program.
    files::copy_bytes(&output, unsafe { rustix::stdio::stdout() })?;
    system::exit(code)
}

/// Fills `bytes` from stdin and reads no further. Returns false if stdin ends first.
pub fn read_stdin(mut bytes: &mut [u8]) -> Result<bool> {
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
fn run_and_exit(mut rest: &[u8]) -> ! {
    // NULL must follow the last argument.
    let mut args = [core::ptr::null::<c_char>(); MAX_ARGUMENTS + 1];
    let mut count = 0;
    while let Ok(word) = CStr::from_bytes_until_nul(rest) {
        if count == MAX_ARGUMENTS {
            system::exit(crate::USAGE);
        }
        args[count] = word.as_ptr();
        count += 1;
        rest = rest.get(word.count_bytes() + 1..).unwrap_or_default();
    }
    // SAFETY: this process never leaves this function, so the arguments stay valid.
    let arguments = unsafe { Arguments::from_words(&args[..count]) };
    system::exit(crate::run(arguments))
}
