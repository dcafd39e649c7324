// SPDX-License-Identifier: Apache-2.0

//! Reads and merges kubeconfig files as kubectl does, and resolves the selected context.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use kube::Config;
use kube::config::{
    AuthInfo, Cluster, ExecAuthCluster, Kubeconfig, KubeconfigError, NamedAuthInfo,
};
use net::{Pem, TlsMaterial, ca_certificates, fingerprint};

use super::proxy::proxy_to;
use crate::{KubeError, KubeOptions};

/// A parsed kubeconfig that is shared when one command checks many contexts (a fleet). Parsing it again for
/// each context would take quadratic time.
#[derive(Clone)]
pub struct Fleet(Arc<Kubeconfig>);

impl Fleet {
    /// Reads the file `kubeconfig`, or else the files that kubectl would read.
    pub fn load(kubeconfig: Option<PathBuf>) -> Result<Self, KubeError> {
        let options = KubeOptions {
            kubeconfig,
            ..KubeOptions::default()
        };
        let kubeconfig = read(&options)?.ok_or_else(|| no_such_file(describe_files(&options)))?;
        Ok(Self(Arc::new(kubeconfig)))
    }

    pub fn context_names(&self) -> BTreeSet<String> {
        let contexts = self.0.contexts.iter();
        contexts.map(|context| context.name.clone()).collect()
    }
}

// The contents are left out, because a kubeconfig holds credentials.
impl std::fmt::Debug for Fleet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fleet").finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentContext {
    pub name: String,
    /// Identifies the cluster, and contains no secret. The name and address are not enough: every
    /// kubeadm cluster is `kubernetes-admin@kubernetes`, and many use `https://10.0.0.1:6443`.
    pub fingerprint: String,
    /// The API server's host and port.
    pub server: String,
    /// The fingerprint of the CA that the API server is checked against.
    pub ca: Option<String>,
}

/// Returns the selected context without using the network, or `None` if there is no kubeconfig. It
/// fails if the requested context does not exist.
pub fn current_context(options: &KubeOptions) -> Result<Option<CurrentContext>, KubeError> {
    let resolved = ResolvedContext::read(options)?;
    Ok(resolved.map(|resolved| {
        let ca = resolved.ca_fingerprint();
        CurrentContext {
            fingerprint: resolved.fingerprint(ca.as_ref()),
            server: resolved.server().unwrap_or_default(),
            ca,
            name: resolved.name,
        }
    }))
}

/// The list is empty if there is no kubeconfig.
pub fn context_names(options: &KubeOptions) -> Result<Vec<String>, KubeError> {
    let contexts = read(options)?.into_iter().flat_map(|file| file.contexts);
    Ok(contexts.map(|context| context.name).collect())
}

/// Whether the selected user logs in without a plugin that might prompt.
pub(crate) fn is_non_interactive(options: &KubeOptions) -> bool {
    match ResolvedContext::read(options) {
        Ok(Some(resolved)) => resolved.user.exec.is_none() && resolved.user.auth_provider.is_none(),
        // Without a kubeconfig, the pod's service account is used, which never prompts.
        Ok(None) => true,
        Err(_) => false,
    }
}

pub(super) struct ResolvedContext {
    pub name: String,
    cluster: Cluster,
    pub user: AuthInfo,
    namespace: Option<String>,
    /// The kubeconfig paths, for messages.
    files: String,
}

impl ResolvedContext {
    /// Reads the selected context. Returns `None` if there is no kubeconfig.
    pub fn read(options: &KubeOptions) -> Result<Option<Self>, KubeError> {
        let kubeconfig = match &options.fleet {
            Some(Fleet(parsed)) => Some(Arc::clone(parsed)),
            None => read(options)?.map(Arc::new),
        };
        let Some(kubeconfig) = kubeconfig else {
            return Ok(None);
        };
        let name = context_name(&kubeconfig, options)?;
        let files = describe_files(options);
        let unusable = |why: String| KubeError::Kubeconfig {
            file: files.clone(),
            why,
        };
        let context = kubeconfig.contexts.iter().find(|c| c.name == name).cloned();
        let context = context.and_then(|named| named.context).unwrap_or_default();
        let cluster_name = options.cluster.as_ref().unwrap_or(&context.cluster);
        let cluster = kubeconfig.clusters.iter().find(|c| c.name == *cluster_name);
        let cluster = cluster
            .and_then(|named| named.cluster.clone())
            .ok_or_else(|| unusable(format!("it has no cluster named \"{cluster_name}\"")))?;
        let user_name = options.user.as_ref().or(context.user.as_ref());
        let is_user = |user: &&NamedAuthInfo| Some(&user.name) == user_name;
        let user = kubeconfig.auth_infos.iter().find(is_user).cloned();
        // A missing user is an error only if it was named on the command line.
        if let (Some(name), None) = (&options.user, &user) {
            return Err(unusable(format!("it has no user named \"{name}\"")));
        }
        Ok(Some(Self {
            name,
            cluster,
            user: user.and_then(|named| named.auth_info).unwrap_or_default(),
            namespace: context.namespace.filter(|it| !it.is_empty()),
            files,
        }))
    }

