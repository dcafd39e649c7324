// SPDX-License-Identifier: Apache-2.0

//! Finds the credentials in a URL that is part of free text, and that a URL parser might reject.

/// The scan ends after this many further `://`, so that a long list of URLs takes linear time.
const MAX_SCHEMES: usize = 16;
const LIST_SEPARATORS: [char; 5] = [',', ';', '|', '=', '?'];

/// Returns the password of a value that is one whole address, with or without a scheme.
fn password(address: &str) -> Option<&str> {
    let (login, _) = address.rsplit_once('@')?;
    let (_, rest) = login.split_once(':')?;
    match rest.strip_prefix("//") {
        Some(login) => Some(login.split_once(':')?.1),
        None => Some(rest),
    }
}

/// Hides the password of `address` wherever `text` quotes it.
pub fn hide_password_of(address: &str, text: &str) -> String {
    match password(address) {
        Some(password) => text.replace(&format!(":{password}@"), ":…@"),
        None => text.to_owned(),
    }
}

/// Returns the `user[:password]` at the start of the text that follows a URL's `://`.
pub fn login(after_scheme: &str) -> Option<&str> {
    let url = rest_of_url(after_scheme)?;
    let mut slashes = url.match_indices('/').map(|(index, _)| index);
    let path = slashes.find(|&index| {
        let mut starts = index.saturating_sub(2)..index;
        !starts.any(|start| url.as_bytes()[start..].starts_with(b"://"))
    });
    let authority = &url[..path.unwrap_or(url.len())];
    // The text before the first slash is either `host:port` or the start of `user:pass/word@host`.
    let is_host = authority.starts_with('[')
        || (authority.split_once(':')).is_none_or(|(_, port)| port.parse::<u16>().is_ok());
    let (login, _) = (authority.rsplit_once('@')).or(url.rsplit_once('@').filter(|_| !is_host))?;
    Some(login)
}

/// Cuts the text at a space, at the end of a quoted string, or at the next URL of a list.
/// Returns `None` if no `@` is near.
fn rest_of_url(text: &str) -> Option<&str> {
    let limit = text.match_indices("://").nth(MAX_SCHEMES);
    let text = limit.map_or(text, |(index, _)| &text[..index]);
    let at = text.find('@')?;
    let word = text
        .split(char::is_whitespace)
        .next()
        .filter(|word| word.len() > at)?;
    // What is certainly a password can contain anything up to its `@`.
    let start = if starts_with_password(word) { at } else { 0 };
    let mut is_list = false;
    let end = word[start..].char_indices().find(|&(offset, c)| {
        let next = &word[start + offset + c.len_utf8()..];
        is_list |= LIST_SEPARATORS.contains(&c);
        match c {
            '"' => next.starts_with([',', ':', ';', '}', ']', ')', '>']),
            ':' => is_list && next.starts_with("//"),
            _ => false,
        }
    });
    Some(end.map_or(word, |(offset, _)| &word[..start + offset]))
}

/// Whether the first colon follows a name, and is not followed by a port.
fn starts_with_password(word: &str) -> bool {
    word.split_once(':').is_some_and(|(name, rest)| {
        let port = rest.split(|c: char| !c.is_alphanumeric()).next();
        !name.contains(['/', '"', '['])
            && !name.contains(LIST_SEPARATORS)
            && port.is_none_or(|port| port.parse::<u16>().is_err())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_can_contain_the_characters_that_end_a_url() {
        for password in [
            "a://b",
            "//b",
            "12://b",
            "a@b://c",
            "a,http://b",
            "a\"b",
            "a\\\"b",
            "a\",\"b",
            "12\"b",
            "a@b\"c",
            "a/b\"c",
            "\"",
            "12\"",
        ] {
            let expected = format!("me:{password}");
            for rest in [
                "",
                ":2379/path",
                ",https://you:x@other",
                "\",\"caller\":\"v3@v3.5\"",
            ] {
                let text = format!("{expected}@host{rest}");
                assert_eq!(login(&text), Some(&*expected), "{text}");
            }
        }
    }

    #[test]
    fn an_at_sign_after_the_url_does_not_end_a_login() {
        for address in [
            "host",
            "host:2379",
            "[::1]:2379",
            "host:2379/path",
            "/run/etcd",
        ] {
            for rest in [
                r#"","caller":"v3@v3.5""#,
                r#"\"","caller":"v3@v3.5""#,
                ",b=https://me:x@other",
                "/etcd@sha256:12",
                " me@host",
            ] {
                assert_eq!(login(&format!("{address}{rest}")), None, "{address}{rest}");
            }
        }
    }

    #[test]
    fn the_start_of_a_password_is_not_a_scheme() {
        for address in [
            "me:a://b@host",
            "--host=tcp://me:a://b@host",
            "ssh://me@host:22",
        ] {
            assert_eq!(
                hide_password_of(address, address),
                address.replace("a://b", "…")
            );
        }
    }
}
