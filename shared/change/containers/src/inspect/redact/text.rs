// SPDX-License-Identifier: Apache-2.0

//! Masks secrets in free text, such as shell commands, option lists, URLs and JSON.

use std::collections::BTreeSet;

use base::secret::is_secret;
use serde_json::Value;

use super::MASK;
use super::arguments::{ArgumentScanner, ExpectedWord, expected_after};
use super::value::mask_json;

/// Limits recursion into nested text, so that no input can overflow the stack.
const MAX_DEPTH: usize = 16;

/// Masks passwords in URLs, and the values in `name=value`, `--name value` and `"name": value` if
/// the name suggests a secret. It prefers masking too much to masking too little.
pub fn mask_text(text: &str) -> String {
    mask_nested(text, /* depth */ 0)
}

/// Implements [`mask_text`]. `depth` counts the enclosing quotes, values and JSON documents.
pub(super) fn mask_nested(text: &str, depth: usize) -> String {
    if depth > MAX_DEPTH || text.contains("PRIVATE KEY-----") {
        return MASK.to_owned();
    }
    if text.trim_start().starts_with(['{', '['])
        && let Ok(value) = serde_json::from_str::<Value>(text)
    {
        let masked = mask_json(&value, depth + 1);
        // JSON without a secret keeps its original formatting.
        return if masked == value {
            text.to_owned()
        } else {
            masked.to_string()
        };
    }
    mask_each_word(&mask_urls(text), depth)
}

/// Masks `text` as a command line or an option list, in which a word can announce a secret in the next.
fn mask_each_word(text: &str, depth: usize) -> String {
    let mut out = String::with_capacity(text.len());
    let mut scanner = ArgumentScanner::default();
    let mut words = split_words(text).into_iter().peekable();
    while let Some((word, mut separator)) = words.next() {
        // A word is empty between two separators.
        if !word.is_empty() {
            let (quote, unquoted) = split_quotes(word);
            let masked = mask_option_value(unquoted, &mut scanner).unwrap_or_else(|| {
                scanner.advance(unquoted);
                if unquoted.strip_suffix(':').is_some_and(is_secret) {
                    scanner.next = ExpectedWord::Secret;
                }
                mask_within_word(unquoted, quote, depth + 1)
            });
            out.extend([quote, &masked.text, quote]);
            // Drop the rest of the secret. Quotes and `--` end it, because they suggest a list of arguments.
            while masked.secret_may_continue
                && quote.is_empty()
                && matches!(separator, "," | "?")
                && let Some((_, next)) = words.next_if(|(rest, _)| !rest.starts_with("--"))
            {
                separator = next;
            }
        }
        out.push_str(separator);
        if matches!(separator, ";" | "&" | "|") {
            scanner.end_command();
        }
    }
    out
}

struct MaskedWord {
    text: String,
    /// `,` and `?` divide mount options and URLs, but a shell keeps them in an argument. The secret
    /// therefore continues in `--password=a,b`, but not in `password=a,ro`.
    secret_may_continue: bool,
}

/// Masks a value that the previous word announced, as in `--password x`, or that is attached to its
/// option, as in `-px`. Returns `None` for any other word.
fn mask_option_value(word: &str, scanner: &mut ArgumentScanner) -> Option<MaskedWord> {
    let is_value = !word.starts_with('-');
    if is_value && scanner.next == ExpectedWord::Secret {
        // In `Authorization: Bearer TOKEN`, the scheme stays visible and the next word is the secret.
        let is_scheme = ["bearer", "basic", "token"].contains(&word.to_lowercase().as_str());
        if !is_scheme {
            scanner.next = ExpectedWord::Plain;
        }
        return Some(MaskedWord {
            text: if is_scheme { word } else { MASK }.to_owned(),
            secret_may_continue: !is_scheme && scanner.follows_option,
        });
    }
    let text = if is_value && scanner.next == ExpectedWord::Login {
        mask_user(word)
    } else {
        scanner.mask_attached(word)?
    };
    scanner.next = ExpectedWord::Plain;
    Some(MaskedWord {
        secret_may_continue: text.ends_with(MASK),
        text,
    })
}

