// SPDX-License-Identifier: Apache-2.0

//! Builds the openssl commands that are printed if a certificate expires or lacks an address. They turn the
//! old certificate into a signing request, sign that with the CA, and install the result. The key, the
//! subject and the existing names stay the same. A CA needs no request, because it signs its own certificate.
//!
//! kubeadm is no substitute: `certs renew` cannot add an address, and `init phase certs` drops the names that
//! the cluster was created with unless it gets the original configuration file.

use std::net::IpAddr;

use base::shell::quote;
use model::url::hosts;
use model::{CertificateFile, CertificateRole, SigningFiles};
use planner::script::{chain, chain_if_any};

use crate::view::{ClusterView, MemberView};

const DAY_SECONDS: i64 = 86_400;
/// The hint that the command prints if signing fails. The CA's key may be the cause, because the health check
/// tests that key only if several nodes have a copy.
const KEY_HINT: &str = "If this CA key is wrong or encrypted, rename it and run the check again.";

impl ClusterView<'_> {
    /// The commands that add the configured addresses to the member's certificates.
    pub fn add_configured_addresses(&self, member: &MemberView<'_>) -> Vec<String> {
        let files = member.certificates_missing_hosts(|role| member.hosts_to_certify(role));
        let files = files.into_iter();
        let commands = files.filter_map(|(file, missing)| self.reissue(member, file, &missing));
        Vec::from_iter(chain_if_any(commands.collect()))
    }

    pub(crate) fn can_reissue(&self, member: &MemberView<'_>, file: &CertificateFile) -> bool {
        self.reissue(member, file, /* new_hosts */ &[]).is_some()
    }

    /// Returns the command that issues `file` again with `new_hosts` added, or `None` if no node can sign it.
    pub(super) fn reissue(
        &self,
        member: &MemberView<'_>,
        file: &CertificateFile,
        new_hosts: &[String],
    ) -> Option<String> {
        // Both fields hold the paths of the file's private key and of its CA certificate. `signing` is set
        // only if this node also has the CA's key.
        let (key, ca) = match (&file.signing, &file.request) {
            (Some(signing), _) => (Some(&signing.key), &signing.ca),
            (None, Some(request)) => (request.key.as_ref(), &request.ca),
            (None, None) => return None,
        };
        let path = quote(&file.path);
        let make_request = match file.role {
            CertificateRole::Ca => format!("openssl x509 -in {path}"),
            _ => format!(
                "openssl x509 -x509toreq -in {path} -signkey {}",
                quote(key?)
            ),
        };
        if let Some(signing) = &file.signing {
            let sign = sign_command(file, signing, new_hosts)?;
            let issue = format!("{make_request} | {sign}");
            return Some(self.script_on_member(member, &self.install_commands(file, ca, &issue)));
        }
        // Sign on a node that has the CA's key. Only the request and the certificate travel between nodes.
        let (signer, signing) = self.members.iter().find_map(|other| {
            let files = other.host()?.certificates.iter();
            let mut of_same_ca = files.filter(|it| it.facts.issuer == file.facts.issuer);
            Some((other, of_same_ca.find_map(|it| it.signing.as_ref())?))
        })?;
        let request = self.commands().on_member(member.observed, &make_request);
        let sign = self.script_on_member(signer, &[sign_command(file, signing, new_hosts)?]);
        // A bare `openssl x509` copies the signed certificate from its input to its output.
        let install =
            self.script_on_member(member, &self.install_commands(file, ca, "openssl x509"));
        // Each ssh may ask for a password, so they run one after another and not as a pipeline.
        Some(chain([
            format!("request=$({request})"),
            format!("signed=$(echo \"$request\" | {sign})"),
            format!("echo \"$signed\" | {install}"),
        ]))
    }

    /// Returns script lines that replace `file` with the output of the command `issue`, keeping the file's
    /// owner, mode and links. etcd reads the certificate at every handshake, so the new one is written under
    /// a temporary name and verified before it replaces the old one.
    fn install_commands(&self, file: &CertificateFile, ca: &str, issue: &str) -> Vec<String> {
        let verify = match file.role {
            // With the wrong key, openssl would create a different CA of the same name.
            CertificateRole::Ca => r#"diff <(openssl x509 -noout -pubkey -in "$f") <(openssl x509 -noout -pubkey -in "$new")"#.to_owned(),
            _ => format!(r#"openssl verify -partial_chain -CAfile {} "$new""#, quote(ca)),
        };
        let (path, suffix) = (quote(&file.path), self.temporary_suffix());
        vec![
            format!("pem=$({issue})"),
            format!("f=$(realpath {path}); new=$f{suffix}"),
            r#"cp -a "$f" "$new"; echo "$pem" > "$new""#.to_owned(),
            verify,
            self.backup_file_command(&file.path),
            r#"mv "$new" "$f""#.to_owned(),
        ]
    }
}

