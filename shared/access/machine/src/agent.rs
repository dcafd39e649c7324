// SPDX-License-Identifier: Apache-2.0

//! The workstation's side of the node helper's `agent` command: many processes over one stream.
//!
//! Each process has a numbered *channel*. A *window* limits the bytes that are sent but not acknowledged.
//! The `number` of a frame is its payload length, the bytes acknowledged, or an exit code.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base::log::Timer;
use node_helper::frames::{self, CHANNELS, INPUT_WINDOW, MAX_PAYLOAD};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{AcquireError, Semaphore, mpsc};
use tokio::task::JoinHandle;

const MAX_FRAMES_PER_WRITE: usize = 32;
/// Output is acknowledged in batches of this size, which saves a packet for every small answer.
const ACK_BATCH_BYTES: usize = frames::OUTPUT_WINDOW / 8;

/// A connection to an agent. It is never reopened, so a caller cannot miss that it was lost.
pub(super) struct Agent {
    outgoing: mpsc::UnboundedSender<Vec<u8>>,
    channels: Arc<Channels>,
}

/// A process on the node. Closing or dropping `stdio` kills it.
pub(super) struct RemoteProcess {
    pub stdio: DuplexStream,
    pub stderr: mpsc::UnboundedReceiver<Vec<u8>>,
    /// The exit code or `frames::KILLED`, or `None` if the connection was lost first.
    pub exit: JoinHandle<Option<usize>>,
}

struct Channels {
    /// One permit for each unused channel. Closed when the connection is lost.
    free_slots: Semaphore,
    open: Mutex<BTreeMap<u8, Channel>>,
}

struct Channel {
    /// The queue needs no limit, because the agent sends no more than its output window.
    frame_sender: mpsc::UnboundedSender<Frame>,
    input_window: Arc<Semaphore>,
}

enum Frame {
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
    Exit(usize),
}

impl Agent {
    /// Takes over the streams of an agent whose greeting has been read.
    pub fn new(
        reader: impl AsyncRead + Send + Unpin + 'static,
        mut writer: impl AsyncWrite + Send + Unpin + 'static,
    ) -> Self {
        let (outgoing, mut queue) = mpsc::unbounded_channel::<Vec<u8>>();
        let channels = Arc::new(Channels {
            free_slots: Semaphore::new(CHANNELS),
            open: Mutex::default(),
        });
        let shared = Arc::clone(&channels);
        tokio::spawn(async move {
            let send = async {
                let mut batch = Vec::new();
                while queue.recv_many(&mut batch, MAX_FRAMES_PER_WRITE).await > 0 {
                    writer.write_all(&batch.concat()).await?;
                    writer.flush().await?;
                    batch.clear();
                }
                io::Result::Ok(())
            };
            tokio::select! {
                _ = send => {}
                _ = shared.receive(reader) => {}
            }
            // The connection has ended. Fail new processes, and end the open ones.
            shared.free_slots.close();
            shared.lock_open().clear();
        });
        Self { outgoing, channels }
    }

    pub fn is_connected(&self) -> bool {
        !self.channels.free_slots.is_closed()
    }

    /// Starts the node helper with encoded arguments. Returns `None` if the connection is lost.
    pub async fn start(&self, arguments: &[u8], timer: Timer) -> Option<RemoteProcess> {
        let (frame_sender, frame_receiver) = mpsc::unbounded_channel();
        let input_window = Arc::new(Semaphore::new(INPUT_WINDOW));
        let channel = Channel {
            frame_sender,
            input_window: Arc::clone(&input_window),
        };
        let relay = Relay {
            channel_id: self.channels.add(channel).await?,
            outgoing: self.outgoing.clone(),
            input_window,
        };
        relay.send(frames::START, arguments.len(), arguments);

        let (caller_stdio, relay_stdio) = tokio::io::duplex(MAX_PAYLOAD);
        let (mut stdin, mut stdout) = tokio::io::split(relay_stdio);
        let (stderr_sender, stderr) = mpsc::unbounded_channel();
        let channels = Arc::clone(&self.channels);
        let relay_task = tokio::spawn(async move {
            let exit_code = tokio::select! {
                _ = relay.forward_input(&mut stdin) => None,
                code = relay.forward_output(frame_receiver, &mut stdout, &stderr_sender) => code,
            };
            match exit_code {
                Some(frames::KILLED) => timer.end("closed"),
                Some(code) => timer.end(format_args!("exit code {code}")),
                None => timer.end("the connection was lost"),
            }
            channels.lock_open().remove(&relay.channel_id);
            channels.free_slots.add_permits(1);
            exit_code
        });
        Some(RemoteProcess {
            stdio: caller_stdio,
            stderr,
            exit: relay_task,
        })
    }
}

