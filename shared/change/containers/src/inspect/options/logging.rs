// SPDX-License-Identifier: Apache-2.0
//! The `docker run` options for the log driver.

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{pairs, text};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &["HostConfig.LogConfig"],
    emit,
};

/// Adds `--log-driver` and `--log-opt`, or nothing for the default driver without options.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    let field = "HostConfig.LogConfig";
    let log = view.host_config("LogConfig");
    let driver = text(&log["Type"]);
    let options = pairs(&log["Config"]);
    let default = view.facts.logging_driver.as_deref().unwrap_or("json-file");
    // Log options are specific to a driver, so name even the default driver with them.
    if !driver.is_empty() && (driver != default || !options.is_empty()) {
        spec.add_option("--log-driver", driver, field);
    }
    if driver == "none" && !options.is_empty() {
        let why = "docker rejects log options with the log driver \"none\"";
        spec.add_loss(field, why);
        return;
    }
    for (key, value) in options {
        let value = text(value);
        if key.contains('=') {
            spec.add_loss(field, format!("no option can set the name {key:?}"));
        } else {
            spec.add_option("--log-opt", format!("{key}={value}"), field);
        }
    }
}
