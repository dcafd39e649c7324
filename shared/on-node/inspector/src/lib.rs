// SPDX-License-Identifier: Apache-2.0

//! The static binary that checks etcd's files on a node, so that they need not be copied from it.
//! `program/` holds its source and describes its commands.

use std::io::Read as _;
use std::sync::OnceLock;

use flate2::bufread::DeflateDecoder;

const EMBEDDED: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/embedded.rs"));

/// The number of bytes of an ELF header that [`binary_for_elf_header`] needs.
pub const ELF_HEADER_BYTES: u64 = 20;

/// The inspector for the architecture of the program that starts with `header`, if this build has one.
pub fn binary_for_elf_header(header: &[u8]) -> Option<&'static [u8]> {
    // Bytes 18 and 19 are the little-endian field `e_machine`: EM_X86_64 is 62, EM_AARCH64 is 183.
    let architecture = match header.get(18..20)? {
        [62, 0] => "x86_64",
        [183, 0] => "aarch64",
        _ => return None,
    };
    binary(architecture)
}

/// The inspector for `x86_64` or `aarch64`, if this build has one.
pub fn binary(architecture: &str) -> Option<&'static [u8]> {
    static UNPACKED: [OnceLock<Option<Vec<u8>>>; EMBEDDED.len()] =
        [const { OnceLock::new() }; EMBEDDED.len()];
    let index = EMBEDDED
        .iter()
        .position(|(name, _)| *name == architecture)?;
    let unpack = || {
        let mut bytes = Vec::new();
        DeflateDecoder::new(EMBEDDED[index].1)
            .read_to_end(&mut bytes)
            .ok()?;
        Some(bytes)
    };
    UNPACKED[index].get_or_init(unpack).as_deref()
}

/// Like [`binary`], but without the time for unpacking it.
pub fn is_embedded(architecture: &str) -> bool {
    EMBEDDED.iter().any(|(name, _)| *name == architecture)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_architecture_has_an_inspector() {
        let mut header = [0; ELF_HEADER_BYTES as usize];
        let mut executable = std::fs::File::open("/proc/self/exe").unwrap();
        executable.read_exact(&mut header).unwrap();
        assert_eq!(
            binary_for_elf_header(&header).unwrap()[18..20],
            header[18..]
        );

        assert_eq!(binary_for_elf_header(&header[..19]), None);
        let s390x = [&header[..18], &[0, 22]].concat();
        assert_eq!(binary_for_elf_header(&s390x), None);
    }
}
