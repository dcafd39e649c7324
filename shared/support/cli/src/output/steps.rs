// SPDX-License-Identifier: Apache-2.0
//! Progress output for a task with several steps.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use indicatif::ProgressBar;

use super::Printer;

/// Prints a line for each step of a long task, with a spinner below the current one. Clones share
/// the spinner, so that their notes do not corrupt its line.
#[derive(Clone, Debug)]
pub struct Steps {
    printer: Printer,
    spinner: Arc<Mutex<Option<ProgressBar>>>,
}

impl Steps {
    pub fn new(printer: Printer) -> Self {
        Self {
            printer,
            spinner: Arc::default(),
        }
    }

    pub fn start_step(&self, text: &str) {
        let mut spinner = self.spinner();
        clear(spinner.take());
        self.printer.note(text);
        *spinner = Some(self.printer.progress("", None));
    }

    /// Prints a note during the current step.
    pub fn note(&self, text: &str) {
        match &*self.spinner() {
            Some(spinner) => spinner.suspend(|| self.printer.note(text)),
            None => self.printer.note(text),
        }
    }

    /// Removes the spinner.
    pub fn finish(&self) {
        clear(self.spinner().take());
    }

    fn spinner(&self) -> MutexGuard<'_, Option<ProgressBar>> {
        self.spinner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn clear(spinner: Option<ProgressBar>) {
    if let Some(spinner) = spinner {
        spinner.finish_and_clear();
    }
}
