// SPDX-License-Identifier: Apache-2.0

//! Reconstructs etcd's command line and environment from a pod's specification.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod};

use super::references::{References, Source};

/// Returns the container's variables, as the kubelet resolves them. An unknown value is a reference to itself, so
/// that [`is_resolved`] also rejects every value that is built from it.
pub(crate) fn environment(
    pod: &Pod,
    container: &Container,
    references: &References,
) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for from in container.env_from.iter().flatten() {
        let values = Source::of_variables(from).and_then(|it| references.0.get(&it));
        let prefix = from.prefix.as_deref().unwrap_or_default();
        variables.extend(
            values
                .into_iter()
                .flatten()
                .map(|(name, value)| (format!("{prefix}{name}"), value.clone())),
        );
    }
    for variable in container.env.iter().flatten() {
        let value = match &variable.value_from {
            None => Some(expand_variables(
                variable.value.as_deref().unwrap_or_default(),
                &variables,
                Expander::Kubelet,
            )),
            Some(from) => match Source::of_variable(from)
                .and_then(|(source, key)| Some(references.0.get(&source)?.get(&key)))
            {
                // The key is optional, or else the container does not start.
                Some(None) => continue,
                Some(value) => value.cloned(),
                None => from
                    .field_ref
                    .as_ref()
                    .and_then(|field| field_of(pod, &field.field_path)),
            },
        };
        variables.insert(
            variable.name.clone(),
            value.unwrap_or_else(|| format!("$({})", variable.name)),
        );
    }
    variables
}

/// Whether no variable or command is left in the value of a setting.
pub(super) fn is_resolved(value: &str) -> bool {
    !value.contains(['$', '`'])
}

fn field_of(pod: &Pod, path: &str) -> Option<String> {
    let status = pod.status.as_ref();
    match path {
        "metadata.name" => pod.metadata.name.clone(),
        "metadata.namespace" => pod.metadata.namespace.clone(),
        "spec.nodeName" => pod.spec.as_ref()?.node_name.clone(),
        "status.podIP" => status?.pod_ip.clone(),
        "status.hostIP" => status?.host_ip.clone(),
        "metadata.uid" => pod.metadata.uid.clone(),
        "spec.serviceAccountName" => pod.spec.as_ref()?.service_account_name.clone(),
        _ => {
            let (map, key) = match path.strip_suffix("']")?.split_once("['")? {
                ("metadata.labels", key) => (&pod.metadata.labels, key),
                ("metadata.annotations", key) => (&pod.metadata.annotations, key),
                _ => return None,
            };
            Some(
                map.as_ref()
                    .and_then(|it| it.get(key))
                    .cloned()
                    .unwrap_or_default(),
            )
        }
    }
}

