// SPDX-License-Identifier: Apache-2.0

//! Decides when the objects that were found reach the disk. The API server has decrypted them, so that
//! happens only after the user has confirmed the run or has named a file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use base::error::ShownError;
use base::shell::quote;
use kube_objects::{ObjectKey, Pattern, Selection};
use recreation::Omission;

use super::Undeletion;
use super::next_steps::Advice;
use super::plan::Likeness;
use super::report::some_of;
use super::saved::Saved;
use super::source::Origin;

/// What the user has agreed to.
#[derive(Clone, Debug, Default)]
pub struct Saving {
    /// `--save`. It is written once, and never changed or deleted.
    pub file: Option<PathBuf>,
    /// By `--yes` without `--dry-run`, or at the prompt.
    pub is_confirmed: bool,
}

impl Undeletion {
    /// Writes what was found, or else holds it until the run is confirmed.
    pub(super) fn save(&mut self, found: Saved) -> Result<(), ShownError> {
        if let (Some(file), None) = (&self.saving.file, &self.exported) {
            self.store().export(file, found)?;
            self.exported = Some(file.clone());
            // A backup remains the better source, because it has more than the selection.
            if self.origin.expires() {
                (self.request.from, self.window) = (Some(file.clone()), self.saved_window);
            }
        } else if self.saving.is_confirmed {
            self.request.from = Some(self.store().save(found)?);
            self.window = self.saved_window;
        } else {
            self.unsaved = Some(found);
        }
        Ok(())
    }

    /// The selections that a saved file has whole. A filter leaves objects out.
    pub(super) fn searches<'s>(&self, selection: &'s Selection) -> &'s [Pattern] {
        let is_filtered =
            self.request.selector.is_some() || self.request.all && !self.request.window.is_open();
        if is_filtered { &[] } else { &selection.0 }
    }

    /// The file in which this run has saved what it found, for as long as it exists. It is none of the user's.
    pub(super) fn saved(&self) -> Option<&PathBuf> {
        self.request.from.as_ref().filter(|it| {
            let is_users = [&self.named_source, &self.exported].contains(&&Some((*it).clone()));
            self.origin.expires() && it.exists() && !is_users
        })
    }

    /// Repeats the search, and saves its result where later searches find it.
    pub(super) fn saving_command(&self) -> String {
        let file = self.store().new_path();
        format!(
            "{} --save {}",
            self.command(&self.again()),
            quote(&file.to_string_lossy())
        )
    }

    /// Names the files that outlast the run. One that it shares counts only if it keeps an object of this search.
    pub(super) fn file_advice(&self) -> Vec<Advice> {
        let plan = &self.plan;
        let from = self
            .request
            .from
            .iter()
            .filter(|_| self.origin != Origin::Backup);
        let mut advice = Vec::new();
        for file in BTreeSet::from_iter(from.chain(&self.exported)) {
            let Ok(Some(saved)) = Saved::read(file) else {
                continue;
            };
            let mut kept = saved.keys();
            let chosen = self.request.confirmed.as_ref();
            let is_own = |it: &&ObjectKey| {
                self.nearby.contains(it) || chosen.is_some_and(|all| all.contains(it))
            };
            if Some(file) == self.saved() && !kept.iter().any(is_own) {
                continue;
            }
            kept.retain(|it| {
                let is_back = self.created.contains_key(it)
                    || plan.likeness.get(it) == Some(&Likeness::Same)
                    || plan.existing.contains(it) && !plan.taken.contains_key(it);
                !is_back && plan.omitted.get(it) != Some(&Omission::Managed)
            });
            let rest = (!kept.is_empty()).then(|| format!(", or its copy of {}", some_of(kept)));
            let text = format!(
                "Delete this file once you no longer need it{}: {}",
                rest.unwrap_or_default(),
                file.display()
            );
            advice.push(Advice::new(text, []));
        }
        advice
    }

    pub(super) fn saving_note(&self) -> Option<String> {
        if let Some(file) = self.exported.as_ref().or(self.saved()) {
            return Some(format!(
                "The objects were saved for `--from`. This file can hold unencrypted Secrets: {}",
                file.display()
            ));
        }
        self.unsaved.as_ref().map(|_| {
            format!(
                "The objects will expire from {}, and are saved only once you confirm. To keep them without that, add `--save FILE`. That file can hold unencrypted Secrets.",
                self.source()
            )
        })
    }
}
