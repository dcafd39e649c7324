// SPDX-License-Identifier: Apache-2.0
//! Blocks a command's thread at the point at which the script pauses it.

#![allow(unsafe_code)]

use std::sync::{Mutex, mpsc};

use incidents::pause::Pause;
use libc::{c_int, c_void};

pub enum Event {
    Paused(String),
    Exited(u8),
}

struct Armed {
    pause: Pause,
    /// The last step that the command has begun.
    step: Option<String>,
    events: mpsc::Sender<Event>,
    resumed: mpsc::Receiver<()>,
}

static ARMED: Mutex<Option<Armed>> = Mutex::new(None);

/// Must precede each command.
pub fn arm(pause: Pause, events: mpsc::Sender<Event>, resumed: mpsc::Receiver<()>) {
    *ARMED.lock().unwrap() = Some(Armed {
        pause,
        step: None,
        events,
        resumed,
    });
}

fn pass(point: String) {
    let Some(armed) = ARMED.lock().unwrap().take_if(|it| it.pause.is_due(&point)) else {
        return;
    };
    armed.events.send(Event::Paused(point)).unwrap();
    if armed.resumed.recv().is_err() {
        loop {
            std::thread::park();
        }
    }
}

/// A change to a node or to etcd, with a point before it and another before its answer.
pub struct Change<'a>(&'a str);

impl<'a> Change<'a> {
    pub fn begin(name: &'a str) -> Self {
        pass_in_step(name);
        Self(name)
    }

    pub fn end(self) {
        pass_in_step(&format!("after-{}", self.0));
    }
}

fn pass_in_step(name: &str) {
    let step = ARMED
        .lock()
        .unwrap()
        .as_ref()
        .and_then(|it| it.step.clone());
    if let Some(step) = step {
        pass(format!("{step}/{name}"));
    }
}

/// The step, if `bytes` are a journal's line for this event.
fn step_of<'a>(bytes: &'a [u8], event: &str) -> Option<&'a str> {
    let line = str::from_utf8(bytes.strip_prefix(br#"{"at":"#)?).ok()?;
    let (_, rest) = line.split_once(&format!(r#""event":"{event}","step":""#))?;
    rest.split('"').next()
}

/// Takes the place of the C library's function, as `tests/clusters/scripts/pause.c` does in a real plugin.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(file: c_int, buffer: *const c_void, length: usize) -> isize {
    // SAFETY: the caller passes a buffer of this length.
    let bytes = unsafe { std::slice::from_raw_parts(buffer.cast(), length) };
    if let Some(step) = step_of(bytes, "done") {
        pass(format!("after-{step}"));
    }
    // SAFETY: the caller's arguments are passed on unchanged.
    let written = unsafe { libc::syscall(libc::SYS_write, file, buffer, length) } as isize;
    if let Some(step) = step_of(bytes, "step") {
        if let Some(armed) = &mut *ARMED.lock().unwrap() {
            armed.step = Some(step.to_owned());
        }
        pass(step.to_owned());
    }
    written
}
