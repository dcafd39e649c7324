// SPDX-License-Identifier: Apache-2.0
//! The interface of an option family, which is a group of related `docker run` options.

use serde_json::Value;

use crate::inspect::json::{is_empty, of};
use crate::inspect::spec::RunSpec;
use crate::inspect::{EngineFacts, Request};

/// One family of options.
pub(super) struct Family {
    /// The fields that the family handles. A field that no family handles is reported as a loss.
    pub(super) fields: &'static [&'static str],
    /// Adds the family's options to the command.
    pub(super) emit: fn(&View<'_>, &mut RunSpec),
}

/// The input of every option family.
pub(super) struct View<'a> {
    pub(super) request: &'a Request,
    pub(super) facts: &'a EngineFacts,
}

impl<'a> View<'a> {
    pub(super) fn config(&self, key: &str) -> &'a Value {
        of(&self.request.config, key)
    }

    pub(super) fn host(&self, key: &str) -> &'a Value {
        of(&self.request.host_config, key)
    }

    /// A field by its full name, such as `HostConfig.Memory`.
    pub(super) fn field(&self, name: &str) -> &'a Value {
        match name.split_once('.') {
            Some(("Config", key)) => self.config(key),
            Some((_, key)) => self.host(key),
            None => &Value::Null,
        }
    }

    pub(super) fn is_set(&self, name: &str) -> bool {
        !is_empty(self.field(name))
    }
}
