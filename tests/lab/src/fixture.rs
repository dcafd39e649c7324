// SPDX-License-Identifier: Apache-2.0

//! The access flags, faults and checks that the test suites have in common.

use crate::fault::Fault;
use crate::lab_type::Lab;
use crate::wait::PATIENCE;

impl Lab {
    /// Injects the named fault, and fails the test unless it takes effect.
    #[track_caller]
    pub fn inject(&self, fault: &str, node: usize) {
        let fault = Fault::named(fault).expect("the fault exists");
        self.break_(fault, node).expect("the fault takes effect");
    }

    /// The plugins' flags for direct access to the members.
    pub fn endpoint_flags(&self) -> Vec<String> {
        let mut flags = vec!["--endpoints".to_owned(), self.endpoints()];
        for (flag, file) in [
            ("--cacert", self.ca()),
            ("--cert", self.client_cert()),
            ("--key", self.client_key()),
        ] {
            flags.extend([flag.to_owned(), file.display().to_string()]);
        }
        flags
    }

    /// The plugins' flags for the Docker socket of each member's node.
    pub fn docker_flags(&self) -> Vec<String> {
        self.members()
            .iter()
            .flat_map(|node| {
                [
                    "--docker-host".to_owned(),
                    format!("{}={}", node.name, node.docker_host()),
                ]
            })
            .collect()
    }

    /// The value of a key, as the member on `node` serves it.
    #[track_caller]
    pub fn value(&self, node: usize, key: &str) -> String {
        let get = self.etcdctl_on([self.node(node)]).args(["get", key]);
        get.arg("--print-value-only").succeed().trim().to_owned()
    }

    /// Checks with etcdctl that every member is listed, is healthy and holds the same data.
    ///
    /// # Panics
    /// When that is not so.
    pub fn assert_consistent(&self) {
        self.wait_healthy(PATIENCE)
            .expect("all members are healthy");
        let members = self.member_list(0).expect("the member list");
        assert_eq!(members.len(), self.members().len(), "{members:?}");
        let hashes = self.hashes().expect("the members' hashes");
        assert!(
            hashes.windows(2).all(|pair| pair[0] == pair[1]),
            "{hashes:?}"
        );
    }
}