/// Masks quoted text, `name=value` or an address. `quote` enclosed the word, and is empty if none did.
fn mask_within_word(word: &str, quote: &str, depth: usize) -> MaskedWord {
    let mut secret_may_continue = false;
    let text = if quote == "\"" && word.contains("\\\"") {
        mask_escaped(word, depth)
    } else if !quote.is_empty() {
        mask_nested(word, depth)
    } else if let Some((name, value)) = word.split_once('=') {
        if !value.is_empty() && is_secret(name) {
            secret_may_continue = name.starts_with('-');
            format!("{name}={MASK}")
        } else if expected_after(name) == ExpectedWord::Login {
            let login = mask_user(value);
            secret_may_continue = login.ends_with(MASK);
            format!("{name}={login}")
        } else {
            format!("{name}={}", mask_nested(value, depth))
        }
    } else {
        mask_address(word)
    };
    MaskedWord {
        text,
        secret_may_continue,
    }
}

/// Unescapes double-quoted shell text so that JSON in it can be parsed, masks it, and escapes it again.
fn mask_escaped(text: &str, depth: usize) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut escaped = BTreeSet::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let literal = chars.next_if(|&next| c == '\\' && "\"\\$`".contains(next));
        escaped.extend(literal);
        plain.push(literal.unwrap_or(c));
    }
    let masked = mask_nested(&plain, depth);
    if masked == plain {
        return text.to_owned();
    }
    let mut out = String::with_capacity(text.len());
    for c in masked.chars() {
        if escaped.contains(&c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

/// Masks a secret header such as `X-Api-Key:value`. [`mask_nested`] handles the form with a space.
pub(super) fn mask_header(word: &str) -> Option<String> {
    let (quote, header) = split_quotes(word);
    let (name, value) = header.split_once(':')?;
    let is_name = name
        .chars()
        .all(|c| c.is_alphanumeric() || "-_".contains(c));
    let is_attached = value.starts_with(|c: char| !c.is_whitespace());
    // `-H` can also name a host, as in `docker -H auth:2375`.
    let is_port = value.parse::<u16>().is_ok();
    (is_name && is_attached && !is_port && is_secret(name))
        .then(|| format!("{quote}{name}:{MASK}{quote}"))
}

/// Splits text into pairs of a word and its following separator. Quoted text is not split.
fn split_words(text: &str) -> Vec<(&str, &str)> {
    let is_separator = |c: char| c.is_whitespace() || ",;&|?()".contains(c);
    let mut words = Vec::new();
    let mut begin = 0;
    let mut quote = None;
    let last_quote = text.rfind('"');
    let mut chars = text.char_indices();
    while let Some((index, c)) = chars.next() {
        match quote {
            // An escaped quote closes the quoted text only if it is the last quote, as in `"C:\dir\"`.
            Some('"') if c == '\\' && last_quote != Some(index + 1) => {
                chars.next();
            }
            Some(open_quote) if c == open_quote => quote = None,
            Some(_) => {}
            // A quote opens only if it is closed later, unlike the apostrophe in `it's`.
            None if matches!(c, '\'' | '"') && chars.as_str().contains(c) => quote = Some(c),
            None if is_separator(c) => {
                let end = index + c.len_utf8();
                words.push((&text[begin..index], &text[index..end]));
                begin = end;
            }
            None => {}
        }
    }
    words.push((text.get(begin..).unwrap_or_default(), ""));
    words
}

/// Returns the quote that encloses a word, which is empty if none does, and the content.
fn split_quotes(word: &str) -> (&str, &str) {
    for quote in ["'", "\""] {
        if let Some(rest) = word.strip_prefix(quote)
            && let Some(content) = rest.strip_suffix(quote)
        {
            return (quote, content);
        }
    }
    ("", word)
}

/// Masks the password in every `scheme://user:password@host`.
fn mask_urls(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after_scheme)) = base::url::split_after_scheme(rest) {
        out.push_str(before);
        rest = after_scheme;
        if let Some(login) = base::url::login(after_scheme) {
            out.push_str(&mask_login(login));
            rest = after_scheme.get(login.len()..).unwrap_or_default();
        }
    }
    out.push_str(rest);
    out
}

/// A user name of at least this length is treated as a token, as in `https://ghp_…@github.com`.
const MIN_TOKEN_LENGTH: usize = 20;

