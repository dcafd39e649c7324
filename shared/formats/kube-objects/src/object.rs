// SPDX-License-Identifier: Apache-2.0

//! Reads and changes single fields of an object, whether it is protobuf or JSON. All other bytes stay as they are.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::wire::{MAGIC, Message};

/// A field's name in JSON, and its number in protobuf.
#[derive(Clone, Copy)]
pub struct Field(pub &'static str, pub u32);

/// The server records this name as the owner of each field of an object that we create.
pub const FIELD_MANAGER: &str = "kubectl-etcd";

/// The field of `runtime.Unknown` that holds the object.
const RAW: Field = Field("", 2);

/// It may be a Secret, so it has no `Debug`.
#[derive(Clone)]
pub enum Object {
    /// Without the magic number.
    Protobuf(Vec<u8>),
    Json(Value),
}

/// A part of an object. One that is missing is empty.
#[derive(Clone, Copy, PartialEq)]
pub enum Part<'a> {
    Protobuf(&'a [u8]),
    Json(&'a Value),
}

pub enum Edit {
    Keep,
    Remove,
    Text(String),
}

impl<'a> Part<'a> {
    /// The elements of a list, or the one value of any other field.
    pub fn all(self, field: Field) -> Vec<Self> {
        match self {
            Self::Protobuf(bytes) => Message(bytes)
                .all(field.1)
                .map(|it| Self::Protobuf(it.0))
                .collect(),
            Self::Json(value) => match &value[field.0] {
                Value::Null => Vec::new(),
                Value::Array(items) => items.iter().map(Self::Json).collect(),
                other => vec![Self::Json(other)],
            },
        }
    }

    #[must_use]
    pub fn get(self, field: Field) -> Self {
        self.all(field).pop().unwrap_or(Self::Protobuf(&[]))
    }

    pub fn text(self) -> &'a str {
        match self {
            Self::Protobuf(bytes) => Message(bytes).text(),
            Self::Json(value) => value.as_str().unwrap_or_default(),
        }
    }

    pub fn number(self) -> u64 {
        match self {
            Self::Protobuf(mut bytes) => {
                prost::encoding::decode_varint(&mut bytes).unwrap_or_default()
            }
            Self::Json(value) => value.as_u64().unwrap_or_default(),
        }
    }

    pub fn is_true(self) -> bool {
        matches!(self, Self::Protobuf([1]) | Self::Json(Value::Bool(true)))
    }

    /// The entries of a map of texts.
    pub fn entries(self, field: Field) -> Vec<(&'a str, &'a str)> {
        match self {
            Self::Protobuf(bytes) => Message(bytes).entries(field.1).collect(),
            Self::Json(value) => {
                let entries = value[field.0].as_object().into_iter().flatten();
                entries
                    .map(|(key, text)| (key.as_str(), text.as_str().unwrap_or_default()))
                    .collect()
            }
        }
    }

    /// A map of bytes, as JSON has it.
    pub fn encoded_entries(self, field: Field) -> Value {
        match self {
            Self::Protobuf(bytes) => Value::from_iter(
                Message(bytes)
                    .all(field.1)
                    .map(|entry| (entry.at(&[1]).text(), STANDARD.encode(entry.at(&[2]).0))),
            ),
            Self::Json(value) => value[field.0].clone(),
        }
    }
}

impl Object {
    pub fn parse(value: &[u8]) -> Option<Self> {
        let object = match value.strip_prefix(MAGIC) {
            // An edit would drop whatever follows an invalid field.
            Some(envelope) => [
                Message(envelope),
                Message::stored(value),
                Message::stored(value).at(&[1]),
            ]
            .into_iter()
            .all(is_whole)
            .then(|| Self::Protobuf(envelope.to_vec()))?,
            None => Self::Json(serde_json::from_slice(value).ok()?),
        };
        (!object.api_version().is_empty()).then_some(object)
    }

    pub fn api_version(&self) -> &str {
        match self {
            Self::Protobuf(envelope) => Message(envelope).at(&[1, 1]).text(),
            Self::Json(value) => value["apiVersion"].as_str().unwrap_or_default(),
        }
    }

    /// Converts no field.
    pub fn set_api_version(&mut self, version: &str) {
        match self {
            Self::Protobuf(envelope) => {
                let text = |_: Part<'_>| Edit::Text(version.to_owned());
                *envelope = edit_message(Message(envelope), &[Field("", 1); 2], &text);
            }
            Self::Json(value) => value["apiVersion"] = version.into(),
        }
    }

    pub fn at(&self, path: &[Field]) -> Part<'_> {
        let root = match self {
            Self::Protobuf(envelope) => Part::Protobuf(envelope).get(RAW),
            Self::Json(value) => Part::Json(value),
        };
        path.iter().fold(root, |part, field| part.get(*field))
    }

    /// The content type and the body of a request.
    pub fn encode(&self) -> (&'static str, Vec<u8>) {
        match self {
            Self::Protobuf(envelope) => (
                "application/vnd.kubernetes.protobuf",
                [MAGIC, envelope].concat(),
            ),
            Self::Json(value) => ("application/json", value.to_string().into_bytes()),
        }
    }

    /// Applies `decide` to each value at `path`, through every element of the lists on the way.
    pub fn edit(&mut self, path: &[Field], decide: &dyn Fn(Part<'_>) -> Edit) {
        match self {
            Self::Protobuf(envelope) => {
                *envelope = edit_message(Message(envelope), &[&[RAW], path].concat(), decide)
            }
            Self::Json(value) => drop(edit_json(value, path, decide)),
        }
    }

    pub fn remove(&mut self, path: &[Field]) {
        self.edit(path, &|_| Edit::Remove);
    }

    pub fn remove_if(&mut self, path: &[Field], is_unwanted: impl Fn(Part<'_>) -> bool) {
        self.edit(path, &|it| {
            if is_unwanted(it) {
                Edit::Remove
            } else {
                Edit::Keep
            }
        });
    }

    pub fn remove_entries(&mut self, map: &[Field], keys: &[&'static str]) {
        for key in keys {
            match self {
                Self::Protobuf(_) => {
                    self.remove_if(map, |entry| entry.get(Field("", 1)).text() == *key)
                }
                Self::Json(_) => self.remove(&[map, &[Field(key, 0)]].concat()),
            }
        }
    }

    /// Removes the data of a Secret or a ConfigMap from a message, because an admission rule can quote it.
    pub fn redact(&self, message: &str) -> String {
        let mut forms = Vec::new();
        for (_, text) in self.at(&[]).entries(Field("data", 2)) {
            forms.extend([text.to_owned(), STANDARD.encode(text)]);
            forms.extend(
                STANDARD
                    .decode(text)
                    .ok()
                    .and_then(|it| String::from_utf8(it).ok()),
            );
        }
        forms.retain(|it| it.trim().len() > 2);
        forms.sort_by_key(|it| std::cmp::Reverse(it.len()));
        forms.iter().fold(message.to_owned(), |message, it| {
            message.replace(it.trim(), "[hidden]")
        })
    }
}

fn is_whole(message: Message<'_>) -> bool {
    message.fields().map(|it| it.encoded.len()).sum::<usize>() == message.0.len()
}

fn edit_message(
    message: Message<'_>,
    path: &[Field],
    decide: &dyn Fn(Part<'_>) -> Edit,
) -> Vec<u8> {
    // The API server must see the damage, and reject it.
    let (Some((first, rest)), true) = (path.split_first(), is_whole(message)) else {
        return message.0.to_vec();
    };
    let mut out = Vec::with_capacity(message.0.len());
    for field in message.fields() {
        if field.number != first.1 {
            out.extend_from_slice(field.encoded);
        } else if !rest.is_empty() {
            prost::encoding::bytes::encode(
                first.1,
                &edit_message(field.payload, rest, decide),
                &mut out,
            );
        } else {
            match decide(Part::Protobuf(field.payload.0)) {
                Edit::Keep => out.extend_from_slice(field.encoded),
                Edit::Remove => {}
                Edit::Text(text) => prost::encoding::string::encode(first.1, &text, &mut out),
            }
        }
    }
    out
}

/// Returns whether `value` stays.
fn edit_json(value: &mut Value, path: &[Field], decide: &dyn Fn(Part<'_>) -> Edit) -> bool {
    match (value, path.split_first()) {
        (Value::Array(items), _) => items.retain_mut(|it| edit_json(it, path, decide)),
        (Value::Object(map), Some((first, rest))) => {
            map.retain(|name, it| name != first.0 || edit_json(it, rest, decide))
        }
        (_, Some(_)) => {}
        (value, None) => match decide(Part::Json(value)) {
            Edit::Keep => {}
            Edit::Remove => return false,
            Edit::Text(text) => *value = text.into(),
        },
    }
    true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn field(number: u32, payload: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        prost::encoding::bytes::encode(number, &payload.to_vec(), &mut out);
        out
    }

    proptest! {
        #[test]
        fn an_edit_changes_only_its_field(name in ".*", uid in ".*", spec: Vec<u8>) {
            let stored = |uid: &str| {
                let metadata = [field(1, name.as_bytes()), field(5, uid.as_bytes())].concat();
                [MAGIC.to_vec(), field(1, &field(1, b"v1")), field(2, &[field(1, &metadata), field(2, &spec)].concat())].concat()
            };
            let mut object = Object::parse(&stored("old")).unwrap();
            object.edit(&[Field("metadata", 1), Field("uid", 5)], &|_| Edit::Text(uid.clone()));
            object.edit(&[Field("spec", 2), Field("any", 3)], &|_| Edit::Keep);
            prop_assert_eq!(object.encode().1, stored(&uid));
            let whole = stored(&uid);
            prop_assert!(Object::parse(&whole[..whole.len() - 1]).is_none());
        }
    }
}
