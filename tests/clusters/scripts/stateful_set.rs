// SPDX-License-Identifier: Apache-2.0
//! Members in a StatefulSet, reached with only a kubeconfig.
//!
//! No pod can be kept stopped, so a suspended process stands in for a stopped one. A start kills it.

use std::path::PathBuf;

use incidents::script::{Control, Node};
use lab::{Run, User};

use super::platform::Platform;
use crate::statefulsets::site::Site;

impl Platform for Site<'_> {
    fn user(&self) -> &User {
        &self.user
    }

    fn etcdctl(&self, node: Node) -> Run {
        self.set.etcdctl_at(&self.set.url(node.0, 2379)).unwrap()
    }

    fn data_dir(&self, node: Node) -> PathBuf {
        self.set.data_dir(node.0)
    }

    fn member_name(&self, node: Node) -> String {
        format!("etcd-{}", node.0)
    }

    fn peer_url(&self, node: Node) -> String {
        self.set.url(node.0, 2380)
    }

    fn control(&mut self, node: Node, control: Control) {
        let script = match control {
            Control::Start => "kill -KILL $id",
            Control::Stop | Control::Kill | Control::Freeze => "kill -STOP $id",
        };
        self.set.with_process(node.0, script).unwrap();
    }

    fn is_running(&self, node: Node) -> bool {
        let script = "! grep -q '^State:.T' /proc/$id/status";
        self.set.with_process(node.0, script).is_ok()
    }

    fn leftovers(&self, node: Node) -> Vec<String> {
        let pod = format!("pod {}", self.member_name(node));
        let image = self.field(&pod, "{.spec.containers[0].image}");
        let wanted = self.field("statefulset etcd", "{..containers[0].image}");
        Vec::from_iter((image != wanted).then_some(image))
    }

    /// Deleting the pod is the nearest event.
    fn cut_power(&mut self, node: Node) {
        let pod = format!("pod {}", self.member_name(node));
        self.kubectl(&format!("delete {pod}"));
        let path = "{.status.containerStatuses[0].containerID}";
        self.wait_for(&pod, path, |it| !it.is_empty());
    }
}
