// SPDX-License-Identifier: Apache-2.0
//! The certificates without which no member of a rehearsal answers a client or a peer. A backup has every
//! Secret of a cluster, and any user of this machine can connect to the members' ports.

use std::io::Write as _;
use std::path::Path;

use bytes::Bytes;
use cli::system::private_file;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair,
};

use super::directory::file_error;
use super::error::RehearsalError;

pub(crate) const CA_FILE: &str = "ca.crt";
pub(crate) const CERT_FILE: &str = "etcd.crt";
pub(crate) const KEY_FILE: &str = "etcd.key";

/// Its key is never written, so nobody can issue a certificate after this run.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub fn new() -> Result<Self, RehearsalError> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "kubectl-etcd rehearsal");
        Ok(Self(CertifiedIssuer::self_signed(
            params,
            KeyPair::generate()?,
        )?))
    }

    /// The name and text of each file that a holder of these host `names` needs.
    fn issue(&self, names: &[&str]) -> Result<[(&'static str, String); 3], RehearsalError> {
        let mut params =
            CertificateParams::new(Vec::from_iter(names.iter().map(|it| (*it).to_owned())))?;
        // If the backup has authentication enabled, etcd takes the user from this name.
        params.distinguished_name.push(DnType::CommonName, "root");
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = KeyPair::generate()?;
        Ok([
            (CA_FILE, self.0.pem()),
            (CERT_FILE, params.signed_by(&key, &self.0)?.pem()),
            (KEY_FILE, key.serialize_pem()),
        ])
    }

    /// Writes the files of this program's own connections to the rehearsal's private `directory`.
    pub fn write_client_files(&self, directory: &Path) -> Result<(), RehearsalError> {
        for (name, text) in self.issue(&[])? {
            let path = directory.join(name);
            let file = private_file().write(true).create_new(true).open(&path);
            file.and_then(|mut it| it.write_all(text.as_bytes()))
                .map_err(file_error(&path))?;
        }
        Ok(())
    }

    /// A tar archive with a member's files. Each member has its own, because etcd looks up every name in a
    /// peer's certificate, and the name of a stopped member does not resolve.
    pub fn member_archive(&self, member: &str) -> Result<Bytes, RehearsalError> {
        let mut archive = tar::Builder::new(Vec::new());
        for (name, text) in self.issue(&[member, "127.0.0.1"])? {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            archive
                .append_data(&mut header, name, text.as_bytes())
                .map_err(file_error(name.as_ref()))?;
        }
        let bytes = archive.into_inner().map_err(file_error(member.as_ref()))?;
        Ok(bytes.into())
    }
}
