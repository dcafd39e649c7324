// SPDX-License-Identifier: Apache-2.0

//! etcd's JSON gateway, called with curl, so that it shares no code with the plugins.

use std::path::PathBuf;

use serde_json::Value;

use crate::run::Run;

#[derive(Debug)]
pub struct Gateway {
    pub url: String,
    /// The CA, a client certificate and its key.
    pub tls: [PathBuf; 3],
}

impl Gateway {
    /// Posts to a path below `/v3/`. An error is etcd's message, if it sent one.
    pub fn call(&self, path: &str, request: &Value) -> Result<Value, String> {
        let mut curl = Run::new("curl").args(["-sS", "--noproxy", "*", "--data-binary", "@-"]);
        for (flag, file) in ["--cacert", "--cert", "--key"].iter().zip(&self.tls) {
            curl = curl.arg(flag).arg(file);
        }
        let curl = curl.arg(format!("{}/v3/{path}", self.url));
        let text = curl.input(request.to_string()).attempt()?;
        let response: Value = text.parse().map_err(|_| text)?;
        match response["message"].as_str() {
            Some(message) => Err(message.to_owned()),
            None => Ok(response),
        }
    }
}
