// SPDX-License-Identifier: Apache-2.0

//! Decodes the protobuf records of the bucket `key` without copying them.

const KEY_FIELD: u64 = 1;
const VALUE_FIELD: u64 = 5;

/// A `mvccpb.KeyValue` that is borrowed from a page. A large value may be incomplete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyValue<'a> {
    /// The client's key.
    pub key: &'a [u8],
    pub create_revision: i64,
    pub mod_revision: i64,
    /// The number of changes since the key was created.
    pub version: i64,
    /// The part of the value that was read.
    pub value: &'a [u8],
    /// The size of the whole value.
    pub value_bytes: u64,
    /// The lease, 0 for none.
    pub lease: i64,
}

impl<'a> KeyValue<'a> {
    /// Decodes a record of `total_bytes` from `head`, which may omit the end of a very large value.
    /// Returns `None` if the record is invalid.
    pub fn parse(head: &'a [u8], total_bytes: u64) -> Option<Self> {
        let mut kv = Self::default();
        let mut offset = 0usize;
        let is_partial = head.len() as u64 != total_bytes;
        while offset < head.len() {
            let tag = varint(head, &mut offset)?;
            // A tag holds the field number and the wire type: 0 for a varint, 2 for bytes with a
            // length, and 1 and 5 for 64 and 32 fixed bits.
            match (tag >> 3, tag & 7) {
                (0, _) => return None,
                (field, 0) => {
                    let number = varint(head, &mut offset)?.cast_signed();
                    match field {
                        2 => kv.create_revision = number,
                        3 => kv.mod_revision = number,
                        4 => kv.version = number,
                        6 => kv.lease = number,
                        _ => {}
                    }
                }
                (field, 2) => {
                    let bytes = varint(head, &mut offset)?;
                    let end = (offset as u64).checked_add(bytes)?;
                    if end > total_bytes {
                        return None;
                    }
                    if field == VALUE_FIELD {
                        let rest = head.get(offset..).unwrap_or_default();
                        let whole = usize::try_from(bytes).ok().and_then(|to| rest.get(..to));
                        kv.value = whole.unwrap_or(rest);
                        kv.value_bytes = bytes;
                    }
                    let Some(field_bytes) = usize::try_from(end)
                        .ok()
                        .and_then(|end| head.get(offset..end))
                    else {
                        // `head` omits the rest of a very large value.
                        return is_partial.then_some(kv);
                    };
                    if field == KEY_FIELD {
                        kv.key = field_bytes;
                    }
                    offset += field_bytes.len();
                }
                (_, 1) => offset = offset.checked_add(8).filter(|&end| end <= head.len())?,
                (_, 5) => offset = offset.checked_add(4).filter(|&end| end <= head.len())?,
                _ => return None,
            }
        }
        Some(kv)
    }
}

fn varint(bytes: &[u8], offset: &mut usize) -> Option<u64> {
    let mut number = 0u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.get(*offset)?;
        *offset += 1;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_decoded_unless_truncated() {
        // The tags 10, 16, 24, 32 and 42 start the key, the two revisions, the version and the value.
        let bytes = [10, 1, b'k', 16, 2, 24, 3, 32, 1, 42, 2, b'v', b'w'];
        let kv = KeyValue::parse(&bytes, 13).unwrap();
        assert_eq!(
            (kv.key, kv.create_revision, kv.mod_revision),
            (&b"k"[..], 2, 3)
        );
        assert_eq!((kv.version, kv.value_bytes), (1, 2));
        assert_eq!(KeyValue::parse(bytes.get(..12).unwrap(), 12), None);
        // The head of a large value is enough.
        assert_eq!(
            KeyValue::parse(bytes.get(..12).unwrap(), 13)
                .unwrap()
                .value_bytes,
            2
        );
    }

    #[test]
    fn garbage_is_rejected() {
        // These are an endless varint, field number 0 and an unsupported wire type.
        assert_eq!(KeyValue::parse(&[0xff; 32], 32), None);
        assert_eq!(KeyValue::parse(&[0x00, 0x01], 2), None);
        assert_eq!(KeyValue::parse(&[0x0b], 1), None);
    }
}
