// SPDX-License-Identifier: Apache-2.0

//! Stores how a member is started beside the journal of a run.

use std::path::Path;

use journal::{Event, Journal, JournalError};
use member_manager::{MemberDefinition, RESCUE_AFTER, RESCUE_BEFORE};

const FILE: &str = "definition.json";

/// Also saves the scripts that re-create the member with its old or new settings.
pub fn save(journal: &Journal, definition: &MemberDefinition) -> Result<(), JournalError> {
    journal.save_json(FILE, definition)?;
    journal.save_script(RESCUE_BEFORE, &definition.rescue_before)?;
    journal.save_script(RESCUE_AFTER, &definition.rescue_after)
}

pub fn saved_event(definition: &MemberDefinition) -> Event {
    Event::Saved {
        restart_policy: definition.restart_policy.clone(),
        was_running: definition.was_running,
    }
}

/// Makes room for the definition of the member's replacement.
pub fn archive(journal: &Journal, stamp: &str) -> Result<(), JournalError> {
    journal.archive(&[FILE, RESCUE_BEFORE, RESCUE_AFTER], stamp)
}

pub fn load(directory: &Path) -> Result<Option<MemberDefinition>, JournalError> {
    journal::load_json(&directory.join(FILE))
}
