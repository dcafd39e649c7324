// SPDX-License-Identifier: Apache-2.0

//! Sends the reads of an inspection together, instead of one round trip after another.
//!
//! Each read usually depends on an earlier one, but an inspection makes nearly the same reads every time, and on
//! every node. A [`ReadPlan`] remembers them, and sends them all at the start of the next inspection. Results are
//! never kept from one inspection to the next, so a wrong guess only costs a request.

use etcd_inspector::transfer::Source;
use node_helper::Command;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use etcd_api::Stream;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, join_all};

use crate::{CommandOutput, Download, Link, Machine, Metadata, NodeFiles, Socket};

/// Leaves half of the agent's channels for other requests.
const MAX_EARLY_REQUESTS: usize = 64;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Range(String, u64, u64),
    Metadata(String),
    List(String),
    RealPath(String),
    Processes(Vec<String>),
    Run(Vec<String>),
}

#[derive(Clone)]
enum Response {
    Bytes(Vec<u8>),
    Metadata(Metadata),
    Names(Vec<String>),
    Path(String),
    Ids(Vec<u32>),
    Output(CommandOutput),
}

type Pending = Shared<BoxFuture<'static, Result<Response, Arc<io::Error>>>>;

#[derive(Default)]
pub struct ReadPlan(Mutex<BTreeSet<Request>>);

impl ReadPlan {
    /// Runs `inspection`, in which a repeated read or program gives its first result again. The inspection
    /// must therefore run no program that changes something.
    pub async fn run<T>(
        &self,
        machine: &Arc<dyn Machine>,
        inspection: impl AsyncFnOnce(&Arc<dyn Machine>) -> T,
    ) -> T {
        if machine.is_local() {
            return inspection(machine).await;
        }
        let reads = Arc::new(Reads {
            machine: Arc::clone(machine),
            pending: Mutex::default(),
            used: Mutex::default(),
        });
        let early = join_all(lock(&self.0).iter().map(|request| reads.start(request)));
        let view: Arc<dyn Machine> = reads.clone();
        let result = tokio::select! {
            biased;
            result = inspection(&view) => result,
            never = early.then(|_| std::future::pending()) => never,
        };
        lock(&reads.pending).clear();
        let used = std::mem::take(&mut *lock(&reads.used));
        *lock(&self.0) = used
            .into_iter()
            .rev()
            .filter(Request::is_repeatable)
            .take(MAX_EARLY_REQUESTS)
            .collect();
        result
    }
}

impl Request {
    /// A process id means another process at another time or place, and a data file is read only on demand.
    fn is_repeatable(&self) -> bool {
        match self {
            Self::Range(path, ..)
            | Self::Metadata(path)
            | Self::List(path)
            | Self::RealPath(path) => {
                !path
                    .strip_prefix("/proc/")
                    .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
                    && !path.ends_with(".wal")
                    && !path.ends_with("/db")
            }
            Self::Processes(_) => true,
            Self::Run(words) => !matches!(words.first().map(String::as_str), Some("du" | "find")),
        }
    }

    async fn send(self, machine: Arc<dyn Machine>) -> io::Result<Response> {
        fn borrow(words: &[String]) -> Vec<&str> {
            words.iter().map(String::as_str).collect()
        }
        Ok(match self {
            Self::Range(path, offset, limit) => {
                Response::Bytes(machine.read_range(&path, offset, limit).await?)
            }
            Self::Metadata(path) => Response::Metadata(machine.metadata(&path).await?),
            Self::List(path) => Response::Names(machine.list(&path).await?),
            Self::RealPath(path) => Response::Path(machine.real_path(&path).await?),
            Self::Processes(names) => Response::Ids(machine.process_ids(&borrow(&names)).await?),
            Self::Run(words) => Response::Output(machine.run(&borrow(&words)).await?),
        })
    }
}

/// The machine as one inspection sees it.
struct Reads {
    machine: Arc<dyn Machine>,
    pending: Mutex<BTreeMap<Request, Pending>>,
    /// In the order of their first use. The last ones gain the most from being sent early.
    used: Mutex<Vec<Request>>,
}

impl Reads {
    fn start(&self, request: &Request) -> Pending {
        let send = || {
            request
                .clone()
                .send(Arc::clone(&self.machine))
                .map(|it| it.map_err(Arc::new))
                .boxed()
                .shared()
        };
        lock(&self.pending)
            .entry(request.clone())
            .or_insert_with(send)
            .clone()
    }

    async fn get(&self, request: Request) -> io::Result<Response> {
        let response = self.start(&request);
        if !lock(&self.used).contains(&request) {
            lock(&self.used).push(request);
        }
        response
            .await
            .map_err(|error| io::Error::new(error.kind(), error))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn own(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

macro_rules! get {
    ($reads:expr, $request:expr, $variant:ident) => {
        match $reads.get($request).await? {
            Response::$variant(value) => Ok(value),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    };
}

#[async_trait]
impl NodeFiles for Reads {
    fn name(&self) -> &str {
        self.machine.name()
    }

    fn is_local(&self) -> bool {
        false
    }

    fn check_connection(&self) -> io::Result<()> {
        self.machine.check_connection()
    }

    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        get!(self, Request::Range(path.to_owned(), offset, limit), Bytes)
    }

    async fn metadata(&self, path: &str) -> io::Result<Metadata> {
        get!(self, Request::Metadata(path.to_owned()), Metadata)
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        get!(self, Request::List(directory.to_owned()), Names)
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        get!(self, Request::RealPath(path.to_owned()), Path)
    }

    fn link(&self) -> Link {
        self.machine.link()
    }
}

#[async_trait]
impl Machine for Reads {
    async fn process_ids(&self, programs: &[&str]) -> io::Result<Vec<u32>> {
        get!(self, Request::Processes(own(programs)), Ids)
    }

    async fn run(&self, command: &[&str]) -> io::Result<CommandOutput> {
        get!(self, Request::Run(own(command)), Output)
    }

    async fn connect(&self, socket: Socket<'_>) -> io::Result<Box<dyn Stream>> {
        self.machine.connect(socket).await
    }

    async fn run_helper(&self, command: &Command) -> io::Result<CommandOutput> {
        self.machine.run_helper(command).await
    }

    async fn check_detach(&self) -> io::Result<()> {
        self.machine.check_detach().await
    }

    async fn upload_inspector(&self) {
        self.machine.upload_inspector().await;
    }

    async fn start_query(
        &self,
        before: Command,
        name: &str,
        line: String,
    ) -> io::Result<CommandOutput> {
        self.machine.start_query(before, name, line).await
    }

    async fn download(&self, source: &Source) -> io::Result<Download> {
        self.machine.download(source).await
    }

    fn uncached(&self) -> &dyn Machine {
        self.machine.uncached()
    }

    async fn detach_helper(&self, arguments: &[&str]) -> io::Result<String> {
        self.machine.detach_helper(arguments).await
    }
}