/// Masks the password in `user[:password]`, and a user name that is long enough to be a token.
fn mask_login(login: &str) -> String {
    let mask_name = |name| match str::len(name) {
        MIN_TOKEN_LENGTH.. => MASK,
        _ => name,
    };
    match login.split_once(':') {
        Some((name, "")) => format!("{}:", mask_name(name)),
        Some((name, _)) => format!("{}:{MASK}", mask_name(name)),
        None => mask_name(login).to_owned(),
    }
}

/// Masks the password in the value of `-u`, unless the value is a numeric `uid:gid`.
pub(super) fn mask_user(user: &str) -> String {
    let is_number = |text: &str| text.bytes().all(|b| b.is_ascii_digit());
    match user.split_once(':') {
        Some((name, rest)) if !(is_number(name) && is_number(rest)) => mask_login(user),
        _ => user.to_owned(),
    }
}

/// Masks `user:password@tcp`, which Go's database drivers use, but not `image:tag@sha256:…`.
fn mask_address(word: &str) -> String {
    if let Some((login, host)) = word.rsplit_once('@')
        && let Some((name, _)) = login.split_once(':')
    {
        let is_url_or_image = word.contains("://") || host.starts_with("sha256:");
        if !is_url_or_image && !name.is_empty() && !name.contains('/') {
            return format!("{}@{host}", mask_login(login));
        }
    }
    word.to_owned()
}

#[cfg(test)]
mod tests {
    use super::mask_text;

    #[test]
    fn secrets_inside_text_are_masked() {
        for (text, masked) in [
            (
                "mysql --password=hunter2 -u me",
                "mysql --password=REDACTED -u me",
            ),
            (
                "run --token hunter2 --port 1",
                "run --token REDACTED --port 1",
            ),
            (
                "sh -c 'exec x --password=\"hunter 2\" -v'",
                "sh -c 'exec x --password=REDACTED -v'",
            ),
            (
                "username=u,password=hunter2,vers=3",
                "username=u,password=REDACTED,vers=3",
            ),
            (
                "-Ddb.password=hunter2 -Xmx1g",
                "-Ddb.password=REDACTED -Xmx1g",
            ),
            (
                "postgres://me:hunter2@db/x?sslkey=a",
                "postgres://me:REDACTED@db/x?sslkey=a",
            ),
            (
                "a http://u:hunter2@h b http://v:hunter2@h",
                "a http://u:REDACTED@h b http://v:REDACTED@h",
            ),
            (
                "curl -H \"Authorization: Bearer hunter2\" http://x",
                "curl -H \"Authorization: Bearer REDACTED\" http://x",
            ),
            (
                r#"{"db":{"password":"hunter2","port":1}}"#,
                r#"{"db":{"password":"REDACTED","port":1}}"#,
            ),
            ("it's DB_TOKEN=hunter2", "it's DB_TOKEN=REDACTED"),
            ("postgres://me:hun/ter2@db/x", "postgres://me:REDACTED@db/x"),
            (
                "https://ghp_hunter2hunter2hunter2@github.com/x",
                "https://REDACTED@github.com/x",
            ),
            (
                "DSN=root:hunter2@tcp(db:3306)/x",
                "DSN=root:REDACTED@tcp(db:3306)/x",
            ),
            (
                "AccountName=x;AccountKey=hunter2==;A=1",
                "AccountName=x;AccountKey=REDACTED;A=1",
            ),
            // `9200/_cat?a=b` could be the password of the user `h`.
            (
                "curl -u elastic:hunter2 http://h:9200/_cat?a=b@c",
                "curl -u elastic:REDACTED http://h:REDACTED@c",
            ),
            (
                "redis-server --requirepass hunter2",
                "redis-server --requirepass REDACTED",
            ),
            (
                "mysqladmin ping -h 127.0.0.1 -uroot -phunter2 || exit 1",
                "mysqladmin ping -h 127.0.0.1 -uroot -pREDACTED || exit 1",
            ),
            (
                "/opt/bin/sqlcmd -S localhost -U sa -P 'hunter 2' -Q x",
                "/opt/bin/sqlcmd -S localhost -U sa -P 'REDACTED' -Q x",
            ),
            (
                "curl -fsu elastic:hunter2 h || curl -uelastic:hunter2 h",
                "curl -fsu elastic:REDACTED h || curl -uelastic:REDACTED h",
            ),
            (
                "ARGS='-uroot --password=hunter2 -h db:3306' -upstream=http://app:80",
                "ARGS='-uroot --password=REDACTED -h db:3306' -upstream=http://app:80",
            ),
            (
                "redis-cli -h mysql-cache -a hunter2 ping | grep -a PONG",
                "redis-cli -h mysql-cache -a REDACTED ping | grep -a PONG",
            ),
            (
                "docker run --name mysql -p 80:80 -u 1:1 x",
                "docker run --name mysql -p 80:80 -u 1:1 x",
            ),
            (
                "chown -R mysql /var/lib/mysql && mkdir -p /run/x",
                "chown -R mysql /var/lib/mysql && mkdir -p /run/x",
            ),
            ("run --user 1000:1000", "run --user 1000:1000"),
            ("curl --user=me:123", "curl --user=me:REDACTED"),
            ("http://me:a'b<c@h", "http://me:REDACTED@h"),
            ("http://me:123@h", "http://me:REDACTED@h"),
            (
                "quay.io/etcd:v3@sha256:ab nginx:1@sha256:ab",
                "quay.io/etcd:v3@sha256:ab nginx:1@sha256:ab",
            ),
            ("ssh://git@h/x git@h:x", "ssh://git@h/x git@h:x"),
            ("a=b c=d", "a=b c=d"),
            ("", ""),
            ("  two  blanks ", "  two  blanks "),
            ("-----BEGIN RSA PRIVATE KEY-----\nhunter2", "REDACTED"),
        ] {
            assert_eq!(mask_text(text), masked);
        }
    }

