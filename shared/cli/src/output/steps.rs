// SPDX-License-Identifier: Apache-2.0

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use indicatif::ProgressBar;

use super::Printer;

/// The steps of a longer work: a line for each, and a spinner below the last one while it takes its
/// time. Clones share it, so that what is said beside the work does not break the spinner's line.
#[derive(Clone, Debug)]
pub struct Steps {
    printer: Printer,
    spinner: Arc<Mutex<Option<ProgressBar>>>,
}

impl Steps {
    /// No step has begun.
    pub fn new(printer: Printer) -> Self {
        Self {
            printer,
            spinner: Arc::default(),
        }
    }

    /// Says what is done now.
    pub fn next(&self, text: &str) {
        let mut spinner = self.spinner();
        clear(spinner.take());
        self.printer.note(text);
        *spinner = Some(self.printer.progress("", None));
    }

    /// Says something while the step goes on.
    pub fn note(&self, text: &str) {
        match &*self.spinner() {
            Some(spinner) => spinner.suspend(|| self.printer.note(text)),
            None => self.printer.note(text),
        }
    }

    /// The last step is over, or the work.
    pub fn done(&self) {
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
