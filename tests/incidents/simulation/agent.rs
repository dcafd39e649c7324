// SPDX-License-Identifier: Apache-2.0
//! The node's side of a login: the frames of the node helper's `agent`, and the connections that it opens.

use std::collections::BTreeMap;
use std::time::Duration;

use incidents::script::Node;
use node_helper::frames;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;

use crate::simulation::helper::{self, INSPECTOR_PID};
use crate::simulation::node::address;
use crate::simulation::points::Change;
use crate::simulation::port;
use crate::simulation::programs::Output;
use crate::simulation::world::world;

/// How long a host takes to give up on a neighbour that does not answer.
pub const NO_ROUTE_TIME: Duration = Duration::from_secs(3);

#[derive(Clone)]
struct Channel {
    id: u8,
    frames: UnboundedSender<Vec<u8>>,
}

impl Channel {
    fn send_number(&self, kind: u8, number: usize) {
        let _ = self
            .frames
            .send(frames::header(kind, self.id, number).to_vec());
    }

    fn send(&self, kind: u8, payload: &[u8]) {
        for part in payload.chunks(frames::MAX_PAYLOAD) {
            let _ = self
                .frames
                .send([&frames::header(kind, self.id, part.len()), part].concat());
        }
    }
}

/// Serves until the login ends, or the node is cut off.
pub async fn serve(node: Node, stream: DuplexStream) -> Option<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (sender, mut outgoing) = unbounded_channel::<Vec<u8>>();
    let dropped = world().machine(node).dropped_logins;
    let check_login = || (world().machine(node).dropped_logins == dropped).then_some(());
    let send = async {
        while let Some(frame) = outgoing.recv().await {
            check_login()?;
            writer.write_all(&frame).await.ok()?;
        }
        None
    };
    let mut processes: BTreeMap<u8, (UnboundedSender<Vec<u8>>, JoinHandle<()>)> = BTreeMap::new();
    let receive = async {
        loop {
            let mut header = [0; 6];
            reader.read_exact(&mut header).await.ok()?;
            check_login()?;
            let (kind, id, number) = frames::parse(header);
            let mut payload = vec![
                0;
                if matches!(kind, frames::START | frames::DATA) {
                    number
                } else {
                    0
                }
            ];
            reader.read_exact(&mut payload).await.ok()?;
            let channel = Channel {
                id,
                frames: sender.clone(),
            };
            match (kind, processes.get(&id)) {
                (frames::START, _) => {
                    (!world().network.disconnected.contains(&node)).then_some(())?;
                    let (input, stdin) = unbounded_channel();
                    processes.insert(
                        id,
                        (input, tokio::spawn(run(node, payload, stdin, channel))),
                    );
                }
                (frames::DATA, Some((input, _))) => {
                    channel.send_number(frames::ACK, number);
                    let _ = input.send(payload);
                }
                (frames::KILL, Some((_, task))) if !task.is_finished() => {
                    task.abort();
                    channel.send_number(frames::EXIT, frames::KILLED);
                }
                _ => {}
            }
        }
    };
    let end = tokio::select! { end = send => end, end = receive => end };
    for (_, task) in processes.values() {
        task.abort();
    }
    end
}

async fn run(
    node: Node,
    arguments: Vec<u8>,
    mut stdin: UnboundedReceiver<Vec<u8>>,
    channel: Channel,
) {
    let text = String::from_utf8(arguments).unwrap();
    let words = Vec::from_iter(text.split_terminator('\0'));
    let (length, words) = match &words[..] {
        ["buffer", length, "--", rest @ ..] => (length.parse().unwrap(), rest),
        ["isolate", _, "--", rest @ ..] | rest => (0, rest),
    };
    let reads_line = matches!(words, ["exec", program, name] if *name != "stay" && helper::is_inspector(program));
    let mut input = Vec::new();
    while (input.len() < length || (reads_line && !input.ends_with(b"\n")))
        && let Some(bytes) = stdin.recv().await
    {
        input.extend(bytes);
    }
    let output = match words {
        ["exec", _, "stay"] => {
            channel.send(frames::DATA, format!("{INSPECTOR_PID}\n").as_bytes());
            return std::future::pending().await;
        }
        ["connect", target @ ..] => connect(node, target, stdin, &channel).await,
        _ => {
            let change = helper::change_in(words).map(Change::begin);
            world().commit_databases();
            let output = helper::run(node, words, &input).await;
            if let Some(change) = change {
                change.end();
            }
            output
        }
    };
    channel.send(frames::DATA, &output.stdout);
    channel.send(frames::STDERR, &output.stderr);
    channel.send_number(frames::EXIT, output.code);
}

async fn connect(
    from: Node,
    target: &[&str],
    mut stdin: UnboundedReceiver<Vec<u8>>,
    channel: &Channel,
) -> Output {
    let failed = |errno| Output::failed(1, format!("{}\n", helper::failure("connect", errno)));
    let pid = if let [host, port] = *target {
        let is_named =
            |node: &Node| address(*node) == host || (host == "127.0.0.1" && *node == from);
        let node = (0..world().machines.len()).map(Node).find(is_named);
        let Some(node) = node.filter(|it| !world().network.disconnected.contains(it)) else {
            tokio::time::sleep(NO_ROUTE_TIME).await;
            return failed(libc::EHOSTUNREACH);
        };
        world()
            .service_pid(node)
            .filter(|_| ["2379", "2380"].contains(&port))
    } else if target[0].ends_with("/client:0") {
        world().lone_servers.get(&from).copied()
    } else {
        return failed(libc::ENOENT);
    };
    let Some(pid) = pid else {
        return failed(libc::ECONNREFUSED);
    };
    channel.send(
        frames::STDERR,
        b"{\"did\":\"connect\",\"ok\":true,\"path\":\"\"}\n",
    );
    let (ours, theirs) = tokio::io::duplex(frames::MAX_PAYLOAD);
    let (mut reader, mut writer) = tokio::io::split(ours);
    let to_server = async {
        while let Some(bytes) = stdin.recv().await {
            let _ = writer.write_all(&bytes).await;
        }
    };
    let to_client = async {
        let mut buffer = Vec::with_capacity(16 << 10);
        while let Ok(1..) = reader.read_buf(&mut buffer).await {
            channel.send(frames::DATA, &buffer);
            buffer.clear();
        }
    };
    tokio::select! {
        () = to_server => {}
        _ = async { tokio::join!(port::serve(pid, theirs), to_client) } => {}
    }
    Output::default()
}
