// SPDX-License-Identifier: Apache-2.0
//! Combines a container's inspect data and the user's changes into a create request.

use base::terminal::visible;

use super::build::run_spec;
use super::change::{AppliedChange, Changes, change_request, change_source};
use super::diff::diff;
use super::json::text;
use super::{CreateRequest, InspectError, InspectSource, mask_text};

pub struct EditedContainer {
    pub request: CreateRequest,
    pub source: InspectSource,
    pub changed: Vec<AppliedChange>,
}

/// Applies `changes` to the inspect data and derives the create request. With `fresh_volumes`, the request
/// asks for new anonymous volumes instead of mounting the existing ones.
pub fn edit_container(
    mut source: InspectSource,
    changes: &Changes,
    fresh_volumes: bool,
) -> Result<EditedContainer, InspectError> {
    let mut changed = change_source(&mut source, changes)?;
    let mut request = CreateRequest::from_source(&source);
    if fresh_volumes {
        request.use_fresh_volumes(&source);
    } else {
        request.reuse_volumes();
    }
    // With `--publish-all`, a port that only the old image exposes must stay published.
    if changes.image.is_some() {
        request.keep_published_ports(&source);
    }
    changed.extend(change_request(&mut request, changes));
    if request.image.is_empty() {
        return Err(InspectError::NoImage { name: request.name });
    }
    Ok(EditedContainer {
        request,
        source,
        changed,
    })
}

impl EditedContainer {
    /// Describes how the container that the printed command creates would differ from `original`.
    pub fn differences_from(&self, original: &InspectSource, fresh_volumes: bool) -> Vec<String> {
        let differences = diff(original, &self.source);
        let mut lines: Vec<String> = differences
            .iter()
            .map(|difference| difference.line.clone())
            .collect();
        let request = &self.request;
        // A new image or name is only in the request, so comparing the inspect data does not find it.
        let old = &original.container;
        let (old_image, old_name) = (text(&old["Config"]["Image"]), text(&old["Name"]));
        for (field, from, to) in [
            ("Config.Image", old_image, &request.image),
            ("Name", old_name, &request.name),
        ] {
            let is_listed = differences
                .iter()
                .any(|difference| difference.field == field);
            if !is_listed && from.trim_start_matches('/') != to {
                lines.push(format!("{field}: {} -> {}", visible(from), visible(to)));
            }
        }
        if !fresh_volumes {
            for volume in &request.anonymous_volumes {
                lines.push(format!(
                    "Mounts[{}]: the same volume, now mounted by its name {}",
                    visible(&volume.destination),
                    volume.name
                ));
            }
        }
        let spec = run_spec(request, &self.source.engine);
        for loss in spec.losses {
            let why = visible(&mask_text(&loss.why));
            lines.push(format!("{}: {why}", loss.field));
        }
        lines
    }
}