/// Returns the command that reads a signing request, or the CA's certificate, and prints the new
/// certificate. The new lifetime equals the old one, but is at least a year.
fn sign_command(
    file: &CertificateFile,
    signing: &SigningFiles,
    new_hosts: &[String],
) -> Option<String> {
    let (facts, ca, ca_key) = (&file.facts, quote(&signing.ca), quote(&signing.ca_key));
    let lifetime = facts.not_after.duration_since(facts.not_before);
    let days = (lifetime.as_secs() / DAY_SECONDS).max(365);
    if file.role == CertificateRole::Ca {
        // Only its parent can renew an intermediate CA.
        return (facts.subject == facts.issuer)
            .then(|| format!("openssl x509 -signkey {ca_key} -days {days}"));
    }
    let old_names = facts.dns_names.iter().chain(&facts.ip_addresses);
    let names: Vec<_> = old_names
        .chain(new_hosts)
        .map(|name| match name.parse::<IpAddr>() {
            Ok(_) => format!("IP:{name}"),
            Err(_) => format!("DNS:{name}"),
        })
        .collect();
    // `None` means that the old certificate does not restrict its usage, so it allows both.
    let mut usages = Vec::new();
    if facts.server_auth.unwrap_or(true) {
        usages.push("serverAuth");
    }
    if facts.client_auth.unwrap_or(true) {
        usages.push("clientAuth");
    }
    let mut extensions = vec![format!("extendedKeyUsage={}", usages.join(","))];
    if !names.is_empty() {
        extensions.push(format!("subjectAltName={}", names.join(",")));
    }
    let echo = |line: &String| format!("echo {}", quote(line));
    let print_extensions = Vec::from_iter(extensions.iter().map(echo));
    // The old certificate's hash gives an unused serial number. 30 hex digits fit the limit of 20 bytes.
    let serial = facts.sha256.get(..30)?;
    Some(format!(
        "openssl x509 -req -CA {ca} -CAkey {ca_key} -set_serial 0x{serial} -days {days} -extfile <({}) || {{ echo {KEY_HINT} >&2; exit 1; }}",
        print_extensions.join("; ")
    ))
}

impl<'a> MemberView<'a> {
    /// The hosts of the URLs at which the member serves the certificate of this role.
    pub(crate) fn hosts_to_certify(&self, role: CertificateRole) -> Vec<String> {
        let flag = match role {
            CertificateRole::Peer => "initial-advertise-peer-urls",
            CertificateRole::Server => "advertise-client-urls",
            _ => return Vec::new(),
        };
        let process = self.observed.process.as_ref();
        let mut urls = process.map_or_else(Vec::new, |it| it.config.urls(flag));
        urls.retain(|url| url.starts_with("https://"));
        hosts(&urls)
    }

    /// Returns each certificate file that lacks some of the `wanted` hosts, with the hosts that it lacks.
    pub(crate) fn certificates_missing_hosts(
        &self,
        wanted: impl Fn(CertificateRole) -> Vec<String>,
    ) -> Vec<(&'a CertificateFile, Vec<String>)> {
        let mut lacking: Vec<(&CertificateFile, Vec<String>)> = Vec::new();
        for file in self.host().into_iter().flat_map(|host| &host.certificates) {
            for host in wanted(file.role) {
                if file.facts.is_valid_for_host(&host) {
                    continue;
                }
                // A file that serves both ports occurs once for each role, so its hosts are merged.
                match lacking.iter_mut().find(|(it, _)| it.path == file.path) {
                    Some((_, missing)) if missing.contains(&host) => {}
                    Some((_, missing)) => missing.push(host),
                    None => lacking.push((file, vec![host])),
                }
            }
        }
        lacking
    }
}