    /// Leaves out a login in the address.
    fn server(&self) -> Option<String> {
        let address: http::Uri = without_login(self.cluster.server.as_ref()?).parse().ok()?;
        Some(address.authority()?.to_string())
    }

    fn ca_fingerprint(&self) -> Option<String> {
        // This conversion loads the CA, whether it is inline or in a file.
        let info = ExecAuthCluster::try_from(&self.cluster).ok();
        let tls = TlsMaterial {
            ca: info.and_then(|info| ca_pem(info, &self.files)),
            ..TlsMaterial::default()
        };
        tls.ca_fingerprint()
    }

    /// Hashes the context's name, server, proxy and CA. See [`CurrentContext::fingerprint`].
    fn fingerprint(&self, ca: Option<&String>) -> String {
        let cluster = &self.cluster;
        let parts = [
            Some(&self.name),
            cluster.server.as_ref(),
            cluster.tls_server_name.as_ref(),
            // Behind another proxy, the same private address is another server.
            cluster.proxy_url.as_ref(),
            ca,
        ];
        fingerprint(&parts.map(|part| part.map(String::as_bytes).unwrap_or_default()))
    }

    /// Builds the client's configuration. kube's own loader mistakes `NO_PROXY` for a list of proxies.
    pub fn config(self) -> Result<Config, KubeError> {
        let file = self.files.clone();
        let unusable = |why: String| KubeError::Kubeconfig {
            file: file.clone(),
            why,
        };
        let server = without_login(self.cluster.server.as_deref().unwrap_or_default());
        let server = server.parse::<http::Uri>().map_err(|error| {
            unusable(format!(
                "the server address \"{server}\" is not valid: {error}"
            ))
        })?;
        let cluster_info = ExecAuthCluster::try_from(&self.cluster)
            .map_err(|error| KubeError::from_kubeconfig(&file, &error))?;
        let variable = |name: &str| std::env::var(name).ok();
        let proxy = proxy_to(&server, self.cluster.proxy_url.as_deref(), variable)
            .map_err(|setting| unusable(format!("{setting} is not a valid proxy URL")))?;
        let mut config = Config::new(server);
        config.proxy_url = proxy;
        config.default_namespace = self.namespace.unwrap_or(config.default_namespace);
        config.accept_invalid_certs = self.cluster.insecure_skip_tls_verify.unwrap_or(false);
        config.disable_compression = self.cluster.disable_compression.unwrap_or(false);
        config.tls_server_name = self.cluster.tls_server_name;
        config.auth_info = self.user;
        if let Some(exec) = &mut config.auth_info.exec
            && exec.provide_cluster_info
        {
            exec.cluster = Some(cluster_info.clone());
        }
        if let Some(ca) = ca_pem(cluster_info, &file) {
            let list = ca_certificates(&ca).map_err(|error| unusable(error.to_string()))?;
            config.root_cert = Some(list.iter().map(|der| der.to_vec()).collect());
        }
        Ok(config)
    }
}

fn ca_pem(cluster: ExecAuthCluster, file: &str) -> Option<Pem> {
    let text = cluster.certificate_authority_data?;
    (!text.is_empty()).then(|| Pem {
        origin: format!("the certificate authority of {file}"),
        text,
    })
}

fn describe_files(options: &KubeOptions) -> String {
    let file = options.kubeconfig.as_ref();
    file.map(|file| file.display().to_string())
        .or_else(|| std::env::var("KUBECONFIG").ok())
        .filter(|name| !name.is_empty())
        .unwrap_or_else(|| "~/.kube/config".to_owned())
}

/// Reads `--kubeconfig`, or else the files in `KUBECONFIG`, or else the default file. Returns
/// `None` only if the default file is needed and missing.
fn read(options: &KubeOptions) -> Result<Option<Kubeconfig>, KubeError> {
    let file = describe_files(options);
    let unusable = |error: KubeconfigError| KubeError::from_kubeconfig(&file, &error);
    if let Some(path) = &options.kubeconfig {
        return Kubeconfig::read_from(path).map(Some).map_err(unusable);
    }
    let path_list = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
    let Some(path_list) = path_list else {
        return match Kubeconfig::read() {
            // As in kubectl, a missing default file is not an error.
            Err(KubeconfigError::FindPath) => Ok(None),
            Err(error) if is_missing(&error) => Ok(None),
            read => read.map(Some).map_err(unusable),
        };
    };
    // Missing files in the list are skipped (client-go tools/clientcmd/loader.go).
    let mut merged: Option<Kubeconfig> = None;
    for path in std::env::split_paths(&path_list).filter(|path| !path.as_os_str().is_empty()) {
        let next = match Kubeconfig::read_from(path) {
            Err(error) if is_missing(&error) => continue,
            read => read.map_err(unusable)?,
        };
        merged = Some(match merged {
            Some(before) => before.merge(next).map_err(unusable)?,
            None => next,
        });
    }
    merged.map(Some).ok_or_else(|| no_such_file(file.clone()))
}

