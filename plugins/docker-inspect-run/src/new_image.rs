// SPDX-License-Identifier: Apache-2.0
//! Predicts how `--image` changes the settings that a container inherits from its image.

use base::error::ShownError;
use cli::output::Printer;
use containers::inspect::{Changes, Difference, EditedContainer, diff, predict_with_image};
use docker_client::{Engine, EngineError};

/// Replaces the old image's defaults with those of `--image`, if the engine has that image. Returns the
/// differences that the image alone causes.
pub async fn apply(
    engine: &Engine,
    edited: &mut EditedContainer,
    changes: &Changes,
    printer: Printer,
) -> Result<Vec<Difference>, ShownError> {
    let Some(reference) = &changes.image else {
        return Ok(Vec::new());
    };
    let image = match engine.inspect_image(reference).await {
        Ok(image) => image,
        Err(EngineError::NotFound { .. }) => {
            printer.note(&format!(
                "the engine does not have \"{reference}\" yet, so its defaults are unknown"
            ));
            return Ok(Vec::new());
        }
        Err(error) => return Err(error.into()),
    };
    let predicted = predict_with_image(&edited.source, &edited.request, &image);
    let mut differences = diff(&edited.source, &predicted);
    // The change of the image itself is left out, because the user asked for it.
    differences.retain(|difference| !matches!(difference.field.as_str(), "Image" | "Config.Image"));
    edited.source = predicted;
    Ok(differences)
}
