// SPDX-License-Identifier: Apache-2.0

//! Finds the credentials in a URL that is part of free text, and that a URL parser might reject.

use std::borrow::Cow;
use std::sync::{PoisonError, RwLock};

/// The scan ends after this many further `://`, so that a long list of URLs takes linear time.
const MAX_SCHEMES: usize = 16;
const LIST_SEPARATORS: [char; 5] = [',', ';', '|', '=', '?'];
/// What follows the quote that ends a string.
const AFTER_STRING: [char; 7] = [',', ':', ';', '}', ']', ')', '>'];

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

/// The addresses with a password that the user gave in place of file names.
static GIVEN_ADDRESSES: RwLock<Vec<String>> = RwLock::new(Vec::new());

/// Keeps the password out of all later output if `name`, which names no file, is an address with a login.
pub fn note_missing_file(name: &str) {
    // `MEMBER:/PATH` and a Windows drive have a colon too.
    let is_address = name.contains("://")
        || name
            .split_once(':')
            .is_some_and(|(user, rest)| !user.contains('/') && !rest.starts_with(['/', '\\']));
    if is_address && password(name).is_some() {
        let given = GIVEN_ADDRESSES.write();
        given
            .unwrap_or_else(PoisonError::into_inner)
            .push(name.to_owned());
    }
}

/// Hides the passwords of the addresses that were passed to [`note_missing_file`].
pub fn hide_given_passwords(text: &str) -> Cow<'_, str> {
    let given = GIVEN_ADDRESSES
        .read()
        .unwrap_or_else(PoisonError::into_inner);
    let mut text = Cow::Borrowed(text);
    for address in given.iter() {
        text = hide_quoted_password(address, &hide_password_of(address, &text)).into();
    }
    text
}

/// Hides what stands between the user and the host of `address`. A message may have escaped the password for
/// a shell or for JSON, or normalized it as a path, so its own text is not searched for.
fn hide_quoted_password(address: &str, text: &str) -> String {
    let (Some(password), Some((login, host))) = (password(address), address.rsplit_once('@'))
    else {
        return text.to_owned();
    };
    let is_foreign = |c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '-';
    let user = login[..login.len() - password.len() - 1]
        .rsplit(is_foreign)
        .next();
    let start = format!("{}:", user.unwrap_or_default());
    let end = format!("@{}", host.split(is_foreign).next().unwrap_or_default());
    // No escape takes more than eight bytes for one.
    let longest = 8 * password.len();
    let mut hidden = String::new();
    for part in text.split_inclusive(&end) {
        let before = part.strip_suffix(&end).unwrap_or_default();
        let mut starts = before.match_indices(&start).map(|(at, _)| at + start.len());
        match starts.find(|at| before.len() - at <= longest) {
            Some(at) if !before.ends_with(":…") => hidden.extend([&before[..at], "…", &end]),
            _ => hidden.push_str(part),
        }
    }
    hidden
}

/// Hides the passwords in one of our own messages. Its URLs end at a space, so that a command such as
/// `--endpoints https://host:2379 --ssh me@host` stays as it is.
pub fn hide_passwords(message: &str) -> String {
    let mut hidden = String::new();
    for word in hide_given_passwords(message).split_inclusive(char::is_whitespace) {
        let mut rest = word;
        while let Some((before, after_scheme)) = split_after_scheme(rest) {
            hidden.push_str(before);
            rest = after_scheme;
            if let Some(login) = login(after_scheme)
                && let Some((user, _)) = login.split_once(':')
            {
                hidden.extend([user, ":…"]);
                rest = &after_scheme[login.len()..];
            }
        }
        hidden.push_str(rest);
    }
    hidden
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
    // A password can have spaces. After what may be a port, only the end of a quoted string rules that out.
    if let Some((first, rest)) = text[..at].split_once(char::is_whitespace) {
        let is_password = starts_with_password(first) && !first.ends_with(':');
        let mut after_quotes = text[..at].split('"').skip(1);
        let is_in_doubt = may_start_with_password(first)
            && !after_quotes.any(|next| next.starts_with(AFTER_STRING));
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
            '"' => next.starts_with(AFTER_STRING),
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

/// Like [`starts_with_password`], but also true if a number follows the colon. Nothing tells a host and its
/// port from a user whose password begins with digits.
fn may_start_with_password(word: &str) -> bool {
    word.split_once(':')
        .is_some_and(|(name, _)| !name.contains(['/', '"', '[']))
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
            "2379 ab",
            "443/a?b",
            "12 a:b",
            "12:a b",
            "12: ab",
            "12\" ab",
            "12 a\"b",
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
                "\": refused for me@host",
            ] {
                assert_eq!(login(&format!("{address}{rest}")), None, "{address}{rest}");
            }
        }
    }

    #[test]
    fn a_user_can_look_like_a_host() {
        for expected in ["first.last:12/a?b", "first.last:12 ab", "localhost:2379 ab"] {
            assert_eq!(login(&format!("{expected}@host")), Some(expected));
        }
    }

    #[test]
    fn a_message_loses_its_passwords_and_keeps_its_commands() {
        assert_eq!(
            hide_passwords("cannot read \"https://me:a/b@host/x\": no such file"),
            "cannot read \"https://me:…@host/x\": no such file"
        );
        for command in [
            "--endpoints https://10.0.0.1:2379 --ssh me@host",
            "--docker-host ssh://root@a:22,n2=ssh://root@b --ssh me@a:22,me@b",
            "--image registry:5000/etcd@sha256:12",
        ] {
            assert_eq!(hide_passwords(command), command);
        }
    }

    #[test]
    fn a_given_address_is_hidden_however_it_is_quoted() {
        for address in ["https://anna:Z 'Z\"Z//Z@one/x", "ben:Z\\Z@Z@two"] {
            note_missing_file(address);
            let normalized = address.replace("//", "/");
            for quoted in [
                format!("{address:?}"),
                crate::shell::quote(address),
                normalized,
            ] {
                let hidden = hide_passwords(&format!("cannot read {quoted}: no such file"));
                assert!(!hidden.contains('Z') && hidden.contains(":…@"), "{hidden}");
            }
        }
        note_missing_file("cp1:/backups/a@b");
        assert_eq!(hide_passwords("cp1:/backups/a@b"), "cp1:/backups/a@b");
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
