// SPDX-License-Identifier: Apache-2.0

//! The workstation's side of the node helper's `agent` command: many processes over one stream.
//!
//! Each process has a numbered *channel*. A *window* limits the bytes that are sent but not acknowledged.
//! The `number` of a frame is its payload length, the bytes acknowledged, or an exit code.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node_helper::frames::{self, CHANNELS, INPUT_WINDOW, MAX_PAYLOAD};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{Semaphore, mpsc};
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
    incoming: mpsc::UnboundedSender<Frame>,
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
    pub async fn start(&self, arguments: &[u8]) -> Option<RemoteProcess> {
        // The task below returns the permit when the process has ended.
        self.channels.free_slots.acquire().await.ok()?.forget();
        let (incoming, mut received) = mpsc::unbounded_channel();
        let window = Arc::new(Semaphore::new(INPUT_WINDOW));
        let mut open = self.channels.lock_open();
        let id = (0..=u8::MAX).find(|id| !open.contains_key(id));
        // If the connection was lost since the permit was taken, nothing would close this channel.
        let id = id.filter(|_| self.is_connected())?;
        let channel = Channel {
            incoming,
            input_window: Arc::clone(&window),
        };
        open.insert(id, channel);

        let (outgoing, channels) = (self.outgoing.clone(), Arc::clone(&self.channels));
        let send = move |kind, number, payload: &[u8]| {
            let _ = outgoing.send([&frames::header(kind, id, number), payload].concat());
        };
        send(frames::START, arguments.len(), arguments);
        let (stdio, task_end) = tokio::io::duplex(MAX_PAYLOAD);
        let (mut stdin, mut stdout) = tokio::io::split(task_end);
        let (stderr_sender, stderr) = mpsc::unbounded_channel();
        let exit = tokio::spawn(async move {
            let input = async {
                let mut buffer = vec![0; MAX_PAYLOAD];
                while let Ok(read @ 1..) = stdin.read(&mut buffer).await {
                    window.acquire_many(read as u32).await.ok()?.forget();
                    send(frames::DATA, read, &buffer[..read]);
                }
                send(frames::KILL, 0, &[]);
                // Let `output` finish, so that it receives the exit frame.
                std::future::pending().await
            };
            let output = async {
                let mut unacknowledged = 0;
                loop {
                    match received.recv().await? {
                        Frame::Stdout(bytes) => {
                            unacknowledged += bytes.len();
                            let _ = stdout.write_all(&bytes).await;
                        }
                        Frame::Stderr(bytes) => {
                            unacknowledged += bytes.len();
                            let _ = stderr_sender.send(bytes);
                        }
                        Frame::Exit(code) => return Some(code),
                    }
                    if unacknowledged >= ACK_BATCH_BYTES {
                        send(frames::ACK, std::mem::take(&mut unacknowledged), &[]);
                    }
                }
            };
            let code = tokio::select! { code = input => code, code = output => code };
            channels.lock_open().remove(&id);
            channels.free_slots.add_permits(1);
            code
        });
        Some(RemoteProcess {
            stdio,
            stderr,
            exit,
        })
    }
}

impl Channels {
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
            let _ = self.lock_open().get(&id)?.incoming.send(frame);
        }
    }
}