/// Returns etcd's command line. If the container runs a script, it extracts the `etcd` command and adds
/// the script's assignments to `environment`.
pub(super) fn etcd_arguments(
    container: &Container,
    environment: &mut BTreeMap<String, String>,
) -> Vec<String> {
    let command = container.command.iter().flatten();
    let full_command: Vec<&String> = command.chain(container.args.iter().flatten()).collect();
    // A word that has whitespace and is not a flag is taken to be the script of `sh -c`.
    let script = full_command
        .iter()
        .find(|word| !word.starts_with('-') && word.contains(char::is_whitespace));
    let Some(script) = script else {
        return full_command
            .iter()
            .map(|word| expand_variables(word, environment, Expander::Kubelet))
            .collect();
    };
    // This only approximates shell syntax.
    let script = script.replace("\\\n", " ");
    let words: Vec<&str> = script
        .split_whitespace()
        .map(|word| word.trim_matches(['"', '\'']))
        .collect();
    for word in &words {
        if let Some((name, value)) = word.split_once('=')
            && name
                .chars()
                .all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
            && !value.contains("$(")
        {
            let value = expand_variables(
                value.trim_matches(['"', '\'', ';']),
                environment,
                Expander::Shell,
            );
            environment.insert(name.to_owned(), value);
        }
    }
    // `etcd` also occurs in paths and comments. Take the last one followed by a flag or by nothing.
    let start = (0..words.len()).rev().find(|&index| {
        let (word, next) = (words[index], words.get(index + 1));
        let is_etcd = !word.contains('=') && word.rsplit('/').next() == Some("etcd");
        let is_directory = words[..index]
            .last()
            .is_some_and(|flag| flag.ends_with("-dir"));
        is_etcd && !is_directory && next.is_none_or(|next| next.starts_with('-'))
    });
    // The command ends at the next shell operator. Without an `etcd` word, return the whole script.
    words[start.unwrap_or(0)..]
        .iter()
        .take_while(|word| start.is_none() || !matches!(**word, "||" | "&&" | "|" | "&" | ";"))
        // The closing quote of `--flag="value"` was trimmed above.
        .map(|word| word.replacen("=\"", "=", 1).replacen("='", "=", 1))
        .map(|word| expand_variables(&word, environment, Expander::Shell))
        .collect()
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Expander {
    /// Expands `$(NAME)`, and turns `$$` into `$`.
    Kubelet,
    /// Also expands `${NAME}`.
    Shell,
}

/// Leaves unknown variables unchanged.
pub(super) fn expand_variables(
    text: &str,
    variables: &BTreeMap<String, String>,
    expander: Expander,
) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        let enclosed = |open: char, close: char| after.strip_prefix(open)?.split_once(close);
        let reference = enclosed('(', ')')
            .or_else(|| enclosed('{', '}').filter(|_| expander == Expander::Shell));
        let known = reference.and_then(|(name, tail)| Some((variables.get(name)?.as_str(), tail)));
        // Without a known variable, keep the `$` and continue right after it.
        let (value, tail) = known.unwrap_or(("$", after.trim_prefix('$')));
        result.extend([before, value]);
        rest = tail;
    }
    result.push_str(rest);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_spellings_of_a_variable_are_replaced() {
        let variables = BTreeMap::from([("A".to_owned(), "1".to_owned())]);
        assert_eq!(
            expand_variables("x$(A)y${A}", &variables, Expander::Shell),
            "x1y1"
        );
        assert_eq!(
            expand_variables("$(A) ${A} $$(A)", &variables, Expander::Kubelet),
            "1 ${A} $(A)"
        );
        assert_eq!(
            expand_variables("$A $(B) ${B}$", &variables, Expander::Shell),
            "$A $(B) ${B}$"
        );
    }

    #[test]
    fn only_the_etcd_command_and_variables_are_read_from_a_script() {
        let read = |script: &str| {
            let container = Container {
                command: Some(["/bin/sh", "-c", script].map(str::to_owned).to_vec()),
                ..Container::default()
            };
            let mut environment = BTreeMap::from([("NODE_a".to_owned(), "a".to_owned())]);
            let words = etcd_arguments(&container, &mut environment);
            (words, environment.remove("ETCD_NAME"))
        };
        let long = "ETCD_INITIAL_CLUSTER=$(find-them --cert=/x --data-dir=/var/lib/etcd)\n\
                    export ETCD_NAME=${NODE_a}\nexec nice -n -19 etcd \\\n  --logger=zap \\\n  \
                    --listen-peer-urls=https://0.0.0.0:2380 --data-dir=/etcd || mv -f /a /b";
        assert_eq!(
            read(long),
            (
                [
                    "etcd",
                    "--logger=zap",
                    "--listen-peer-urls=https://0.0.0.0:2380",
                    "--data-dir=/etcd"
                ]
                .map(str::to_owned)
                .to_vec(),
                Some("a".to_owned())
            )
        );
        let last = "exec etcd --name=a \\\n --data-dir=/var/lib/etcd";
        assert_eq!(read(last).0.len(), 3);
        assert_eq!(
            read("exec etcd --name=\"a\" --data-dir /var/lib/etcd").0,
            ["etcd", "--name=a", "--data-dir", "/var/lib/etcd"]
        );
        let short = "ETCD_INITIAL_CLUSTER_STATE=$(cat /state) /usr/bin/etcd";
        assert_eq!(read(short), (vec!["/usr/bin/etcd".to_owned()], None));
    }
}
