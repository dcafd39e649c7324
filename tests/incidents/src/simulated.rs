// SPDX-License-Identifier: Apache-2.0
//! Plays scripts on the simulated site. Each gets a process, because the plugins use its streams, clock and variables.

use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::thread;

use crate::Fault;
use crate::script::Script;

/// The exit code of a script that asks for something impossible. The cause is on stderr, as for any other failure.
pub const IMPOSSIBLE: u8 = 2;

#[derive(Clone, Debug)]
pub struct Played {
    pub transcript: String,
    pub result: Result<(), Fault>,
}

/// `program` is the binary of this package.
pub fn play(program: &Path, script: &Script) -> Played {
    thread_local!(static SERVER: RefCell<Option<Child>> = const { RefCell::new(None) });
    let start = || {
        let mut command = Command::new(program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.arg("serve").spawn().unwrap()
    };
    let mut answer = String::new();
    SERVER.with_borrow_mut(|server| {
        let server = server.get_or_insert_with(start);
        let request = serde_json::to_string(&script.to_string()).unwrap();
        writeln!(server.stdin.as_mut().unwrap(), "{request}").unwrap();
        let mut output = BufReader::new(server.stdout.as_mut().unwrap());
        output.read_line(&mut answer).unwrap();
    });
    let (code, transcript, cause): (Option<i32>, _, _) = serde_json::from_str(&answer).unwrap();
    Played {
        transcript,
        result: match code {
            Some(0) => Ok(()),
            Some(code) if code == i32::from(IMPOSSIBLE) => Err(Fault::Impossible(cause)),
            Some(_) => Err(Fault::Violation(cause)),
            None => Err(Fault::Violation("the incident did not end".to_owned())),
        },
    }
}

/// Removes lines for as long as the script breaks the same promise.
pub fn shrink(program: &Path, mut script: Script, violation: &str) -> Script {
    let mut position = script.lines.len();
    while position > 0 {
        position -= 1;
        let mut shorter = script.clone();
        shorter.lines.remove(position);
        if let Err(Fault::Violation(found)) = play(program, &shorter).result
            && found.lines().next() == violation.lines().next()
        {
            script = shorter;
        }
    }
    script
}

/// Does the work on every processor. The results are in the order of the items.
pub fn in_parallel<T: Send, R: Send>(
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let (items, results) = (Mutex::new(items.enumerate()), Mutex::new(Vec::new()));
    let next = || items.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some((position, item)) = next() {
                    let result = work(item);
                    results.lock().unwrap().push((position, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap();
    results.sort_by_key(|(position, _)| *position);
    results.into_iter().map(|(_, result)| result).collect()
}

/// The scripts in `tests/incidents/scripts`, by name.
pub fn scripts() -> Vec<(String, Script)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let mut scripts = Vec::new();
    for path in crate::site::files_below(&directory) {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        match std::fs::read_to_string(&path).unwrap().parse() {
            Ok(script) => scripts.push((name, script)),
            Err(error) => panic!("{}: {error}", path.display()),
        }
    }
    scripts.sort_by(|a, b| a.0.cmp(&b.0));
    scripts
}
