// SPDX-License-Identifier: Apache-2.0

//! The container image of both plugins, as an OCI archive.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use oci_spec::image::{
    ANNOTATION_REF_NAME, ConfigBuilder, Descriptor, Digest, ImageConfigurationBuilder,
    ImageIndexBuilder, ImageManifestBuilder, MediaType, OciLayoutBuilder, Os, PlatformBuilder,
    RootFsBuilder, SCHEMA_VERSION,
};
use serde::Serialize;

use super::archive::{Entry, gzip, tar};
use super::checksums::sha256_of;
use super::command::{VERSION, unusable};
use super::package::{self, Package};
use super::platform::Platform;

/// With this host, a node that lacks the image cannot pull a stranger's.
const REPOSITORY: &str = "localhost/kubectl-etcd";
const BIN: &str = "usr/local/bin";
const PLUGINS: [Package; 2] = [package::ALL[0], package::ALL[1]];

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Whether both plugins start without a C library, which the image lacks.
pub(super) fn can_hold(programs: &Path) -> bool {
    PLUGINS.iter().all(|it| {
        let elf = fs::read(programs.join(it.program)).unwrap_or_default();
        needs_loader(&elf) == Some(false)
    })
}

/// Looks for `PT_INTERP` among the program headers of a 64-bit little-endian ELF file.
fn needs_loader(elf: &[u8]) -> Option<bool> {
    let header = elf.strip_prefix(b"\x7fELF\x02\x01").and(elf.get(..64))?;
    let offset = u64::from_le_bytes(*header[32..].first_chunk()?);
    let count = u16::from_le_bytes(*header[56..].first_chunk()?);
    let segments = elf.get(usize::try_from(offset).ok()?..)?.chunks(56);
    Some(
        segments
            .take(count.into())
            .any(|it| it.starts_with(&[3, 0, 0, 0])),
    )
}

/// Writes the image of the plugins in `programs` to the directory `out`. `notices` has each one's licences.
pub fn write(
    programs: &Path,
    platform: &Platform,
    out: &Path,
    notices: impl Fn(&Package) -> Result<Vec<Entry>, ShownError>,
) -> Result<PathBuf, ShownError> {
    let read = |path: PathBuf| fs::read(&path).map_err(|error| unusable(&path, error));
    let mut files = Vec::new();
    for package in &PLUGINS {
        files.push(Entry {
            name: format!("{BIN}/{}", package.program),
            content: read(programs.join(package.program))?,
            executable: true,
        });
        let licence = document("LICENSE", read(crate::repository().join("LICENSE"))?);
        for notice in notices(package)?.into_iter().chain([licence]) {
            let name = format!("usr/share/doc/{}/{}", package.krate, notice.name);
            files.push(Entry { name, ..notice });
        }
    }
    let archive = layout(files, platform)
        .map_err(|error| ShownError::failed("cannot make the image").caused_by(error))?;
    let path = out.join(format!(
        "kubectl-etcd_{VERSION}_{}.oci.tar",
        platform.label()
    ));
    fs::write(&path, archive).map_err(|error| unusable(&path, error))?;
    Ok(path)
}

fn layout(files: Vec<Entry>, platform: &Platform) -> Outcome<Vec<u8>> {
    let mut entries = Vec::new();
    let mut blob = |kind, content: Vec<u8>| -> Outcome<Descriptor> {
        let (sum, bytes) = (sha256_of(&content), content.len() as u64);
        entries.push(document(&format!("blobs/sha256/{sum}"), content));
        Ok(Descriptor::new(
            kind,
            bytes,
            Digest::try_from(format!("sha256:{sum}"))?,
        ))
    };
    let layer = tar(files)?;
    let process = ConfigBuilder::default()
        .user("65532:65532")
        .env([format!("PATH=/{BIN}")])
        .entrypoint([format!("/{BIN}/{}", PLUGINS[0].program)]);
    let layers = RootFsBuilder::default()
        .typ("layers")
        .diff_ids([format!("sha256:{}", sha256_of(&layer))]);
    let config = ImageConfigurationBuilder::default()
        .os(Os::Linux)
        .architecture(platform.arch)
        .config(process.build()?)
        .rootfs(layers.build()?);
    let manifest = ImageManifestBuilder::default()
        .schema_version(SCHEMA_VERSION)
        .media_type(MediaType::ImageManifest)
        .config(blob(MediaType::ImageConfig, json(config.build()?)?)?)
        .layers([blob(MediaType::ImageLayerGzip, gzip(&layer)?)?]);
    let mut image = blob(MediaType::ImageManifest, json(manifest.build()?)?)?;
    let target = PlatformBuilder::default()
        .os(Os::Linux)
        .architecture(platform.arch);
    image.set_platform(Some(target.build()?));
    // containerd reads the first, and Podman and skopeo the second.
    let names = ["io.containerd.image.name", ANNOTATION_REF_NAME];
    let names = names.map(|key| (key.to_owned(), format!("{REPOSITORY}:{VERSION}")));
    image.set_annotations(Some(names.into()));
    let index = ImageIndexBuilder::default()
        .schema_version(SCHEMA_VERSION)
        .media_type(MediaType::ImageIndex)
        .manifests([image]);
    entries.push(document("index.json", json(index.build()?)?));
    let version = OciLayoutBuilder::default().image_layout_version("1.0.0");
    entries.push(document("oci-layout", json(version.build()?)?));
    Ok(tar(entries)?)
}

/// Sorts the keys, because those of a hash map have another order in each build.
fn json(document: impl Serialize) -> Outcome<Vec<u8>> {
    let mut value = serde_json::to_value(document)?;
    value.sort_all_objects();
    Ok(serde_json::to_vec(&value)?)
}

fn document(name: &str, content: Vec<u8>) -> Entry {
    Entry {
        name: name.to_owned(),
        content,
        executable: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_is_reproducible() {
        let image = || {
            layout(
                vec![document("a", vec![1])],
                &super::super::platform::ALL[1],
            )
        };
        let first = image().unwrap();
        assert!((0..8).all(|_| image().unwrap() == first));
    }

    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[test]
    fn a_dynamic_program_is_recognised() {
        let mut elf = fs::read("/bin/sh").unwrap();
        assert_eq!(needs_loader(&elf), Some(true));
        // This leaves only the first program header, which describes the headers themselves.
        elf[56] = 1;
        assert_eq!(needs_loader(&elf), Some(false));
        assert_eq!(needs_loader(b"#!/bin/sh"), None);
    }

    #[test]
    fn the_manifests_name_this_image() {
        for file in [
            "health/deploy/cronjob.yaml",
            "replace/deploy/etcd-backup.yaml",
        ] {
            let path = crate::repository().join(format!("plugins/kubectl-etcd-{file}"));
            let text = fs::read_to_string(path).unwrap();
            let line = format!(" image: {REPOSITORY}:{VERSION}\n");
            let ours = text.matches(&line);
            assert_eq!(ours.count(), text.matches(" image: ").count(), "{file}");
        }
    }
}
