// SPDX-License-Identifier: Apache-2.0

//! Names the object that a key of etcd holds.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The default of the API server's `--etcd-prefix`.
pub const DEFAULT_PREFIX: &str = "/registry";

/// The keys of built-in resources do not name their API group.
const GROUPS: [(&str, &str); 15] = [
    (
        "admissionregistration.k8s.io",
        "mutatingadmissionpolicies mutatingadmissionpolicybindings mutatingwebhookconfigurations validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations",
    ),
    (
        "apps",
        "controllerrevisions daemonsets deployments replicasets statefulsets",
    ),
    ("autoscaling", "horizontalpodautoscalers"),
    ("batch", "cronjobs jobs"),
    (
        "certificates.k8s.io",
        "certificatesigningrequests clustertrustbundles podcertificaterequests",
    ),
    ("coordination.k8s.io", "leasecandidates leases"),
    ("discovery.k8s.io", "endpointslices"),
    (
        "flowcontrol.apiserver.k8s.io",
        "flowschemas prioritylevelconfigurations",
    ),
    (
        "networking.k8s.io",
        "ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    ),
    ("node.k8s.io", "runtimeclasses"),
    ("policy", "poddisruptionbudgets podsecuritypolicies"),
    (
        "rbac.authorization.k8s.io",
        "clusterrolebindings clusterroles rolebindings roles",
    ),
    (
        "resource.k8s.io",
        "deviceclasses resourceclaims resourceclaimtemplates resourceslices",
    ),
    ("scheduling.k8s.io", "priorityclasses"),
    (
        "storage.k8s.io",
        "csidrivers csinodes csistoragecapacities storageclasses volumeattachments volumeattributesclasses",
    ),
];

/// A resource with its group, such as `secrets` or `deployments.apps`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ResourceName(String);

impl ResourceName {
    pub const NAMESPACES: &str = "namespaces";
    pub const CLAIMS: &str = "persistentvolumeclaims";
    pub const VOLUMES: &str = "persistentvolumes";
    pub const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";

    /// Whether its objects describe only a moment, or are the API server's own records.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.as_str(),
            "events"
                | "events.events.k8s.io"
                | "leases.coordination.k8s.io"
                | "masterleases"
                | "peerserverleases"
                | "ranges"
        )
    }

    pub fn new(plural: &str, group: &str) -> Self {
        Self(if group.is_empty() {
            plural.to_owned()
        } else {
            format!("{plural}.{group}")
        })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn plural(&self) -> &str {
        self.0.split_once('.').map_or(&self.0, |it| it.0)
    }

    pub fn group(&self) -> &str {
        self.0.split_once('.').map_or("", |it| it.1)
    }

    fn stored(name: &str) -> Self {
        let group = GROUPS
            .iter()
            .find(|(_, all)| all.contains(name) && all.split(' ').any(|it| it == name));
        Self::new(name, group.map_or("", |it| it.0))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectKey {
    pub resource: ResourceName,
    pub namespace: Option<String>,
    pub name: String,
}

impl ObjectKey {
    pub fn cluster_wide(resource: &str, name: &str) -> Self {
        Self {
            resource: ResourceName(resource.to_owned()),
            namespace: None,
            name: name.to_owned(),
        }
    }

    pub fn parse(prefix: &str, key: &[u8]) -> Option<Self> {
        let usual = [
            DEFAULT_PREFIX.as_bytes(),
            key.strip_prefix(prefix.as_bytes())?,
        ]
        .concat();
        let found = etcd_files::format::resource_of(&usual)?;
        Some(Self {
            resource: ResourceName::stored(&found.resource),
            namespace: found.namespace,
            name: found.name,
        })
    }

    /// The key in etcd of a namespace or a definition.
    pub(crate) fn container_in_etcd(&self, prefix: &str) -> Vec<u8> {
        let path = [
            prefix,
            self.resource.group(),
            self.resource.plural(),
            &self.name,
        ];
        path.join("/").replace("//", "/").into_bytes()
    }

    /// The `--etcd-prefix`, if this is the key of the one namespace that every cluster has.
    pub fn prefix_in(key: &[u8]) -> Option<&str> {
        str::from_utf8(key.strip_suffix(b"/namespaces/kube-system")?).ok()
    }
}

impl fmt::Display for ResourceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.resource, self.name)?;
        self.namespace
            .iter()
            .try_for_each(|it| write!(f, " in {it}"))
    }
}
