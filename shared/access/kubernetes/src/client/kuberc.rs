// SPDX-License-Identifier: Apache-2.0

//! Keeps the login from running a credential plugin that kubectl would refuse. From Kubernetes 1.35, users
//! restrict these plugins with `credentialPluginPolicy` in kubectl's preferences file, kuberc.

use std::io::ErrorKind;
use std::path::PathBuf;

use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Preference {
    credential_plugin_policy: Option<String>,
    credential_plugin_allowlist: Option<Vec<AllowlistEntry>>,
}

#[derive(Deserialize)]
struct AllowlistEntry {
    /// Kubernetes 1.35 calls this field `name`.
    #[serde(alias = "name")]
    command: String,
}

/// Checks that the user's kuberc allows `program`. A policy that cannot be read allows nothing.
pub fn check(program: &str) -> Result<(), String> {
    let explicit_path = std::env::var_os("KUBERC").filter(|path| !path.is_empty());
    let disabled = explicit_path.as_ref().is_some_and(|path| path == "off")
        || std::env::var("KUBECTL_KUBERC").is_ok_and(|value| value.eq_ignore_ascii_case("false"));
    if disabled {
        return Ok(());
    }
    let default = || Some(etcetera::home_dir().ok()?.join(".kube/kuberc"));
    let Some(path) = explicit_path.clone().map(PathBuf::from).or_else(default) else {
        return Ok(());
    };
    let allowed = match std::fs::read_to_string(&path) {
        Ok(text) => allows(&text, program),
        Err(error) if error.kind() == ErrorKind::NotFound && explicit_path.is_none() => Ok(true),
        Err(error) => Err(error.to_string()),
    };
    match allowed {
        Ok(true) => Ok(()),
        Ok(false) => Err(format!(
            "credentialPluginPolicy in {path:?} does not allow the credential plugin"
        )),
        Err(why) => Err(format!(
            "cannot read the credential plugin policy in {path:?}: {why}"
        )),
    }
}

/// Whether every YAML document in the file allows `program`.
fn allows(kuberc: &str, program: &str) -> Result<bool, String> {
    // The parser's own message quotes the file, and a kubectl alias in it can contain a token.
    let documents: Vec<Preference> =
        serde_saphyr::from_multiple(kuberc).map_err(|error| match error.location() {
            Some(location) => format!("line {} is not valid", location.line()),
            None => "it is not valid YAML".to_owned(),
        })?;
    // A bare name and a full path match if PATH leads from one to the other. Links are not followed.
    let resolved = which::which(program).ok();
    let matches = |entry: &AllowlistEntry| {
        entry.command == program
            || (resolved.is_some() && which::which(&entry.command).ok() == resolved)
    };
    let mut allowed = true;
    for document in &documents {
        let policy = document.credential_plugin_policy.as_deref().unwrap_or("");
        match (policy, &document.credential_plugin_allowlist) {
            ("" | "AllowAll", None) => {}
            ("DenyAll", None) => allowed = false,
            ("Allowlist", list) => allowed = allowed && list.iter().flatten().any(matches),
            (_, Some(_)) => {
                return Err("credentialPluginAllowlist requires the policy Allowlist".to_owned());
            }
            (_, None) => return Err(format!("{policy:?} is not AllowAll, DenyAll or Allowlist")),
        }
    }
    Ok(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_policy_decides_which_plugins_run() {
        let sh = which::which("sh").unwrap().display().to_string();
        let list = |entry| {
            format!("credentialPluginPolicy: Allowlist\ncredentialPluginAllowlist: [{{{entry}}}]")
        };
        for (kuberc, program, allowed) in [
            ("", "sh", Some(true)),
            ("# empty\n", "sh", Some(true)),
            ("kind: Preference\naliases: []", "sh", Some(true)),
            ("credentialPluginPolicy: AllowAll", "sh", Some(true)),
            (
                "\u{feff}credentialPluginPolicy: DenyAll\r\n",
                "sh",
                Some(false),
            ),
            (
                "kind: Preference\n---\ncredentialPluginPolicy: DenyAll",
                "sh",
                Some(false),
            ),
            (&list("name: sh"), "sh", Some(true)),
            (&list("command: sh"), &sh, Some(true)),
            (&list("command: sh"), "/elsewhere/sh", Some(false)),
            (
                &list("command: not-installed"),
                "also-not-installed",
                Some(false),
            ),
            ("credentialPluginPolicy: denyall", "sh", None),
            ("credentialPluginAllowlist: [{name: sh}]", "sh", None),
            ("credentialPluginPolicy: [", "sh", None),
        ] {
            assert_eq!(
                allows(kuberc, program).ok(),
                allowed,
                "{kuberc:?} for {program}"
            );
        }
    }
}
