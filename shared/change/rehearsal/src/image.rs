// SPDX-License-Identifier: Apache-2.0
//! Selects the etcd image of a rehearsal's cluster.

use std::time::Duration;

use cli::output::Printer;
use docker_client::{Engine, EngineError};
use model::Version;

use super::cluster_spec::ClusterSpec;
use super::error::RehearsalError;
use super::one_shot::run_once;
use super::request;

/// The official image, used if neither the user nor a real cluster names one.
pub const DEFAULT_IMAGE: &str = "quay.io/coreos/etcd:v3.5.30";

/// Allows for a slow container start on a busy machine.
const VERSION_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
pub struct ImageChoice {
    /// Overrides the real cluster's image.
    pub image: Option<String>,
    /// Whether a missing image may be pulled.
    pub pull: bool,
}

/// Selects the image, pulls it if that is needed and allowed, and returns it with its etcd version.
pub async fn choose_image(
    engine: &Engine,
    choice: &ImageChoice,
    spec: &ClusterSpec,
    id: &str,
    printer: Printer,
) -> Result<(String, Version), RehearsalError> {
    let image = image_name(choice, spec);
    match engine.inspect_image(&image).await {
        Ok(_) => {}
        Err(EngineError::NotFound { .. }) if choice.pull => {
            let text = format!("pulling {image}");
            printer.note(&text);
            let progress = printer.progress(&text, None);
            let pulled = engine.pull_image(&image).await;
            progress.finish_and_clear();
            pulled?;
        }
        Err(EngineError::NotFound { .. }) => {
            return Err(RehearsalError::NoImage {
                image,
                host: engine.host().to_owned(),
            });
        }
        Err(error) => return Err(error.into()),
    }
    let no_mounts = &[];
    let body = request::one_shot(id, &image, &["etcd", "--version"], no_mounts);
    let output = run_once(engine, &body, VERSION_TIMEOUT, async |_| Ok(())).await;
    let text = match output {
        Ok(output) => output.text,
        // The engine fails to start the container if the image has no etcd binary.
        Err(RehearsalError::Engine(
            EngineError::Api { message, .. } | EngineError::NotFound { message },
        )) => message,
        Err(error) => return Err(error),
    };
    let version = text
        .lines()
        .find_map(|line| line.trim().strip_prefix("etcd Version:"))
        .and_then(|version| version.trim().parse().ok());
    match version {
        Some(version) => Ok((image, version)),
        None => Err(RehearsalError::NoEtcd {
            image,
            output: text.lines().last().unwrap_or("nothing").to_owned(),
        }),
    }
}

fn image_name(choice: &ImageChoice, spec: &ClusterSpec) -> String {
    match (&choice.image, &spec.image, spec.version) {
        (Some(chosen_image), _, _) => chosen_image.clone(),
        (None, Some(real_image), _) => real_image.clone(),
        (None, None, Some(version)) => format!("quay.io/coreos/etcd:v{version}"),
        (None, None, None) => DEFAULT_IMAGE.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_flag_overrides_the_real_clusters_image_and_the_default() {
        let given = ImageChoice {
            image: Some("mine:1".to_owned()),
            pull: false,
        };
        let none = ImageChoice::default();
        let mut spec = ClusterSpec::default();
        assert_eq!(image_name(&none, &spec), DEFAULT_IMAGE);
        spec.version = Some(Version::new(3, 5, 16));
        assert_eq!(image_name(&none, &spec), "quay.io/coreos/etcd:v3.5.16");
        spec.image = Some("rancher/mirrored-coreos-etcd:v3.4.15".to_owned());
        assert_eq!(
            image_name(&none, &spec),
            "rancher/mirrored-coreos-etcd:v3.4.15"
        );
        assert_eq!(image_name(&given, &spec), "mine:1");
    }
}