fn no_such_file(file: String) -> KubeError {
    KubeError::Kubeconfig {
        file,
        why: "there is no such file".to_owned(),
    }
}

fn is_missing(error: &KubeconfigError) -> bool {
    matches!(error, KubeconfigError::ReadConfig(why, _) if why.kind() == ErrorKind::NotFound)
}

fn context_name(kubeconfig: &Kubeconfig, options: &KubeOptions) -> Result<String, KubeError> {
    let known = || kubeconfig.contexts.iter().map(|c| c.name.clone()).collect();
    let current = kubeconfig.current_context.clone();
    let current = current.filter(|name| !name.is_empty());
    let Some(name) = options.context.clone().or(current) else {
        return Err(KubeError::NoCurrentContext { known: known() });
    };
    if kubeconfig.contexts.iter().any(|c| c.name == name) {
        Ok(name)
    } else {
        let known = known();
        Err(KubeError::UnknownContext { name, known })
    }
}

/// The client sends no login from the address, but every message about the server would show it.
fn without_login(address: &str) -> String {
    let (scheme, rest) = base::url::split_after_scheme(address).unwrap_or(("", address));
    match base::url::login(rest) {
        Some(login) => format!("{scheme}{}", &rest[login.len() + 1..]),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn options(directory: &Path, name: &str, text: &str) -> KubeOptions {
        let file = directory.join(name);
        std::fs::write(&file, text).unwrap();
        KubeOptions {
            kubeconfig: Some(file),
            ..KubeOptions::default()
        }
    }

    /// Returns a kubeconfig with the names that every kubeadm cluster uses.
    fn kubeconfig(server: &str, ca: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: kubernetes-admin@kubernetes\n\
             contexts:\n- name: kubernetes-admin@kubernetes\n  context: {{cluster: kubernetes, user: admin}}\n\
             clusters:\n- name: kubernetes\n  cluster: {{server: '{server}', certificate-authority: {ca}}}\n\
             users:\n- name: admin\n  user: {{token: hunter2}}\n"
        )
    }

    #[test]
    fn clusters_with_the_same_context_name_have_different_fingerprints() {
        let directory = tempfile::tempdir().unwrap();
        for (name, inside) in [("a.pem", "AAAA"), ("b.pem", "BBBB")] {
            let pem = format!("-----BEGIN CERTIFICATE-----\n{inside}\n-----END CERTIFICATE-----\n");
            std::fs::write(directory.path().join(name), pem).unwrap();
        }
        let context_for = |name: &str, server: &str, ca: &str| {
            let options = options(directory.path(), name, &kubeconfig(server, ca));
            current_context(&options).unwrap().unwrap()
        };
        let one = context_for("one", "https://10.0.0.1:6443", "a.pem");
        assert_eq!(one.name, "kubernetes-admin@kubernetes");
        assert_eq!(one, context_for("copy", "https://10.0.0.1:6443", "a.pem"));
        for other in [
            context_for("other-ca", "https://10.0.0.1:6443", "b.pem"),
            context_for("other-server", "https://10.0.0.2:6443", "a.pem"),
        ] {
            assert_eq!(one.name, other.name);
            assert_ne!(one.fingerprint, other.fingerprint);
        }
    }

    #[test]
    fn a_login_is_removed_from_the_servers_address() {
        for (address, expected) in [
            ("https://me:hunter2@a:6443/k8s", "https://a:6443/k8s"),
            ("https://me:hun/te r@2@a", "https://a"),
            ("https://a:6443/k8s", "https://a:6443/k8s"),
        ] {
            assert_eq!(without_login(address), expected);
        }
    }

    #[test]
    fn a_parse_error_gives_the_line_but_not_its_content() {
        let directory = tempfile::tempdir().unwrap();
        let text = kubeconfig("https://10.0.0.1:6443", "a.pem").replace("{token: ", "{token: [");
        let error = current_context(&options(directory.path(), "broken", &text)).unwrap_err();
        let shown = format!("{error} {error:?}");
        assert!(!shown.contains("hunter2"), "{shown}");
        assert!(
            shown.contains("broken") && shown.contains("line "),
            "{shown}"
        );
    }

    #[test]
    fn the_error_names_a_missing_cluster_or_user() {
        let directory = tempfile::tempdir().unwrap();
        let good = options(
            directory.path(),
            "config",
            &kubeconfig("https://10.0.0.1:6443", "a.pem"),
        );
        let wrong = [
            KubeOptions {
                cluster: Some("staging".to_owned()),
                ..good.clone()
            },
            KubeOptions {
                user: Some("staging".to_owned()),
                ..good
            },
        ];
        for options in wrong {
            let error = current_context(&options).unwrap_err();
            assert!(error.to_string().contains("\"staging\""), "{error}");
        }
    }
}
