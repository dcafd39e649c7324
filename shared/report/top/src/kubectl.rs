// SPDX-License-Identifier: Apache-2.0

//! Builds the kubectl commands that `top` suggests for inspecting and deleting objects.

use model::kubectl_with;

use crate::report::{Conclusion, KeyGroupUsage, Object, Report};

/// Built-in resources that also hold needed objects, so a deletion must match the common name prefix too.
const DELETED_BY_NAME: [&str; 4] = [
    "certificatesigningrequests",
    "configmaps",
    "jobs",
    "secrets",
];
/// Joins the two kubectl calls of a deletion. `with_flags` splits the command here.
const XARGS: &str = " | xargs -r ";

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

/// Returns a command that deletes `group`'s objects, or `None` if they cannot be selected safely.
pub(crate) fn delete(
    resource: &str,
    namespace: Option<&str>,
    group: &KeyGroupUsage,
) -> Option<String> {
    let flag = namespace_flag(resource, namespace)?;
    // Kubernetes' own API groups are excluded, because deleting a CustomResourceDefinition, a Machine or a
    // VolumeSnapshot destroys much more than the object.
    let is_custom = resource.contains('.')
        && !resource.ends_with(".k8s.io")
        && !resource.ends_with(".x-k8s.io");
    // Helm's releases are the only record of what is installed.
    let prefix = group.name_prefix.as_ref();
    let prefix = prefix.filter(|it| is_valid_name(it) && !it.starts_with("sh.helm."));
    let name_filter = match resource {
        // Events expire anyway, and their names can contain what xargs would split.
        "events" => return Some(format!("kubectl delete events{flag} --all --wait=false")),
        // Custom resources are selected only by their creator, which is taken to be the first field manager.
        _ if is_custom => String::new(),
        _ if DELETED_BY_NAME.contains(&resource) => {
            format!(" | grep '^{}'", prefix?.replace('.', "[.]"))
        }
        _ => return None,
    };
    // `top` decoded only some of the objects, so the command must spare those of other creators.
    let creator = group
        .creator
        .as_ref()
        // A field manager's name may also contain `_` and `/`.
        .filter(|it| is_valid_name(&it.replace(['_', '/'], "-")))?;
    let items = format!(r#".items[?(@.metadata.managedFields[0].manager=="{creator}")]"#);
    // grep needs one name on each line, while xargs also accepts names separated by spaces.
    let names = match name_filter.is_empty() {
        true => format!("{{{items}.metadata.name}}"),
        false => format!(r#"{{range {items}}}{{.metadata.name}}{{"\n"}}{{end}}"#),
    };
    Some(format!(
        "kubectl get {resource}{flag} -o jsonpath='{names}'{name_filter}{XARGS}kubectl delete {resource}{flag} --wait=false"
    ))
}

/// Adds `flags` to each kubectl call. The `etcd-` plugins get all of them, and kubectl those that it knows.
fn with_flags(commands: &[String], flags: &[String]) -> Vec<String> {
    let add_flags = |call: &str| match call.trim_start_matches("kubectl ") {
        words if words.starts_with("etcd-") => [&[call.to_owned()], flags].concat().join(" "),
        words => kubectl_with(flags, words),
    };
    commands
        .iter()
        .map(|command| Vec::from_iter(command.split(XARGS).map(add_flags)).join(XARGS))
        .collect()
}

impl Conclusion {
    /// [`Self::delete`] with those of the access flags that kubectl has.
    pub fn delete_commands(&self, flags: &[String]) -> Vec<String> {
        with_flags(&self.delete, flags)
    }
}

impl Report {
    /// Adds the user's access flags to all commands.
    pub fn add_flags(&mut self, flags: &[String]) {
        let others = self.other_conclusions.iter_mut();
        for conclusion in others.chain([&mut self.conclusion]) {
            conclusion.commands = with_flags(&conclusion.commands, flags);
            conclusion.delete = conclusion.delete_commands(flags);
        }
    }
}