/// Copies data between the streams of a [`RemoteProcess`] and the frames of its channel.
struct Relay {
    channel_id: u8,
    outgoing: mpsc::UnboundedSender<Vec<u8>>,
    input_window: Arc<Semaphore>,
}

impl Relay {
    fn send(&self, kind: u8, number: usize, payload: &[u8]) {
        let header = frames::header(kind, self.channel_id, number);
        let _ = self.outgoing.send([&header, payload].concat());
    }

    /// Sends the caller's input to the process, and kills the process when the input ends.
    async fn forward_input(&self, mut stdin: impl AsyncRead + Unpin) -> Result<(), AcquireError> {
        let mut buffer = vec![0; MAX_PAYLOAD];
        while let Ok(read @ 1..) = stdin.read(&mut buffer).await {
            self.input_window.acquire_many(read as u32).await?.forget();
            self.send(frames::DATA, read, &buffer[..read]);
        }
        self.send(frames::KILL, 0, &[]);
        // Returning would cancel `forward_output` before it receives the exit frame.
        std::future::pending().await
    }

    /// Passes output to the caller. Returns the exit code, or `None` if the connection is lost first.
    async fn forward_output(
        &self,
        mut frame_receiver: mpsc::UnboundedReceiver<Frame>,
        mut stdout: impl AsyncWrite + Unpin,
        stderr: &mpsc::UnboundedSender<Vec<u8>>,
    ) -> Option<usize> {
        let mut unacknowledged = 0;
        loop {
            match frame_receiver.recv().await? {
                Frame::Stdout(bytes) => {
                    unacknowledged += bytes.len();
                    let _ = stdout.write_all(&bytes).await;
                }
                Frame::Stderr(bytes) => {
                    unacknowledged += bytes.len();
                    let _ = stderr.send(bytes);
                }
                Frame::Exit(code) => return Some(code),
            }
            if unacknowledged >= ACK_BATCH_BYTES {
                self.send(frames::ACK, std::mem::take(&mut unacknowledged), &[]);
            }
        }
    }
}

impl Channels {
    /// Waits for an unused ID and assigns it to `channel`. Returns `None` if the connection is lost.
    async fn add(&self, channel: Channel) -> Option<u8> {
        // The relay task returns the permit when the process has ended.
        self.free_slots.acquire().await.ok()?.forget();
        let mut open = self.lock_open();
        // If the connection was lost since the permit was taken, nothing would close this channel.
        if self.free_slots.is_closed() {
            return None;
        }
        let id = (0..=u8::MAX).find(|id| !open.contains_key(id))?;
        open.insert(id, channel);
        Some(id)
    }

    fn lock_open(&self) -> MutexGuard<'_, BTreeMap<u8, Channel>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes frames to their channels until the stream ends or has an invalid frame.
    async fn receive(&self, mut reader: impl AsyncRead + Unpin) -> Option<()> {
        loop {
            let mut header = [0; 6];
            reader.read_exact(&mut header).await.ok()?;
            let (kind, id, number) = frames::parse(header);
            let frame = match kind {
                frames::DATA | frames::STDERR if number <= MAX_PAYLOAD => {
                    let mut payload = vec![0; number];
                    reader.read_exact(&mut payload).await.ok()?;
                    match kind {
                        frames::DATA => Frame::Stdout(payload),
                        _ => Frame::Stderr(payload),
                    }
                }
                frames::ACK if number <= INPUT_WINDOW => {
                    self.lock_open().get(&id)?.input_window.add_permits(number);
                    continue;
                }
                frames::EXIT => Frame::Exit(number),
                _ => return None,
            };
            let _ = self.lock_open().get(&id)?.frame_sender.send(frame);
        }
    }
}
