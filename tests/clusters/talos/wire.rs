// SPDX-License-Identifier: Apache-2.0

//! Protobuf messages by field number, as in Talos's `api/machine/machine.proto`. The stand-in needs about forty.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

#[derive(Clone, Default)]
pub struct Message(pub Vec<u8>);

pub fn message() -> Message {
    Message::default()
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Message {
    /// Adds a string, bytes or a message.
    pub fn with(mut self, field: u32, value: impl AsRef<[u8]>) -> Self {
        encode_key(field, WireType::LengthDelimited, &mut self.0);
        encode_varint(value.as_ref().len() as u64, &mut self.0);
        self.0.extend(value.as_ref());
        self
    }

    pub fn all(self, field: u32, values: impl IntoIterator<Item: AsRef<[u8]>>) -> Self {
        values.into_iter().fold(self, |all, it| all.with(field, it))
    }

    pub fn number(mut self, field: u32, value: impl TryInto<u64>) -> Self {
        encode_key(field, WireType::Varint, &mut self.0);
        encode_varint(value.try_into().unwrap_or_default(), &mut self.0);
        self
    }

    /// The number and the bytes of a field.
    pub fn get(&self, field: u32) -> (u64, Self) {
        let mut rest = &self.0[..];
        while let Ok((found, kind)) = decode_key(&mut rest) {
            let number = decode_varint(&mut rest).unwrap();
            let length = if kind == WireType::Varint {
                0
            } else {
                number as usize
            };
            let bytes = rest.split_off(..length).unwrap();
            if found == field {
                return (number, Self(bytes.to_vec()));
            }
        }
        (0, message())
    }

    pub fn text(&self, field: u32) -> String {
        String::from_utf8(self.get(field).1.0).unwrap()
    }
}
