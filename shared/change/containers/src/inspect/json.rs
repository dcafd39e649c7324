// SPDX-License-Identifier: Apache-2.0

//! Reads raw JSON leniently. A missing key gives null, and a wrong type gives an empty value.

use serde_json::{Map, Value};

static NULL: Value = Value::Null;

/// The value at `key` of an object's map, or null.
pub(crate) fn map_get<'a>(map: &'a Map<String, Value>, key: &str) -> &'a Value {
    map.get(key).unwrap_or(&NULL)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn int(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

pub(crate) fn is_true(value: &Value) -> bool {
    value.as_bool().unwrap_or_default()
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub(crate) fn to_map(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}

/// Sets `key` in the object `map[section]`, which is created if it is missing or has another type.
pub(crate) fn insert_nested(map: &mut Map<String, Value>, section: &str, key: &str, value: Value) {
    let mut nested = to_map(map_get(map, section));
    nested.insert(key.to_owned(), value);
    map.insert(section.to_owned(), Value::Object(nested));
}

/// The strings of an array; other elements are left out.
pub(crate) fn texts(value: &Value) -> Vec<&str> {
    list(value).iter().filter_map(Value::as_str).collect()
}

/// The pairs of an object in a stable order.
pub(crate) fn pairs(value: &Value) -> Vec<(&str, &Value)> {
    let entries = value.as_object().into_iter().flatten();
    let mut pairs: Vec<_> = entries.map(|(key, value)| (key.as_str(), value)).collect();
    pairs.sort_by_key(|(key, _)| *key);
    pairs
}

/// Returns whether a value is a Go zero value, which the engine stores for an omitted setting.
pub(crate) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.values().all(is_empty),
    }
}

/// Builds an object from the entries whose values are not [empty](is_empty).
pub(crate) fn non_empty_entries(entries: &[(&str, &Value)]) -> Map<String, Value> {
    let kept = entries.iter().filter(|(_, value)| !is_empty(value));
    kept.map(|&(key, value)| (key.to_owned(), value.clone()))
        .collect()
}
