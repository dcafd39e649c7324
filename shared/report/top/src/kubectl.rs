// SPDX-License-Identifier: Apache-2.0

//! Builds the kubectl commands that `top` suggests for inspecting and deleting objects.

use base::shell::quote;
use model::{kubectl_with, translate_flags};

use crate::report::{Conclusion, Object, Report};

/// Any etcd client can choose a key, so only valid Kubernetes names become arguments.
fn is_valid_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-.:".contains(c))
}

/// Returns ` -n NAMESPACE`, an empty string without a namespace, or `None` if a name is invalid.
fn namespace_flag(resource: &str, namespace: Option<&str>) -> Option<String> {
    let flag = namespace.map(|it| format!(" -n {it}")).unwrap_or_default();
    (is_valid_name(resource) && namespace.is_none_or(is_valid_name)).then_some(flag)
}

pub(crate) fn list(resource: &str, namespace: Option<&str>) -> Option<String> {
    let flag = namespace_flag(resource, namespace)?;
    let scope = if flag.is_empty() { " -A" } else { &flag };
    Some(format!("kubectl get {resource}{scope} | head"))
}

/// Shows which fields each manager writes, without their values.
pub(crate) fn show_managed_fields(object: &Object) -> Option<String> {
    let (resource, name) = (object.resource.as_deref()?, &object.name);
    let flag =
        namespace_flag(resource, object.namespace.as_deref()).filter(|_| is_valid_name(name))?;
    Some(format!(
        "kubectl get {resource} {name}{flag} -o jsonpath='{{.metadata.managedFields}}'"
    ))
}

/// Returns a command that deletes a namespace's objects, if they are known to be disposable. Only events
/// are, because they expire anyway. Neither the number of other objects nor their creator shows that they are unused.
pub(crate) fn delete(resource: &str, namespace: &str) -> Option<String> {
    let flag = namespace_flag(resource, Some(namespace))?;
    (resource == "events").then(|| format!("kubectl delete events{flag} --all --wait=false"))
}

/// Adds `flags` to each command. The `etcd-` plugins get all of them, and kubectl those that it knows.
fn with_flags(commands: &[String], flags: &[String]) -> Vec<String> {
    let add_flags = |call: &String| match call.trim_start_matches("kubectl ") {
        words if words.starts_with("etcd-") => {
            [std::slice::from_ref(call), flags].concat().join(" ")
        }
        words => kubectl_with(flags, words),
    };
    commands.iter().map(add_flags).collect()
}

impl Report {
    /// [`Conclusion::delete`] with those of the access flags that kubectl has. There are none if the context is unknown.
    pub(crate) fn delete_commands(&self, conclusion: &Conclusion, flags: &[String]) -> Vec<String> {
        let Some(context) = &self.context else {
            return Vec::new();
        };
        // Name the context that was read, because the current one can change before a command is run.
        let mut flags = flags.to_vec();
        if translate_flags(&flags, &[("--context", "--context")]).is_empty() {
            flags.push(format!("--context {}", quote(context)));
        }
        with_flags(&conclusion.delete, &flags)
    }

    /// Adds the user's access flags to all commands.
    pub fn add_flags(&mut self, flags: &[String]) {
        let deletions =
            Vec::from_iter(self.conclusions().map(|it| self.delete_commands(it, flags)));
        let conclusions = std::iter::once(&mut self.conclusion).chain(&mut self.other_conclusions);
        for (conclusion, delete) in conclusions.zip(deletions) {
            conclusion.commands = with_flags(&conclusion.commands, flags);
            conclusion.delete = delete;
        }
    }
}
