// SPDX-License-Identifier: Apache-2.0

//! Finds the credentials in a URL that is part of free text, and that a URL parser might reject.

/// Returns the `user[:password]` at the start of the text that follows a URL's `://`.
pub fn login(after_scheme: &str) -> Option<&str> {
    // Stop at the next URL, to keep the scan linear.
    let text = after_scheme.split("://").next()?;
    // A password can contain commas, apostrophes and parentheses, so they do not end the URL.
    let url = text.split(|c: char| c.is_whitespace() || c == '"').next()?;
    let authority = url.split('/').next()?;
    if let Some((login, _)) = authority.rsplit_once('@') {
        return Some(login);
    }
    // The text before the first slash is either `host:port` or the start of `user:pass/word@host`.
    let (_, port) = authority.split_once(':')?;
    let is_host = authority.starts_with('[') || port.parse::<u16>().is_ok();
    let (login, _) = url.rsplit_once('@')?;
    (!is_host).then_some(login)
}
