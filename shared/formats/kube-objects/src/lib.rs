// SPDX-License-Identifier: Apache-2.0

//! Reads Kubernetes objects as an API server stores them in etcd. It needs no schema, only a few field numbers from
//! `generated.proto` in kubernetes/api, which never change.

#[cfg(feature = "decryption")]
mod decryption;
mod extract;
mod key;
mod node;
pub mod object;
pub mod pem;
mod profile;
pub mod remains;
mod sealed;
mod selection;
mod token;
mod wire;

#[cfg(feature = "decryption")]
pub use decryption::{EncryptionConfig, Undecryptable};
pub use extract::{Extract, StoredValue};
pub use key::{DEFAULT_PREFIX, ObjectKey, ResourceName};
pub use node::Node;
pub use object::{FIELD_MANAGER, Object};
pub use profile::{Decryptor, Profile, ValueGroup};
pub use sealed::Sealing;
pub use selection::{Pattern, Selection};
pub use token::{BootstrapKey, ServerToken};
