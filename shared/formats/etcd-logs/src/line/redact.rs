// SPDX-License-Identifier: Apache-2.0

//! Removes secrets and terminal control characters from text before it is printed.

use base::human::controls_terminal;
use base::secret::is_secret;

/// The longest piece of a log line that is shown, in characters.
const MAX_SHOWN_CHARS: usize = 400;

/// Redacts a setting's value. `name` is its flag without the leading dashes. Any name that suggests a secret
/// hides the whole value, because images add their own settings, such as Bitnami's `ETCD_ROOT_PASSWORD`.
pub fn redact_setting(name: &str, value: &str) -> String {
    if is_secret_setting(name) && !value.is_empty() || is_login(name, value) {
        return "[removed]".to_owned();
    }
    hide_secret_values(&hide_user_info(value))
}

/// Makes `text` safe to print. The result is one line of bounded length without passwords or keys, and
/// without control characters, which a terminal would execute.
pub fn sanitize(text: &str) -> String {
    let printable: String = text
        .chars()
        .map(|c| match c {
            '\t' | '\n' | '\r' => ' ',
            _ if controls_terminal(c) => char::REPLACEMENT_CHARACTER,
            _ => c,
        })
        .collect();
    // Hide URL passwords before truncating, which could cut off the `@` by which they are recognized.
    let mut out = hide_user_info(&printable);
    if let Some((end, _)) = out.char_indices().nth(MAX_SHOWN_CHARS) {
        out.truncate(end);
        out.push('…');
    }
    if let Some(pem_start) = out.find("-----BEGIN") {
        out.truncate(pem_start);
        out.push_str("[removed]");
    }
    hide_secret_values(&out)
}

/// Removes `user:password@` from URLs.
pub(crate) fn hide_user_info(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = base::url::split_after_scheme(rest) {
        out.push_str(before);
        rest = after;
        if let Some(user) = base::url::login(after).filter(|login| login.contains(':')) {
            out.push_str("[removed]");
            rest = after.strip_prefix(user).unwrap_or_default();
        }
    }
    out.push_str(rest);
    out
}

/// Removes the value after `password=`, `"secret":` and the like.
fn hide_secret_values(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut processed_bytes = 0;
    while let Some(value_start) = next_secret_value(text, processed_bytes) {
        let before_value = text.get(processed_bytes..value_start);
        let Some((before_value, value)) = before_value.zip(text.get(value_start..)) else {
            break;
        };
        let end = match before_value.chars().next_back() {
            // A quoted secret can contain spaces and commas. In an empty value (`""`), no quote is open.
            Some(quote @ ('"' | '\'')) if !before_value.ends_with("\"\"") => {
                let mut offsets = value.match_indices(quote).map(|(offset, _)| offset);
                offsets.find(|offset| !value[..*offset].ends_with('\\'))
            }
            _ => {
                value.find(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ',' | '&' | ')'))
            }
        };
        let length = end.unwrap_or(value.len());
        out.push_str(before_value);
        if length > 0 {
            out.push_str("[removed]");
        }
        processed_bytes = value_start + length;
    }
    out.push_str(text.get(processed_bytes..).unwrap_or_default());
    out
}

