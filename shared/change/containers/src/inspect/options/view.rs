// SPDX-License-Identifier: Apache-2.0
//! The interface of an option family, which is a group of related `docker run` options.

use serde_json::Value;

use crate::inspect::json::{is_empty, map_get, text};
use crate::inspect::spec::RunSpec;
use crate::inspect::{CreateRequest, EngineFacts};

/// The options of `docker run` for one topic, such as networks.
pub(super) struct OptionFamily {
    /// The fields that the family handles. A field that no family handles is reported as not reproducible.
    pub(super) fields: &'static [&'static str],
    /// Adds the family's options to the command.
    pub(super) emit: fn(&RequestView<'_>, &mut RunSpec),
}

/// The input of every option family.
pub(super) struct RequestView<'a> {
    pub(super) request: &'a CreateRequest,
    pub(super) facts: &'a EngineFacts,
}

impl<'a> RequestView<'a> {
    pub(super) fn config(&self, key: &str) -> &'a Value {
        map_get(&self.request.config, key)
    }

    pub(super) fn host_config(&self, key: &str) -> &'a Value {
        map_get(&self.request.host_config, key)
    }

    /// A field by its full name, such as `HostConfig.Memory`.
    pub(super) fn field(&self, name: &str) -> &'a Value {
        match name.split_once('.') {
            Some(("Config", key)) => self.config(key),
            Some((_, key)) => self.host_config(key),
            None => &Value::Null,
        }
    }

    /// Adds `option` with the field's text, unless the field is empty.
    pub(super) fn add_if_set(&self, option: &'static str, field: &str, spec: &mut RunSpec) {
        if self.is_set(field) {
            spec.add_option(option, text(self.field(field)), field);
        }
    }

    pub(super) fn is_set(&self, name: &str) -> bool {
        !is_empty(self.field(name))
    }
}
