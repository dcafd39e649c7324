// SPDX-License-Identifier: Apache-2.0

//! Finds the credentials in a URL that is part of free text, and that a URL parser might reject.

/// The scan ends after this many further `://`, so that a long list of URLs takes linear time.
const MAX_SCHEMES: usize = 16;
const LIST_SEPARATORS: [char; 5] = [',', ';', '|', '=', '?'];
/// These are taken for a port even if an `@` follows. Any other number may be the start of a password.
const COMMON_PORTS: [&str; 12] = [
    "80", "443", "2379", "2380", "2381", "6443", "8080", "8443", "9090", "9200", "9345", "10250",
];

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

/// Splits the text after its first `://`, in which JSON may have escaped the slashes once or several times.
pub fn split_after_scheme(text: &str) -> Option<(&str, &str)> {
    fn after_slash(text: &str) -> Option<&str> {
        text.trim_start_matches('\\').strip_prefix('/')
    }
    let rest = text
        .match_indices(':')
        .find_map(|(at, _)| after_slash(after_slash(&text[at + 1..])?))?;
    Some(text.split_at(text.len() - rest.len()))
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
    // `a:12/b@c` is either a host with a path or a login. In doubt, it is hidden.
    let may_have_password = authority.contains(':') && !authority.starts_with('[');
    let query = url
        .find('?')
        .filter(|&at| at > authority.len() && !may_start_with_password(url));
    let searched = if may_have_password {
        &url[..query.unwrap_or(url.len())]
    } else {
        authority
    };
    let mut ends = searched.rmatch_indices('@').map(|(at, _)| at);
    Some(&url[..ends.find(|&at| !url[at..].starts_with("@sha256:"))?])
}

/// Cuts the text at a space, at the end of a quoted string, or at the next URL of a list.
/// Returns `None` if no `@` is near.
fn rest_of_url(text: &str) -> Option<&str> {
    let mut rests = std::iter::successors(Some(text), |it| Some(split_after_scheme(it)?.1));
    let text = &text[..text.len() - rests.nth(MAX_SCHEMES + 1).map_or(0, str::len)];
    let at = text.find('@')?;
    // A password can have spaces. A sentence after an address is recognized by the colon that follows it.
    if let Some((first, rest)) = text[..at].split_once(char::is_whitespace) {
        let is_password = starts_with_password(first) && !first.ends_with(':');
        let is_in_doubt = may_start_with_password(first)
            && first.matches(':').count() == 1
            && !text[..at].contains('"')
            && !rest.contains(':');
        if !(is_password || is_in_doubt) || text[..at].contains('\n') || rest.contains("://") {
            return None;
        }
    }
    let word = &text[..text[at..]
        .find(char::is_whitespace)
        .map_or(text.len(), |it| at + it)];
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

/// Like [`starts_with_password`], but also true if what looks like a port follows a name that may be a user's.
fn may_start_with_password(word: &str) -> bool {
    let Some((name, rest)) = word.split_once(':') else {
        return false;
    };
    let number = rest.split(|c: char| !c.is_alphanumeric()).next();
    let is_host = name == "localhost" || name.contains(['.', '/', '"', '[']);
    starts_with_password(word) || !is_host && !COMMON_PORTS.contains(&number.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_can_contain_the_characters_that_end_a_url() {
        for password in [
            "a b  c",
            "12/b",
            "12 ab",
            "12/a?b",
            " ab",
            "a@b/c",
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
            "host:2379/path?a=b",
            "10.0.0.1:12379",
            "localhost:12379/path?a=b",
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
    fn the_slashes_can_be_escaped() {
        for scheme in ["a: https://", r"https:\/\/", r"https:\\/\\/"] {
            assert_eq!(
                split_after_scheme(&format!("{scheme}me:x@host")),
                Some((scheme, "me:x@host"))
            );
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