/// Returns the offset at which the value of the next secret begins. The search starts at `from`.
fn next_secret_value(text: &str, from: usize) -> Option<usize> {
    let mut start = from;
    loop {
        start += text.get(start..)?.find(is_name_char)?;
        let (before, rest) = text.split_at_checked(start)?;
        let (name, after) = rest.split_at(rest.find(|c| !is_name_char(c)).unwrap_or(rest.len()));
        start += name.len();
        if let Some(value) = value_after_name(text, start)
            && (names_secret(before, name, after) || is_login(name, value))
        {
            return Some(text.len() - value.len());
        }
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// Applies [`is_secret`] to a word of a log line, where not every word before a colon is a name.
fn names_secret(before: &str, name: &str, after: &str) -> bool {
    let previous_word = before
        .rsplit(|c| !is_name_char(c))
        .find(|it| !it.is_empty());
    let previous_word = previous_word.unwrap_or_default();
    let has_port = after
        .strip_prefix(':')
        .is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    match name.to_ascii_lowercase().as_str() {
        // etcdctl accepts `--user NAME:PASSWORD`.
        "--user" => true,
        // A token of k3s or RKE2 has the form `K10HASH::server:PASSWORD`.
        "server" | "node" => before.ends_with("::"),
        // etcd logs `"variable-name":"NAME","variable-value":"VALUE"`.
        "variable-value" => is_secret(previous_word),
        // Alone, this is a key in the database or the path of a TLS key.
        "key" | "--key" => {
            ["secret", "access", "private", "api"].contains(&&*previous_word.to_ascii_lowercase())
                && before.ends_with(' ')
        }
        // The errors of etcd's package `auth` begin like this.
        "auth" if after.starts_with(": ") => false,
        // This is the end of a path in an error, or a host.
        _ if after.starts_with(':') && before.ends_with('/') || has_port && name.contains('.') => {
            false
        }
        _ => is_secret(name),
    }
}

/// Whether `value` begins with `NAME:PASSWORD` for a setting such as `ETCDCTL_USER`.
fn is_login(name: &str, value: &str) -> bool {
    let last_word = name.rsplit(['-', '_', '.']).next().unwrap_or_default();
    // Kubernetes logs users such as `system:node:n1`.
    last_word.eq_ignore_ascii_case("user")
        && last_word != name
        && value.trim_start_matches(is_name_char).starts_with(':')
}

/// Returns the rest of `text` from the value that follows a secret's name, as in `"password": "VALUE"`.
fn value_after_name(text: &str, name_end: usize) -> Option<&str> {
    let (before, after) = text.split_at_checked(name_end)?;
    let after_quote = after.trim_start_matches(['\\', '"', '\'']);
    let after_separator = match after_quote.trim_prefix(' ').strip_prefix(['=', ':']) {
        Some(rest) => rest,
        None => separate_flag_value(before, after)?,
    };
    let value = after_separator.trim_start_matches([' ', '\\', '"', '\'']);
    // In an Authorization header, the secret follows the name of the scheme.
    match value.split_once(' ') {
        Some((scheme, rest))
            if ["bearer", "basic"]
                .iter()
                .any(|it| scheme.eq_ignore_ascii_case(it)) =>
        {
            Some(rest)
        }
        _ => Some(value),
    }
}

/// Returns the text that starts at VALUE in `--password VALUE` or `"--password","VALUE"`. `before`
/// ends with the secret's name, and `after` is the rest of the line.
fn separate_flag_value<'t>(before: &str, after: &'t str) -> Option<&'t str> {
    // After a flag, these words are part of a sentence and not its value, as in "--token is required".
    const PROSE: [&str; 6] = ["is ", "to ", "or ", "and ", "must ", "flag "];
    let value = after
        .strip_prefix(' ')
        .or_else(|| after.strip_prefix("\",\""))?
        .trim_start();
    let flag = before.rsplit(|c| !is_name_char(c)).next()?;
    let is_value = !value.starts_with("--") && !PROSE.iter().any(|word| value.starts_with(word));
    (flag.starts_with("--") && is_value).then_some(value)
}

