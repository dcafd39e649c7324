// SPDX-License-Identifier: Apache-2.0
//! The input from which a container's command is reconstructed.

use serde_json::{Map, Value};

use super::json::{text, texts};

/// An engine's version and defaults, from `docker info`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EngineFacts {
    /// The newest supported API version, such as `(1, 41)`. It is `None` for *saved output*: inspect data
    /// that was read from a file, with no engine to ask.
    pub api: Option<(u16, u16)>,
    pub default_runtime: Option<String>,
    pub logging_driver: Option<String>,
    /// `CgroupVersion`: 1 or 2.
    pub cgroup_version: Option<String>,
    /// Whether containers get a private cgroup namespace by default, which `name=cgroupns` in
    /// `SecurityOptions` shows (moby `daemon/info_unix.go`).
    pub private_cgroups: Option<bool>,
    /// `OSType` and `Architecture`, as images name them: `linux/amd64`.
    pub platform: Option<String>,
    pub host_name: Option<String>,
    pub podman: bool,
    /// Whether the engine runs without root. Podman then has another default network.
    pub rootless: bool,
}

impl EngineFacts {
    /// Reads the facts from `docker info`. A missing or empty field gives `None`.
    pub fn from_info(info: &Value, api: Option<(u16, u16)>) -> Self {
        let non_empty =
            |key: &str| Some(text(&info[key]).to_owned()).filter(|text| !text.is_empty());
        Self {
            api,
            default_runtime: non_empty("DefaultRuntime"),
            logging_driver: non_empty("LoggingDriver"),
            cgroup_version: non_empty("CgroupVersion"),
            private_cgroups: info["SecurityOptions"]
                .as_array()
                .map(|options| options.iter().any(|option| text(option) == "name=cgroupns")),
            platform: non_empty("OSType")
                .zip(non_empty("Architecture"))
                .map(|(os, architecture)| format!("{os}/{}", image_architecture(&architecture))),
            host_name: non_empty("Name"),
            // Only Podman reports the version of Buildah, its image builder.
            podman: !info["BuildahVersion"].is_null(),
            rootless: texts(&info["SecurityOptions"]).contains(&"name=rootless"),
        }
    }

    /// Returns the default cgroup namespace mode (moby `daemon/daemon_unix.go`,
    /// `adaptContainerSettings`). On Podman, only the cgroup version decides. An unknown engine is
    /// assumed to use cgroup v2, as current systems do.
    pub(super) fn cgroup_namespace(&self, privileged: bool) -> &'static str {
        let version = self.cgroup_version.as_deref().unwrap_or("2");
        let private = match self.private_cgroups {
            Some(_) if privileged && version == "1" => false,
            Some(private) if !self.podman => private,
            _ => version == "2",
        };
        if private { "private" } else { "host" }
    }

    pub(super) fn is_saved_podman(&self) -> bool {
        self.podman && self.is_saved_output()
    }

    pub(super) fn is_saved_output(&self) -> bool {
        self.api.is_none()
    }

    /// Before API 1.44, a create request can name only one network.
    pub fn can_create_with_all_networks(&self) -> bool {
        self.supports_api(1, 44)
    }

    /// Returns whether the engine is known to support this API version.
    pub fn supports_api(&self, major: u16, minor: u16) -> bool {
        self.api.is_some_and(|api| api >= (major, minor))
    }
}

/// Converts the kernel's name of an architecture to the name that images use.
fn image_architecture(kernel_name: &str) -> &str {
    match kernel_name {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "i386" | "i686" => "386",
        "armv7l" | "armv6l" => "arm",
        other => other,
    }
}

/// The raw inspect data of a container, its image and its engine.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct InspectSource {
    /// `docker inspect` of the container.
    pub container: Value,
    /// `docker image inspect` of the image that the container was created from.
    pub image: Option<Value>,
    /// The ID that the image's name currently refers to, if it was looked up.
    pub current_image_id: Option<String>,
    pub engine: EngineFacts,
    /// Names of the containers and of the network that this one refers to, by ID.
    pub names_by_id: Map<String, Value>,
}

impl InspectSource {
    /// A container whose image and engine are unknown.
    pub fn new(container: Value) -> Self {
        Self {
            container,
            ..Self::default()
        }
    }

    /// The image's `Config`, or null if the image is unknown.
    pub(super) fn image_config(&self) -> &Value {
        &self.image.as_ref().unwrap_or(&Value::Null)["Config"]
    }

    pub(super) fn config_mut(&mut self) -> Option<&mut Map<String, Value>> {
        self.container.get_mut("Config")?.as_object_mut()
    }

    /// Whether `name` is the container's name, or at least the first 4 digits of its ID.
    pub fn is_named(&self, name: &str) -> bool {
        text(&self.container["Name"]).trim_start_matches('/') == name.trim_start_matches('/')
            || (name.len() >= 4 && text(&self.container["Id"]).starts_with(name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_default_cgroup_namespace_comes_from_docker_info() {
        let mode = |version: &str, options: Value, privileged| {
            let info = json!({ "CgroupVersion": version, "SecurityOptions": options });
            EngineFacts::from_info(&info, None).cgroup_namespace(privileged)
        };
        let private = || json!(["name=seccomp,profile=builtin", "name=cgroupns"]);
        assert_eq!(mode("2", private(), false), "private");
        // These engines override the default with --default-cgroupns-mode.
        assert_eq!(mode("2", json!(["name=apparmor"]), false), "host");
        assert_eq!(mode("1", private(), false), "private");
        assert_eq!(mode("1", private(), true), "host");
        assert_eq!(mode("2", Value::Null, false), "private");
        assert_eq!(mode("1", Value::Null, false), "host");
        assert_eq!(EngineFacts::default().cgroup_namespace(false), "private");
    }
}
