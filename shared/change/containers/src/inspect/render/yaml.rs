// SPDX-License-Identifier: Apache-2.0
//! A minimal YAML writer for Compose files.

use serde_json::Value;

/// Writes JSON data as block-style YAML. Strings are always quoted and escaped, so that they cannot
/// be read as another type or as YAML syntax.
pub(super) fn write(value: &Value) -> String {
    let mut out = String::new();
    write_block(value, 0, &mut out);
    out
}

/// Writes `value` on lines of its own, indented by `depth` levels.
fn write_block(value: &Value, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                // A key is quoted, unless it is a lower-case word that YAML reads as a string.
                let plain = !key.is_empty()
                    && key.chars().all(|c| c.is_ascii_lowercase() || c == '_')
                    && !matches!(
                        key.as_str(),
                        "y" | "n" | "yes" | "no" | "on" | "off" | "true" | "false" | "null"
                    );
                let key = if plain {
                    key.to_owned()
                } else {
                    scalar(&Value::from(key.as_str()))
                };
                out.push_str(&format!("{indent}{key}:"));
                write_child(value, depth, out);
            }
        }
        Value::Array(list) if !list.is_empty() => {
            for value in list {
                out.push_str(&format!("{indent}-"));
                match value {
                    Value::Object(map) if !map.is_empty() => {
                        // The first key goes on the line of the dash, so its indentation is removed.
                        let mut inner = String::new();
                        write_block(value, depth + 1, &mut inner);
                        out.push(' ');
                        out.push_str(inner.trim_start_matches(' '));
                    }
                    other => write_child(other, depth, out),
                }
            }
        }
        other => out.push_str(&format!("{indent}{}\n", scalar(other))),
    }
}

/// Writes the value that follows a `key:` or a `-`.
fn write_child(value: &Value, depth: usize, out: &mut String) {
    let is_block = match value {
        Value::Object(map) => !map.is_empty(),
        Value::Array(list) => !list.is_empty(),
        _ => false,
    };
    if is_block {
        out.push('\n');
        write_block(value, depth + 1, out);
    } else {
        out.push_str(&format!(" {}\n", scalar(value)));
    }
}

/// Writes a scalar as JSON, which is valid YAML after a few more characters are escaped.
fn scalar(value: &Value) -> String {
    value
        .to_string()
        .chars()
        .map(|c| match c {
            // These are unprintable in YAML, invisible, or change the text direction.
            '\u{7f}'..='\u{9f}'
            | '\u{61c}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{feff}'
            | '\u{fffe}'
            | '\u{ffff}' => {
                format!("\\u{:04x}", u32::from(c))
            }
            c => c.to_string(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::write;

    #[test]
    fn output_parses_to_the_original_data() -> Result<(), Box<dyn std::error::Error>> {
        let data = json!({
            "services": {"a: b": {"command": ["x", "", "yes", "1", "- y", "\u{7f}\t\n'\"\\", "# c"],
            "nested": [{"k": 1, "l": [true, null]}, {}, []], "empty": {}, "no": "on"}}
        });
        let text = write(&data);
        let parsed: serde_json::Value = serde_saphyr::from_str(&text)?;
        assert_eq!(parsed, data, "{text}");
        Ok(())
    }
}
