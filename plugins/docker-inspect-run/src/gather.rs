// SPDX-License-Identifier: Apache-2.0

//! Reads `docker inspect` data from an engine, a file or stdin, as one `InspectSource` for each container.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use base::error::{Kind, ShownError};
use containers::inspect::{InspectSource, MAX_SAVED_BYTES, parse_containers, parse_images};
use docker_client::{Engine, Environment, resolve};

use crate::args::{Cli, EngineArgs, Input};

pub fn engine(args: &EngineArgs) -> Result<Engine, ShownError> {
    let resolved = resolve(&args.options(), &Environment::from_process())?;
    Ok(Engine::new(&resolved.endpoint)?)
}

pub async fn sources(cli: &Cli) -> Result<Vec<InspectSource>, ShownError> {
    if reads_saved_output(&cli.input) {
        return read_saved(&cli.input);
    }
    if cli.input.image_file.is_some() {
        return Err(ShownError::usage("--image-file requires --file or -")
            .with_hint("omit it to read the image from the engine"));
    }
    let engine = engine(&cli.engine)?;
    if cli.input.all {
        return Ok(InspectSource::fetch_all(&engine).await?);
    }
    let names = &cli.input.containers;
    if names.is_empty() {
        return Err(ShownError::usage("no container was specified")
            .with_hint("pass a container name or `--all`; list the names with `docker ps --all`"));
    }
    Ok(InspectSource::fetch_many(&engine, names).await?)
}

/// Whether the data comes from a file or stdin.
pub fn reads_saved_output(input: &Input) -> bool {
    input.file.is_some() || input.containers == ["-"]
}

/// Finds the container that `--diff OTHER` names: first in the file, then on the engine. Skips stdin, which
/// was already read, and `source` itself, so that a saved container can be compared with its live state.
pub async fn diff_target(
    cli: &Cli,
    source: &InspectSource,
    name: &str,
) -> Result<InspectSource, ShownError> {
    if let Some(file) = cli.input.file.as_deref().filter(|file| !is_stdin(file)) {
        let source_id = source.container.get("Id");
        let all = from_file(file, &cli.input)?;
        let saved = all
            .into_iter()
            .find(|other| other.container.get("Id") != source_id && other.is_named(name));
        if let Some(saved) = saved {
            return Ok(saved);
        }
    }
    Ok(InspectSource::fetch(&engine(&cli.engine)?, name).await?)
}

/// Reads the named containers, or all if none is named, from `--file` or stdin. Fails if a name is
/// missing, or if `--image-file` holds the image of none of these containers.
fn read_saved(input: &Input) -> Result<Vec<InspectSource>, ShownError> {
    let file = input.file.as_deref().unwrap_or(Path::new("-"));
    let input_name = input_name(file);
    let mut sources = from_file(file, input)?;
    let names = Vec::from_iter(input.containers.iter().filter(|name| *name != "-"));
    for name in &names {
        if !sources.iter().any(|candidate| candidate.is_named(name)) {
            return Err(ShownError::unknown(format!(
                "{input_name} has no container \"{name}\""
            )));
        }
    }
    if !names.is_empty() {
        sources.retain(|candidate| names.iter().any(|name| candidate.is_named(name)));
    }
    if input.image_file.is_some() && sources.iter().all(|source| source.image.is_none()) {
        let first = sources.first();
        let image = first.and_then(|source| source.container["Image"].as_str());
        return Err(ShownError::failed(format!(
            "the image file does not contain the container's image {}",
            image.unwrap_or_default()
        )));
    }
    Ok(sources)
}

/// Reads a file's containers, with the images in it and in `--image-file`.
fn from_file(file: &Path, input: &Input) -> Result<Vec<InspectSource>, ShownError> {
    let images = match &input.image_file {
        Some(file) => parse_images(&read_limited(file)?, &input_name(file))?,
        None => Vec::new(),
    };
    let bytes = read_limited(file)?;
    Ok(parse_containers(&bytes, &input_name(file), &images)?)
}

fn is_stdin(file: &Path) -> bool {
    file == Path::new("-")
}

fn input_name(file: &Path) -> String {
    if is_stdin(file) {
        "stdin".to_owned()
    } else {
        format!("\"{}\"", file.display())
    }
}

/// Reads up to one byte more than the limit, which is enough for the parser to refuse the input.
fn read_limited(file: &Path) -> Result<Vec<u8>, ShownError> {
    let limit = MAX_SAVED_BYTES as u64 + 1;
    let mut bytes = Vec::new();
    let (result, kind) = if is_stdin(file) {
        let result = std::io::stdin().take(limit).read_to_end(&mut bytes);
        (result, Kind::Failed)
    } else {
        let result = File::open(file).and_then(|file| file.take(limit).read_to_end(&mut bytes));
        (result, Kind::Usage)
    };
    result.map_err(|error| {
        ShownError::new(kind, format!("cannot read {}", input_name(file))).caused_by(error)
    })?;
    Ok(bytes)
}