/// `name` is a flag of etcd without the leading dashes.
pub fn is_secret_setting(name: &str) -> bool {
    // This one holds a token type and key paths (server/etcdmain/help.go).
    name != "auth-token" && is_secret(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_and_control_characters_are_removed() {
        assert_eq!(
            sanitize("dial https://root:hunter2@10.0.0.1:2379/x"),
            "dial https://[removed]@10.0.0.1:2379/x"
        );
        assert_eq!(
            sanitize(r#"{"user":"root","password":"hunter2","a":1}"#),
            r#"{"user":"root","password":"[removed]","a":1}"#
        );
        assert_eq!(
            sanitize("--password=hunter2 --name=m1"),
            "--password=[removed] --name=m1"
        );
        assert_eq!(
            sanitize("Authorization: Bearer hunter2"),
            "Authorization: Bearer [removed]"
        );
        assert_eq!(sanitize("password='a b,c' d"), "password='[removed]' d");
        assert_eq!(sanitize(r"--user 'root:a\' b' d"), "--user '[removed]' d");
        assert_eq!(sanitize("a\u{1b}[31mred\u{7}"), "a\u{fffd}[31mred\u{fffd}");
        assert_eq!(
            sanitize("key -----BEGIN EC PRIVATE KEY----- abc"),
            "key [removed]"
        );
    }

    #[test]
    fn a_name_is_masked_by_its_words_with_any_separator_or_case() {
        for name in [
            "K3S_TOKEN",
            "RKE2_TOKEN",
            "AWS_SECRET_ACCESS_KEY",
            "AWS_SESSION_TOKEN",
            "ETCD_S3_SECRET_KEY",
            "--etcd-s3-access-key",
            "s3.accessKeyId",
            "sessionToken",
            "Secret Key",
            "invalid auth token",
        ] {
            for form in ["'N=V' is not a flag", r#"{"N":"V"}"#, "N: V", "N = V"] {
                let line = |value| form.replace('V', value).replacen('N', name, 1);
                assert_eq!(sanitize(&line("hunter2")), line("[removed]"));
            }
        }
        for line in [
            r#"{"variable-name":"ETCD_DISCOVERY_PASSWORD","variable-value":"hunter2"}"#,
            "ETCDCTL_USER=root:hunter2",
            "K10abc::server:hunter2",
            "--session_token hunter2",
        ] {
            assert!(!sanitize(line).contains("hunter2"), "{line}");
        }
    }

    #[test]
    fn what_a_diagnosis_needs_is_not_masked() {
        for line in [
            "--initial-cluster-token=prod --key-file /pki/a.key --client-cert-auth=true",
            r#"{"variable-name":"ETCD_INITIAL_CLUSTER_TOKEN","variable-value":"prod"}"#,
            r#"{"request":"key:\"/registry/secrets/a/b\" limit:1","user":"system:admin"}"#,
            "cert = /pki/a.crt, key = /pki/a.key, client-cert-auth = true",
            "open /var/lib/rancher/k3s/server/token: no such file",
            "dial tcp auth.example.com:2379: refused",
            "auth: user name is empty",
        ] {
            assert_eq!(sanitize(line), line);
        }
    }

    #[test]
    fn a_settings_name_tells_whether_its_value_is_secret() {
        for (name, value, want) in [
            ("root-password", "hunter2", "[removed]"),
            ("discovery-password", "hunter2", "[removed]"),
            ("s3-secret-key", "hunter2", "[removed]"),
            ("discovery-token", "hunter2", "[removed]"),
            ("s3-access_key", "hunter2", "[removed]"),
            ("discovery-user", "root:hunter2", "[removed]"),
            ("auth-token", "simple", "simple"),
            ("client-cert-auth", "true", "true"),
            ("root-password", "", ""),
            (
                "endpoints",
                "http://a:1,http://me:p,a's)s@b:2",
                "http://a:1,http://[removed]@b:2",
            ),
            ("initial-cluster-token", "etcd-cluster-1", "etcd-cluster-1"),
            ("key-file", "/pki/server.key", "/pki/server.key"),
            (
                "discovery-proxy",
                "http://me:hunter2@proxy:3128",
                "http://[removed]@proxy:3128",
            ),
            (
                "initial-cluster",
                "a=https://10.0.0.1:2380,b=https://10.0.0.2:2380",
                "a=https://10.0.0.1:2380,b=https://10.0.0.2:2380",
            ),
        ] {
            assert_eq!(redact_setting(name, value), want, "{name}");
        }
    }

    #[test]
    fn a_url_that_is_cut_does_not_show_its_password() {
        for padding in 370..MAX_SHOWN_CHARS {
            let line = "x".repeat(padding) + " https://root:ZZZZZZZZ@host";
            assert!(!sanitize(&line).contains('Z'), "{padding}");
        }
    }

    #[test]
    fn a_slash_in_a_password_is_not_a_path() {
        assert_eq!(
            sanitize("https://root:a/b+c@host/x"),
            "https://[removed]@host/x"
        );
        let image = "docker-pullable://registry:5000/etcd@sha256:12ab";
        assert_eq!(sanitize(image), image);
    }

    #[test]
    fn the_word_after_a_secret_flag_is_removed() {
        for line in [
            "k3s --token hunter2 --password 'hunter2' --name m1",
            r#"["--password","hunter2"]"#,
            "--token is required",
            "--password --name m1",
            "wrong password for root",
        ] {
            assert_eq!(sanitize(line), line.replace("hunter2", "[removed]"));
        }
    }

    #[test]
    fn ordinary_text_passes_unchanged() {
        let line = "failed to reach the peerURL(https://10.0.0.3:2380) of member 7b57c1f4d5e77649";
        assert_eq!(sanitize(line), line);
        assert_eq!(
            sanitize(&"x".repeat(500)).chars().count(),
            MAX_SHOWN_CHARS + 1
        );
    }
}
