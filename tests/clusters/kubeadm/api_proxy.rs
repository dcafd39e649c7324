// SPDX-License-Identifier: Apache-2.0
//! Stands between the tool and the API server, knows the requests that change something there or on a node,
//! and does something at one of them.
//!
//! `kubectl proxy` behind it speaks TLS and has the rights; what comes here is plain HTTP, one request at a
//! time on a connection.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::kubeadm::stand::{Stand, wait_until};

/// When something is to happen at a changing request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Before the API server gets it.
    Before,
    /// After it was done, before the tool hears of that.
    After,
}

/// A changing request: by its number from 0, or the first that has these words.
#[derive(Clone, Debug)]
pub enum Which {
    Number(usize),
    With(&'static str),
}

/// Words of the helper program that change something.
const CHANGING: &[&str] = &[
    "write",
    "mkdir",
    "rename",
    "release",
    "remove-aside",
    "remove-copied",
    "--end",
];

pub struct ApiProxy {
    /// Leads to it and to nothing else.
    pub kubeconfig: PathBuf,
    requests: Arc<Mutex<Vec<String>>>,
    kubectl: u32,
}

struct Plan {
    which: Which,
    is_over: AtomicBool,
    when: When,
    act: Box<dyn Fn() + Send + Sync>,
    requests: Arc<Mutex<Vec<String>>>,
}

impl ApiProxy {
    /// `act` is called at that request, once, which goes no further then, nor does its answer.
    pub fn start(
        stand: &Stand,
        which: Which,
        when: When,
        act: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let folder = stand.user.home.path();
        let log = folder.join("kubectl-proxy");
        let kubectl = stand.lab.kubectl().unwrap();
        // Else it lets no command into a pod.
        let kubectl = kubectl.args(["proxy", "--port=0", "--disable-filter"]);
        let kubectl = kubectl.detach(&log).unwrap();
        let mut server = None;
        wait_until("kubectl proxy does not start", || {
            let said = fs::read_to_string(&log).unwrap_or_default();
            let address = said.split_once("to serve on ").map(|(_, rest)| rest);
            server = address.and_then(|rest| Some(rest.lines().next()?.to_owned()));
            server.is_some()
        });
        let server = server.unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let kubeconfig = folder.join("kubeconfig-of-proxy");
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: p\n\
             clusters: [{{name: p, cluster: {{server: \"http://{address}\"}}}}]\n\
             contexts: [{{name: p, context: {{cluster: p, user: p}}}}]\n\
             users: [{{name: p, user: {{}}}}]\n"
        );
        fs::write(&kubeconfig, text).unwrap();
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let plan = Arc::new(Plan {
            which,
            is_over: AtomicBool::new(false),
            when,
            act: Box::new(act),
            requests: Arc::clone(&requests),
        });
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&server) else {
                    // It has ended, and with it this proxy.
                    return;
                };
                let plan = Arc::clone(&plan);
                thread::spawn(move || carry(client, server, &plan));
            }
        });
        Self {
            kubeconfig,
            requests,
            kubectl,
        }
    }

    /// The changing requests so far.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

impl Drop for ApiProxy {
    fn drop(&mut self) {
        let _ = Command::new("kill").arg(self.kubectl.to_string()).status();
    }
}

/// The request, in short, if it changes something.
fn changing(bytes: &[u8]) -> Option<String> {
    if let Some(words) = helper_request(bytes) {
        let changes = words.split(' ').any(|word| CHANGING.contains(&word));
        return changes.then(|| format!("helper {words}"));
    }
    let text = String::from_utf8_lossy(bytes);
    let line = text.lines().next()?;
    let (verb, rest) = line.split_once(' ')?;
    let path = rest.split(' ').next()?;
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let changes = match verb {
        // Reviews of rights change nothing, and neither does what is only tried.
        "POST" => !query.contains("dryRun") && !path.contains("authorization.k8s.io"),
        "DELETE" | "PUT" | "PATCH" => true,
        _ => false,
    };
    let what = path.rsplit("/kube-system/").next().unwrap_or(path);
    changes.then(|| format!("{verb} {what}"))
}

/// The arguments in an agent's start frame, if that begins this WebSocket message (RFC 6455, 5.2).
fn helper_request(bytes: &[u8]) -> Option<String> {
    let ([0x82, 0xfe, _, _, rest @ ..] | [0x82, 0x80..0xfe, rest @ ..]) = bytes else {
        return None;
    };
    let (mask, masked) = rest.split_at_checked(4)?;
    let unmasked = masked.iter().zip(mask.iter().cycle());
    let payload: Vec<u8> = unmasked.map(|(byte, mask)| byte ^ mask).collect();
    // Stream 0 of an exec is its input.
    let [0, b'S', _, low, high, 0, 0, rest @ ..] = &payload[..] else {
        return None;
    };
    let length = usize::from(u16::from_le_bytes([*low, *high]));
    let words = String::from_utf8_lossy(&rest[..length.min(rest.len())]);
    Some(words.replace('\0', " "))
}

fn carry(mut client: TcpStream, mut server: TcpStream, plan: &Plan) {
    let (mut back_from, mut back_to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
    let (is_due, is_command) = (AtomicBool::new(false), AtomicBool::new(false));
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut bytes = [0; 65536];
            while let Ok(count @ 1..) = back_from.read(&mut bytes) {
                // A helper command is done when the agent sends its exit frame.
                let said = &bytes[..count];
                let is_end = !is_command.load(Ordering::SeqCst)
                    || said
                        .windows(6)
                        .any(|part| matches!(part, [b'X', _, _, 0, 0, 0]));
                if is_end && is_due.swap(false, Ordering::SeqCst) {
                    (plan.act)();
                    break;
                }
                if back_to.write_all(said).is_err() {
                    break;
                }
            }
            let _ = back_to.shutdown(Shutdown::Both);
        });
        let mut bytes = [0; 65536];
        while let Ok(count @ 1..) = client.read(&mut bytes) {
            if let Some(request) = changing(&bytes[..count]) {
                is_command.store(request.starts_with("helper "), Ordering::SeqCst);
                let mut requests = plan.requests.lock().unwrap();
                let is_it = match plan.which {
                    Which::Number(number) => requests.len() == number,
                    Which::With(words) => request.contains(words),
                };
                let is_it = is_it && !plan.is_over.swap(is_it, Ordering::SeqCst);
                requests.push(request);
                drop(requests);
                if is_it && plan.when == When::Before {
                    (plan.act)();
                    break;
                }
                is_due.store(is_it, Ordering::SeqCst);
            }
            if server.write_all(&bytes[..count]).is_err() {
                break;
            }
        }
        let _ = server.shutdown(Shutdown::Both);
    });
}
