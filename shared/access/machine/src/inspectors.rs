// SPDX-License-Identifier: Apache-2.0

//! The inspector's binaries. A plugin passes them in, so that the crates between the two need not wait for their build.

use std::io::Read as _;
use std::sync::OnceLock;

use flate2::bufread::DeflateDecoder;

use crate::NodeFiles;

/// Each architecture with its deflated binary.
pub type Embedded = &'static [(&'static str, &'static [u8])];

struct Inspector {
    architecture: &'static str,
    deflated: &'static [u8],
    binary: OnceLock<Option<Vec<u8>>>,
}

static INSPECTORS: OnceLock<Vec<Inspector>> = OnceLock::new();

pub fn provide(embedded: Embedded) {
    let unpacked_later = |&(architecture, deflated)| Inspector {
        architecture,
        deflated,
        binary: OnceLock::new(),
    };
    INSPECTORS.get_or_init(|| embedded.iter().map(unpacked_later).collect());
}

/// The inspector for `x86_64` or `aarch64`, if this build has one.
pub fn binary(architecture: &str) -> Option<&'static [u8]> {
    let mut all = INSPECTORS.get()?.iter();
    let inspector = all.find(|it| it.architecture == architecture)?;
    let unpack = || {
        let mut bytes = Vec::new();
        let mut decoder = DeflateDecoder::new(inspector.deflated);
        decoder.read_to_end(&mut bytes).ok()?;
        Some(bytes)
    };
    inspector.binary.get_or_init(unpack).as_deref()
}

/// Reads the architecture from the ELF header of a program that runs on the node.
pub(crate) async fn binary_for(machine: &dyn NodeFiles) -> Result<&'static [u8], String> {
    // These bytes are the little-endian field `e_machine`: EM_X86_64 is 62, EM_AARCH64 is 183.
    let field = machine.read_range("/proc/self/exe", 18, 2).await;
    let binary = match field.map_err(|error| error.to_string())?[..] {
        [62, 0] => binary("x86_64"),
        [183, 0] => binary("aarch64"),
        _ => None,
    };
    Ok(binary.ok_or("this build has no inspector for the node's architecture")?)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_gets_the_inspector_of_its_architecture() {
    provide(inspector::EMBEDDED);
    let machine = crate::local(&node_helper::HelperSource::default()).unwrap();
    let own = std::fs::read("/proc/self/exe").unwrap();
    assert_eq!(binary_for(&*machine).await.unwrap()[18..20], own[18..20]);
    assert_eq!(binary("s390x"), None);
}