    /// Checks that `secret`, put in place of `REDACTED`, is the only part that is masked.
    fn assert_masks(secret: &str, masked: &str) {
        assert_eq!(mask_text(&masked.replace("REDACTED", secret)), masked);
    }

    #[test]
    fn a_token_before_a_colon_is_masked() {
        let token = "sk_live_0123456789ab";
        let url = format!("https://{token}:x-oauth-basic@host");
        assert_eq!(mask_text(&url), "https://REDACTED:REDACTED@host");
        assert_masks(token, "curl -u REDACTED: https://REDACTED:@host");
        assert_masks(token, "curl -uREDACTED: --user=REDACTED:");
        assert_masks("x", "curl -u nineteen_characters:REDACTED -u me:");
    }

    #[test]
    fn secrets_in_escaped_quotes_are_masked() {
        for secret in ["x", "a b,c", r#"a\\\"b"#, r"a\$b"] {
            assert_masks(secret, r#"curl -d "{\"password\":\"REDACTED\"}" h"#);
            assert_masks(secret, r#"curl --data="{\"a\":1,\"pw\":\"REDACTED\"}""#);
        }
        assert_masks("x", r#"sh -c "app --token \"REDACTED\" \$HOME""#);
        assert_masks("x", r#"app "C:\dir\" --token REDACTED"#);
    }

    #[test]
    fn headers_without_a_space_are_masked() {
        for secret in ["hunter2", "Bearer aGk="] {
            assert_masks(secret, r#"curl -H "X-Api-Key:REDACTED" auth:80/x"#);
            assert_masks(secret, "curl -sH 'Authorization:REDACTED' h");
            assert_masks(secret, "wget --header='X-Api-Key:REDACTED' h");
        }
    }

    #[test]
    fn punctuation_does_not_end_a_secret_argument() {
        for secret in ["ab,cd", "ab?cd", "a,?b=c"] {
            assert_masks(secret, "app --password=REDACTED --hosts=a,b");
            assert_masks(secret, "app --password REDACTED;ls");
            assert_masks(secret, "mysql -pREDACTED db");
            assert_masks(secret, "curl -u me:REDACTED h");
        }
    }

    #[test]
    fn ordinary_values_stay_visible() {
        for text in [
            r#"curl -d "{\"user\": \"a b\"}" -H Accept:text/html"#,
            "docker -H auth:2375 run -v secrets:/run token-service:latest",
            "mount -o password=REDACTED,ro",
            "--token=REDACTED,--port=1",
            "token: REDACTED,port: 1",
            "ps -u me,you",
        ] {
            assert_masks("x", text);
        }
    }

    #[test]
    fn pathological_input_neither_overflows_the_stack_nor_panics() {
        for text in [
            "=".repeat(1 << 20),
            "'a=\"".repeat(10_000),
            "é'=ü".to_owned(),
            "[".repeat(1 << 16),
            "://a:b".repeat(1 << 16),
        ] {
            mask_text(&text);
        }
    }
}
