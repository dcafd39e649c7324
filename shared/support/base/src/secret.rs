// SPDX-License-Identifier: Apache-2.0
//! Decides from the name of a variable, label or option whether its value is a secret.

/// Substrings that mark a name's value as a secret. They can span whole words, as in `API_KEY_ID`.
const SECRET_SUBSTRINGS: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "passcode",
    "passwort",
    "pswd",
    "pwd",
    "secret",
    "token",
    "apikey",
    "accesskey",
    "privatekey",
    "credential",
    "bearer",
    "jwt",
    "signature",
    "basicauth",
    "htpasswd",
    // These two are the password settings of Redis.
    "requirepass",
    "masterauth",
];

/// Markers that count only as whole words, so that `auth` does not match `author`.
const SECRET_WORDS: &[&str] = &[
    "pat",
    "pin",
    "psk",
    "psw",
    "salt",
    "auth",
    "authorization",
    "cookie",
    "cred",
    "creds",
    "sig",
];

/// Words that end in "pass" and are not a password, unlike `dbpass` and `storepass`.
const NOT_PASSWORDS: &[&str] = &["askpass", "bypass", "compass", "multipass", "overpass"];

/// A name that ends with one of these words holds a location instead of a secret.
const LOCATION_WORDS: &[&str] = &["file", "path", "dir", "folder"];

/// The ends of the names of etcd's and Kubernetes' settings that have a marker, but no secret.
const PUBLIC_ENDINGS: &[&[&str]] = &[
    &["initial", "cluster", "token"],
    &["client", "cert", "auth"],
    &["token", "ttl"],
    &["secrets", "encryption"],
    &["secrets", "encryption", "provider"],
    &["enable", "bootstrap", "token", "auth"],
    &["anonymous", "auth"],
    &["authorization", "mode"],
];

/// Whether `name` has one of the markers above or a word that ends in "pw" or "pass", or its last word is
/// "key". Locations, such as `PASSWORD_FILE` and the shell's `PWD`, are not secrets.
pub fn is_secret(name: &str) -> bool {
    let spaced = split_camel_case(name);
    let words: Vec<&str> = spaced
        .split(|c: char| !c.is_alphabetic())
        .filter(|word| !word.is_empty())
        .collect();
    let last = words.last().copied().unwrap_or_default();
    let name = name.to_lowercase();
    let is_working_directory = matches!(name.as_str(), "pwd" | "oldpwd");
    let is_public = PUBLIC_ENDINGS.iter().any(|it| words.ends_with(it));
    if LOCATION_WORDS.contains(&last) || is_working_directory || is_public {
        return false;
    }
    // A marker must not begin inside one word and end in the next, as "pwd" would in `http-wd`.
    let starts_word =
        |part: &str| (0..words.len()).any(|at| words[at..].concat().starts_with(part));
    SECRET_SUBSTRINGS
        .iter()
        .any(|part| name.contains(part) || starts_word(part))
        || words.iter().any(|word| SECRET_WORDS.contains(word))
        || words.iter().any(|word| {
            word.ends_with("pw") || (word.ends_with("pass") && !NOT_PASSWORDS.contains(word))
        })
        || last == "key"
}

/// Splits camel case and converts it to lower case, so that `AccountKey` becomes `account key`.
fn split_camel_case(name: &str) -> String {
    let mut spaced = String::with_capacity(name.len() + 4);
    let mut was_lower = false;
    for c in name.chars() {
        if was_lower && c.is_uppercase() {
            spaced.push(' ');
        }
        was_lower = c.is_lowercase();
        spaced.extend(c.to_lowercase());
    }
    spaced
}

#[cfg(test)]
mod tests {
    use super::is_secret;

    #[test]
    fn secret_names_are_recognised() {
        for name in [
            "DB_PASSWORD",
            "--api-key",
            "MYSQL_PASS",
            "REDIS_PW",
            "LDAP_ROOTPW",
            "DBPASS",
            "DB_PASS2",
            "NEXUS_PSW",
            "VPN_IPSEC_PSK",
            "-storepass",
            "SSH_KEY",
            "Authorization",
            "app.secret",
            "dbPassword",
            "HTTP_AUTH",
            "AccountKey",
            "dbPass",
            "--requirepass",
            "traefik.http.middlewares.x.basicauth.users",
            "sig",
            "K3S_TOKEN",
            "AWS_ACCESS_KEY_ID",
            "api.key.primary",
        ] {
            assert!(is_secret(name), "{name}");
        }
        for name in [
            "PATH",
            "org.opencontainers.image.authors",
            "--key-file",
            "TOKEN_FILE",
            "PWD",
            "COMPASS",
            "PROXY_BYPASS",
            "PGPASSFILE",
            "KEYBOARD",
            "tokenPath",
            "MONKEY",
            "--stop-signal",
            "ETCD_INITIAL_CLUSTER_TOKEN",
            "--peer-client-cert-auth",
            "",
        ] {
            assert!(!is_secret(name), "{name}");
        }
    }
}
