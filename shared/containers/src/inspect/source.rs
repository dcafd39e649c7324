// SPDX-License-Identifier: Apache-2.0

use serde_json::{Map, Value};

use super::json::{at, text};

/// What an engine gives to a container that asks for nothing; from its `info`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EngineFacts {
    /// The newest API version it speaks, `(1, 41)`.
    pub api: Option<(u16, u16)>,
    /// `DefaultRuntime`.
    pub default_runtime: Option<String>,
    /// `LoggingDriver`.
    pub logging_driver: Option<String>,
    /// `CgroupVersion`: 1 or 2.
    pub cgroup_version: Option<String>,
    /// Whether the engine gives a container a cgroup namespace of its own by itself: then
    /// `SecurityOptions` has `name=cgroupns` (moby `daemon/info_unix.go`).
    pub private_cgroups: Option<bool>,
    /// `OSType` and `Architecture`, as images name them: `linux/amd64`.
    pub platform: Option<String>,
    /// `Name`: the host's name.
    pub host_name: Option<String>,
    /// It is podman behind docker's API.
    pub podman: bool,
}

impl EngineFacts {
    /// Reads the facts out of an `info` answer.
    pub fn from_info(info: &Value, api: Option<(u16, u16)>) -> Self {
        let known =
            |key: &str| Some(text(at(info, key)).to_owned()).filter(|text| !text.is_empty());
        Self {
            api,
            default_runtime: known("DefaultRuntime"),
            logging_driver: known("LoggingDriver"),
            cgroup_version: known("CgroupVersion"),
            private_cgroups: at(info, "SecurityOptions")
                .as_array()
                .map(|options| options.iter().any(|one| text(one) == "name=cgroupns")),
            platform: known("OSType")
                .zip(known("Architecture"))
                .map(|(os, architecture)| {
                    format!("{os}/{}", architecture_of_images(&architecture))
                }),
            host_name: known("Name"),
            podman: !at(info, "BuildahVersion").is_null(),
        }
    }

    /// The cgroup namespace of a container that asks for none (moby `daemon/daemon_unix.go`,
    /// `adaptContainerSettings`). podman has no such setting. Nothing known of the engine: cgroup v2
    /// is what today's systems have.
    pub(super) fn cgroup_namespace(&self, privileged: bool) -> &'static str {
        let version = self.cgroup_version.as_deref().unwrap_or("2");
        let private = match self.private_cgroups {
            Some(_) if privileged && version == "1" => false,
            Some(private) if !self.podman => private,
            _ => version == "2",
        };
        if private { "private" } else { "host" }
    }

    /// Whether the engine speaks at least this API. Unknown is no.
    pub fn speaks(&self, major: u16, minor: u16) -> bool {
        self.api.is_some_and(|api| api >= (major, minor))
    }
}

/// The kernel's name of an architecture as images have it.
fn architecture_of_images(kernels: &str) -> &str {
    match kernels {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "i386" | "i686" => "386",
        "armv7l" | "armv6l" => "arm",
        other => other,
    }
}

/// Everything that is known of one container: raw data, nothing filled in.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Source {
    /// `docker inspect` of the container.
    pub container: Value,
    /// `docker image inspect` of the image that it was really made from.
    pub image: Option<Value>,
    /// The ID that the image's name has now, where it was asked for.
    pub image_now: Option<String>,
    /// The engine's defaults.
    pub engine: EngineFacts,
    /// Names of the containers and of the network that this one refers to, by ID.
    pub names: Map<String, Value>,
}

impl Source {
    /// Whether the container has this name, or an ID that starts with it.
    pub fn is_named(&self, name: &str) -> bool {
        text(at(&self.container, "Name")).trim_start_matches('/') == name.trim_start_matches('/')
            || (name.len() >= 4 && text(at(&self.container, "Id")).starts_with(name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_engine_tells_its_own_cgroup_namespace() {
        let mode = |version: &str, options: Value, privileged| {
            let info = json!({ "CgroupVersion": version, "SecurityOptions": options });
            EngineFacts::from_info(&info, None).cgroup_namespace(privileged)
        };
        let private = || json!(["name=seccomp,profile=builtin", "name=cgroupns"]);
        assert_eq!(mode("2", private(), false), "private");
        // With --default-cgroupns-mode other than the version's own.
        assert_eq!(mode("2", json!(["name=apparmor"]), false), "host");
        assert_eq!(mode("1", private(), false), "private");
        assert_eq!(mode("1", private(), true), "host");
        assert_eq!(mode("2", Value::Null, false), "private");
        assert_eq!(mode("1", Value::Null, false), "host");
        assert_eq!(EngineFacts::default().cgroup_namespace(false), "private");
    }
}
