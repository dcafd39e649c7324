// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use cli::output::Printer;
use containers::inspect::{Changes, Difference, EditedContainer, diff, with_image};
use docker_client::{Engine, EngineError};

/// `--image`: what the container gets from the new image in place of the old one's, as far as the
/// engine has it. The differences are those that the image alone makes.
pub async fn apply(
    engine: &Engine,
    prepared: &mut EditedContainer,
    changes: &Changes,
    printer: Printer,
) -> Result<Vec<Difference>, ShownError> {
    let Some(word) = &changes.image else {
        return Ok(Vec::new());
    };
    let image = match engine.inspect_image(word).await {
        Ok(image) => image,
        Err(EngineError::NotFound { .. }) => {
            printer.note(&format!(
                "the engine does not have \"{word}\" yet, so its defaults are unknown"
            ));
            return Ok(Vec::new());
        }
        Err(error) => return Err(error.into()),
    };
    let with = with_image(&prepared.source, &prepared.request, &image);
    let mut differences = diff(&prepared.source, &with);
    // These are the change itself.
    differences.retain(|one| !matches!(one.field.as_str(), "Image" | "Config.Image"));
    prepared.source = with;
    Ok(differences)
}
