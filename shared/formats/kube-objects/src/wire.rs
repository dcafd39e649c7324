// SPDX-License-Identifier: Apache-2.0

//! Reads single fields of a protobuf message. A message that is invalid has no further fields.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

pub(crate) const MAGIC: &[u8] = b"k8s\0";

/// A field that holds text, bytes or a message.
pub(crate) fn encode(number: u32, payload: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut field);
    encode_varint(payload.len() as u64, &mut field);
    field.extend(payload);
    field
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Message<'a>(pub &'a [u8]);

pub(crate) struct Field<'a> {
    pub number: u32,
    pub payload: Message<'a>,
    /// With its tag and length.
    pub encoded: &'a [u8],
}

impl<'a> Message<'a> {
    /// The object inside a stored value, which wraps it in `runtime.Unknown`.
    pub fn stored(value: &'a [u8]) -> Self {
        Self(value.strip_prefix(MAGIC).unwrap_or_default()).at(&[2])
    }

    pub fn fields(self) -> impl Iterator<Item = Field<'a>> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            rest.first()?;
            let start = rest;
            let (number, kind) = decode_key(&mut rest).ok()?;
            let length = match kind {
                WireType::Varint => rest.iter().position(|byte| byte & 0x80 == 0)? + 1,
                WireType::LengthDelimited => decode_varint(&mut rest).ok()?.try_into().ok()?,
                WireType::SixtyFourBit => 8,
                WireType::ThirtyTwoBit => 4,
                WireType::StartGroup | WireType::EndGroup => return None,
            };
            let payload = Self(rest.split_off(..length)?);
            Some(Field {
                number,
                payload,
                encoded: &start[..start.len() - rest.len()],
            })
        })
    }

    pub fn all(self, number: u32) -> impl Iterator<Item = Self> {
        self.fields()
            .filter(move |it| it.number == number)
            .map(|it| it.payload)
    }

    /// Follows the first field with each number. A field that is missing is empty.
    pub fn at(self, path: &[u32]) -> Self {
        path.iter().fold(self, |message, number| {
            message.all(*number).next().unwrap_or_default()
        })
    }

    pub fn without(self, numbers: &[u32]) -> Vec<u8> {
        let kept = self.fields().filter(|it| !numbers.contains(&it.number));
        kept.flat_map(|it| it.encoded).copied().collect()
    }

    pub fn text(self) -> &'a str {
        str::from_utf8(self.0).unwrap_or_default()
    }

    pub fn number(mut self) -> Option<i64> {
        decode_varint(&mut self.0).ok().map(u64::cast_signed)
    }

    /// The entries of a map with text keys.
    pub fn entries(self, number: u32) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.all(number)
            .map(|entry| (entry.at(&[1]).text(), entry.at(&[2]).text()))
    }
}
