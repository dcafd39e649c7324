// SPDX-License-Identifier: Apache-2.0

//! The events that `-v` prints. They name what is done, and never include a body, a header or a command's output.

use std::fmt::Display;
use std::time::Instant;

use crate::terminal::printable;
use crate::url::{hide_given_passwords, hide_password_of};

/// Only events with this target are printed, because the libraries' own can contain credentials.
pub const TARGET: &str = "kubectl_etcd";

pub fn is_enabled() -> bool {
    tracing::enabled!(target: TARGET, tracing::Level::DEBUG)
}

/// Logs one line.
pub fn event(text: impl Display) {
    tracing::debug!(target: TARGET, "{}", one_line(&text.to_string()));
}

fn one_line(text: &str) -> String {
    let text = hide_given_passwords(text);
    let words = text.split_whitespace().take_while(|word| *word != "hint:");
    let words: Vec<_> = words.map(|word| hide_password_of(word, word)).collect();
    printable(&words.join(" "))
}

/// Logs the start of `work`, so that a hang is visible, and then its duration and any error.
pub fn timed<T, E: Display>(
    what: String,
    work: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, E>> {
    // Without the box, the returned future would have room for two copies of `work`.
    let work = Box::pin(work);
    async move {
        let timer = Timer::start(what);
        let result = work.await;
        match &result {
            Ok(_) => timer.end("done"),
            Err(error) => timer.end(format_args!("failed: {error}")),
        }
        result
    }
}

/// Like [`timed`], for work that names its own outcome. Work that is dropped, as in a timeout, is logged too.
pub struct Timer {
    what: String,
    began: Instant,
    outcome: Option<String>,
}

impl Timer {
    pub fn start(what: String) -> Self {
        event(format_args!("{what}: started"));
        Self {
            what,
            began: Instant::now(),
            outcome: None,
        }
    }

    pub fn end(mut self, outcome: impl Display) {
        self.outcome = Some(outcome.to_string());
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        let outcome = self.outcome.as_deref().unwrap_or("abandoned");
        let (what, time) = (&self.what, self.began.elapsed());
        event(format_args!("{what} ({time:.1?}): {outcome}"));
    }
}

/// Describes a command without its scripts and the values of its options and variables, which can be secret.
pub fn command(place: &str, words: &[&str]) -> String {
    let (mut text, mut may_be_value) = (format!("run on {place}:"), false);
    for word in words {
        text += &match word.split_once('=') {
            _ if may_be_value || word.contains(char::is_whitespace) => " …".to_owned(),
            Some((name, _)) => format!(" {name}=…"),
            None => format!(" {word}"),
        };
        may_be_value = word.starts_with('-') && *word != "--" && !word.contains('=');
    }
    text
}

#[test]
fn a_command_is_logged_without_its_values() {
    let words = [
        "A=s",
        "k3s",
        "--token=s",
        "-t",
        "s",
        "echo s",
        "tcp://u:s@h",
    ];
    let expected = "run on n1: A=… k3s --token=… -t … … tcp://u:…@h";
    assert_eq!(one_line(&command("n1", &words)), expected);
}
