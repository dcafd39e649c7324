// SPDX-License-Identifier: Apache-2.0

//! Decrypts a stored value as an API server with a given `EncryptionConfiguration` would.
//! The formats are those of `pkg/storage/value/encrypt` in kubernetes/apiserver.

use aes::cipher::block_padding::Pkcs7;
use aes::cipher::consts::{U12, U16};
use aes::cipher::{
    BlockCipherDecrypt, BlockCipherEncrypt, BlockModeDecrypt as _, BlockSizeUser, KeyInit,
    KeyIvInit as _,
};
use aes::{Aes128, Aes192, Aes256};
use aes_gcm::AesGcm;
use aes_gcm::aead::{Aead as _, Payload};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crypto_secretbox::XSalsa20Poly1305;
use crypto_secretbox::aead::{Aead as _, KeyInit as _};
use serde_json::Value;

use crate::{ResourceName, Sealing};

/// It holds keys, so it has neither `Debug` nor `Serialize`. The default encrypts nothing.
#[derive(Clone, Default)]
pub struct EncryptionConfig {
    rules: Vec<Rule>,
}

#[derive(Clone)]
struct Rule {
    /// The resources that share these providers.
    patterns: Vec<String>,
    providers: Vec<Provider>,
}

#[derive(Clone)]
enum Provider {
    Identity,
    Kms {
        header: String,
    },
    Key {
        header: String,
        cipher: Cipher,
        secret: Vec<u8>,
    },
}

#[derive(Clone, Copy)]
enum Cipher {
    Cbc,
    Gcm,
    Secretbox,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Undecryptable {
    /// No provider for this resource has the value's header, or reads plain values.
    NoProvider,
    WrongKey,
    /// Only the provider's plugin could try.
    Kms,
}

impl EncryptionConfig {
    /// The error never quotes the document.
    pub fn from_document(document: &Value) -> Result<Self, String> {
        let entries = document["resources"]
            .as_array()
            .ok_or("it has no list of `resources`")?;
        let mut rules = Vec::new();
        for entry in entries {
            let mut providers = Vec::new();
            for provider in items(&entry["providers"]) {
                add_provider(provider, &mut providers)?;
            }
            let patterns = items(&entry["resources"]).filter_map(Value::as_str);
            rules.push(Rule {
                patterns: patterns.map(str::to_owned).collect(),
                providers,
            });
        }
        Ok(Self { rules })
    }

    /// `key` is the value's key in etcd.
    pub fn decrypt(
        &self,
        resource: &ResourceName,
        key: &[u8],
        value: &[u8],
    ) -> Result<Vec<u8>, Undecryptable> {
        let names = [
            resource.to_string(),
            format!("*.{}", resource.group()),
            "*.*".to_owned(),
        ];
        let pattern = self
            .rules
            .iter()
            .flat_map(|rule| &rule.patterns)
            .find(|it| names.contains(it));
        let configured = self
            .rules
            .iter()
            .filter(|rule| pattern.is_some_and(|pattern| rule.patterns.contains(pattern)))
            .flat_map(|rule| &rule.providers);
        let mut problem = Undecryptable::NoProvider;
        for provider in configured.chain(pattern.is_none().then_some(&Provider::Identity)) {
            match provider {
                Provider::Identity if Sealing::of(value).is_none() => return Ok(value.to_vec()),
                Provider::Kms { header } if value.starts_with(header.as_bytes()) => {
                    problem = Undecryptable::Kms
                }
                Provider::Key {
                    header,
                    cipher,
                    secret,
                } if value.starts_with(header.as_bytes()) => {
                    match (cipher.open(secret, key, &value[header.len()..]), cipher) {
                        // CBC has no authentication. With a wrong key before the right one, one value in 256 has valid
                        // padding by chance, and the API server then fails on it.
                        (Some(plain), _) if is_object(&plain) => return Ok(plain),
                        (_, Cipher::Cbc) => return Err(Undecryptable::WrongKey),
                        _ => problem = Undecryptable::WrongKey,
                    }
                }
                _ => {}
            }
        }
        Err(problem)
    }
}

fn is_object(plain: &[u8]) -> bool {
    [crate::wire::MAGIC, b"{\"", b"\xd9\xd9\xf7"]
        .iter()
        .any(|start| plain.starts_with(start))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn add_provider(entry: &Value, providers: &mut Vec<Provider>) -> Result<(), String> {
    if entry["identity"].is_object() {
        providers.push(Provider::Identity);
    }
    if let Some(name) = entry["kms"]["name"].as_str() {
        let version = entry["kms"]["apiVersion"].as_str().unwrap_or("v1");
        providers.push(Provider::Kms {
            header: format!("k8s:enc:kms:{version}:{name}:"),
        });
    }
    for (provider, cipher) in [
        ("aescbc", Cipher::Cbc),
        ("aesgcm", Cipher::Gcm),
        ("secretbox", Cipher::Secretbox),
    ] {
        for (number, key) in (1..).zip(items(&entry[provider]["keys"])) {
            let encoded = key["secret"]
                .as_str()
                .unwrap_or_default()
                .replace(['\r', '\n'], "");
            let secret = STANDARD.decode(encoded).unwrap_or_default();
            let (Some(name), (32, _) | (16 | 24, Cipher::Cbc | Cipher::Gcm)) =
                (key["name"].as_str(), (secret.len(), cipher))
            else {
                return Err(format!(
                    "key {number} of {provider} needs a name, and a secret of a valid length in base64"
                ));
            };
            providers.push(Provider::Key {
                header: format!("k8s:enc:{provider}:v1:{name}:"),
                cipher,
                secret,
            });
        }
    }
    Ok(())
}

impl Cipher {
    fn open(self, secret: &[u8], key: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        match (self, secret.len()) {
            (Self::Secretbox, _) => {
                let (nonce, text) = sealed.split_first_chunk::<24>()?;
                XSalsa20Poly1305::new_from_slice(secret)
                    .ok()?
                    .decrypt(nonce.into(), text)
                    .ok()
            }
            (_, 16) => self.open_aes::<Aes128>(secret, key, sealed),
            (_, 24) => self.open_aes::<Aes192>(secret, key, sealed),
            _ => self.open_aes::<Aes256>(secret, key, sealed),
        }
    }

    fn open_aes<Aes>(self, secret: &[u8], key: &[u8], sealed: &[u8]) -> Option<Vec<u8>>
    where
        Aes: BlockSizeUser<BlockSize = U16> + BlockCipherEncrypt + BlockCipherDecrypt + KeyInit,
    {
        if let Self::Gcm = self {
            let (nonce, msg) = sealed.split_first_chunk::<12>()?;
            return AesGcm::<Aes, U12>::new_from_slice(secret)
                .ok()?
                .decrypt(nonce.into(), Payload { msg, aad: key })
                .ok();
        }
        let (iv, text) = sealed.split_at_checked(16)?;
        cbc::Decryptor::<Aes>::new_from_slices(secret, iv)
            .ok()?
            .decrypt_padded_vec::<Pkcs7>(text)
            .ok()
    }
}

#[test]
fn resources_share_their_providers() {
    let resources = Vec::from_iter((0..300).map(|number| format!("kind{number}")));
    let key = serde_json::json!({"name": "key", "secret": STANDARD.encode([0; 32])});
    let document = serde_json::json!({
        "resources": [{"resources": resources, "providers": [{"aescbc": {"keys": vec![key; 60]}}]}]
    });
    let rules = EncryptionConfig::from_document(&document).unwrap().rules;
    assert_eq!(rules.iter().flat_map(|rule| &rule.providers).count(), 60);
}
