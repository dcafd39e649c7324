// SPDX-License-Identifier: Apache-2.0

use serde_json::json;

use crate::Gateway;
use crate::error::{LabError, Result};
use crate::lab_type::Lab;

impl Lab {
    /// Raises an alarm (`NOSPACE`, `CORRUPT`) of a member as etcd's own checks do, through its JSON gateway, asked
    /// at the first member.
    ///
    /// # Errors
    /// When it has no such member, or etcd refuses.
    pub fn raise_alarm(&self, of: usize, kind: &str) -> Result<()> {
        let name = self.node(of).member_name();
        let members = self.member_list(0)?;
        let member = members.iter().find(|member| member.name == name);
        let id = &member
            .ok_or_else(|| LabError::value(format!("no member {name}")))?
            .id;
        let gateway = Gateway {
            url: self.node(0).client_url(),
            tls: [self.ca(), self.client_cert(), self.client_key()],
        };
        let request = json!({"action": "ACTIVATE", "memberID": id.to_string(), "alarm": kind});
        let response = gateway.call("maintenance/alarm", &request);
        response.map(drop).map_err(LabError::value)
    }
}
