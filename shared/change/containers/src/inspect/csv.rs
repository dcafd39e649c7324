// SPDX-License-Identifier: Apache-2.0
//! CSV encoding for the docker options that take comma-separated fields.

/// Encodes one record for Go's `encoding/csv`, which parses `--mount`, `--network` and `--gpus`.
pub(super) fn record<'a>(
    fields: impl IntoIterator<Item = &'a str>,
) -> Result<String, &'static str> {
    let mut out = Vec::new();
    for field in fields {
        if field.contains("\r\n") {
            return Err("a CSV reader drops the carriage return before a newline");
        }
        let needs_quotes = field.contains([',', '"', '\n', '\r']);
        out.push(if needs_quotes {
            format!("\"{}\"", field.replace('"', "\"\""))
        } else {
            field.to_owned()
        });
    }
    Ok(out.join(","))
}

#[cfg(test)]
mod tests {
    use super::record;

    #[test]
    fn commas_and_quotes_are_quoted() {
        assert_eq!(
            record(["type=bind", "src=/a,b", "dst=/\"c\""]),
            Ok("type=bind,\"src=/a,b\",\"dst=/\"\"c\"\"\"".to_owned())
        );
        assert!(record(["src=a\r\nb"]).is_err());
    }
}
