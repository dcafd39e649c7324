// SPDX-License-Identifier: Apache-2.0
//! Reconstructs the request that created a container, by removing from its inspect data everything
//! that the image and the engine added. *Saved output* is inspect data from a file, without a live engine.

use serde_json::{Map, Value, json};

use super::endpoints::{self, Endpoint};
use super::json::{int, is_empty, is_true, list, map_get, pairs, text, texts, to_map};
use super::merge::{
    CommandLine, env_name, missing_variables, requested_command, requested_env, strings,
};
use super::paths::{is_generated_volume_name, same_path};
use super::references::resolve_references;
use super::spec::Loss;
use super::system_paths::subtract_system_paths;
use super::{InspectSource, podman, podman_saved};

/// A container's create request for the Engine API, without the defaults of its image, engine and
/// network mode. Values have the form in which the engine stores them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CreateRequest {
    /// The ID of the inspected container. It is not sent to the engine.
    pub id: String,
    /// The container's name without the leading slash.
    pub name: String,
    /// The image's reference or ID.
    pub image: String,
    /// The image's platform, such as `linux/arm64`, if it differs from the engine's. It is sent as
    /// a query parameter.
    pub platform: Option<String>,
    /// `Config` without `Image`.
    pub config: Map<String, Value>,
    pub host_config: Map<String, Value>,
    /// The networks, starting with that of `HostConfig.NetworkMode`.
    pub endpoints: Vec<Endpoint>,
    pub anonymous_volumes: Vec<AnonymousVolume>,
    /// The settings that no request can reproduce.
    pub losses: Vec<Loss>,
}

/// A volume that the user did not name. A new container keeps its data only by mounting the generated name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnonymousVolume {
    pub destination: String,
    /// The name that the engine generated.
    pub name: String,
    /// The volume's index in `HostConfig.Mounts`, if it was requested there.
    pub mount_index: Option<usize>,
    /// The volume's index in `HostConfig.Binds`, where API clients may list a bare path.
    pub bind_index: Option<usize>,
    /// Set by `--volumes-from NAME:ro`.
    pub read_only: bool,
}

impl CreateRequest {
    pub fn from_source(source: &InspectSource) -> Self {
        let container = &source.container;
        let mut request = Self {
            id: text(&container["Id"]).to_owned(),
            name: text(&container["Name"]).trim_start_matches('/').to_owned(),
            config: to_map(&container["Config"]),
            host_config: to_map(&container["HostConfig"]),
            ..Self::default()
        };
        request.config.shift_remove("Image");
        request.select_image(source);
        if source.engine.is_saved_podman() {
            podman_saved::convert(&mut request, container);
        }
        // Do this only for a live Docker engine. Podman lists unpublished ports in `PortBindings`
        // too, and output that was saved to a file may be Podman's.
        if !source.engine.is_saved_output() && !source.engine.podman {
            request.publish_bare_ports();
        }
        request.subtract_image_defaults(source);
        request.subtract_engine_defaults(source);
        request.anonymous_volumes = anonymous_volumes(container);
        request.endpoints = endpoints::requested(source);
        if source.engine.podman {
            let (config, host) = (&mut request.config, &mut request.host_config);
            podman::subtract_defaults(config, host, &request.endpoints, source);
        }
        resolve_references(&mut request.host_config, &source.names_by_id);
        subtract_system_paths(&mut request.host_config);
        request.platform = foreign_platform(source);
        request
    }

    /// Mounts each anonymous volume by its generated name, so that its data is kept.
    pub fn reuse_volumes(&mut self) {
        let binds = self.host_config.entry("Binds").or_insert(Value::Null);
        let mut new_binds = list(binds).to_vec();
        let volumes = &self.anonymous_volumes;
        for volume in volumes.iter().filter(|volume| volume.mount_index.is_none()) {
            let mode = if volume.read_only { ":ro" } else { "" };
            let bind = json!(format!("{}:{}{mode}", volume.name, volume.destination));
            match volume.bind_index.and_then(|index| new_binds.get_mut(index)) {
                Some(slot) => *slot = bind,
                None => new_binds.push(bind),
            }
        }
        if !new_binds.is_empty() {
            *binds = Value::Array(new_binds);
        }
        // A volume that was requested in `Mounts` gets its name there, not in `Binds`.
        for volume in volumes {
            if let Some(index) = volume.mount_index
                && let Some(Value::Array(mounts)) = self.host_config.get_mut("Mounts")
                && let Some(Value::Object(mount)) = mounts.get_mut(index)
            {
                mount.insert("Source".to_owned(), json!(volume.name));
            }
        }
    }

    /// Requests new anonymous volumes. Only Podman needs a change, because it lists the old ones in `Binds`.
    pub fn use_fresh_volumes(&mut self, source: &InspectSource) {
        if source.engine.podman {
            podman::request_fresh_volumes(&mut self.config, &mut self.host_config, source);
        }
    }

    /// Keeps the ports of `--publish-all` published even if a new image exposes fewer.
    pub fn keep_published_ports(&mut self, source: &InspectSource) {
        if is_true(map_get(&self.host_config, "PublishAllPorts")) {
            let exposed = &source.container["Config"]["ExposedPorts"];
            self.config
                .insert("ExposedPorts".to_owned(), exposed.clone());
        }
    }

    /// Returns the body of `POST /containers/create`. Without `all_networks`, which needs API 1.44,
    /// it has only the first endpoint, and the caller must connect the others.
    pub fn body(&self, all_networks: bool) -> Value {
        let mut body = self.config.clone();
        body.insert("Image".to_owned(), json!(self.image));
        body.insert("HostConfig".to_owned(), json!(self.host_config));
        let limit = if all_networks { usize::MAX } else { 1 };
        let mut endpoints = Map::new();
        for endpoint in self.endpoints.iter().take(limit) {
            endpoints.insert(endpoint.network.clone(), json!(endpoint.settings));
        }
        if !endpoints.is_empty() {
            let networking = json!({ "EndpointsConfig": endpoints });
            body.insert("NetworkingConfig".to_owned(), networking);
        }
        Value::Object(body)
    }

    /// Selects the image by name, or by ID if a live engine shows that the name no longer refers to it.
    fn select_image(&mut self, source: &InspectSource) {
        let reference = text(&source.container["Config"]["Image"]);
        let id = text(&source.container["Image"]);
        self.image = reference.to_owned();
        if source.container["Config"]["Image"].is_null() {
            id.clone_into(&mut self.image);
        }
        let Some(image) = &source.image else {
            let why = if source.engine.is_saved_output() {
                "without `--image-file`, the image's defaults are printed as options"
            } else {
                "the image no longer exists, so its defaults are printed as options"
            };
            self.add_loss("Image", why);
            return;
        };
        let image_id = text(&image["Id"]);
        let is_same_image = refers_to_image(reference, image)
            || source.current_image_id.as_deref() == Some(image_id);
        if !is_same_image && !source.engine.is_saved_output() {
            id.clone_into(&mut self.image);
            let why = format!(
                "\"{reference}\" no longer refers to this container's image, so the image ID is printed"
            );
            self.add_loss("Config.Image", &why);
        }
    }

    /// Adds an explicit binding for each exposed port with an empty list of bindings. Docker
    /// assigns such a port a host port, but has deprecated that. Podman does not assign one.
    fn publish_bare_ports(&mut self) {
        let exposed = map_get(&self.config, "ExposedPorts");
        let Some(Value::Object(bindings)) = self.host_config.get_mut("PortBindings") else {
            return;
        };
        for (port, list) in bindings {
            if is_empty(list) && exposed.get(port.as_str()).is_some() {
                *list = json!([{ "HostIp": "", "HostPort": "" }]);
            }
        }
    }

    fn subtract_image_defaults(&mut self, source: &InspectSource) {
        let image = source.image_config();
        let config = &mut self.config;
        for key in ["User", "WorkingDir", "StopSignal", "Shell"] {
            if !is_empty(&image[key]) && *map_get(config, key) == image[key] {
                config.shift_remove(key);
            }
        }
        let published = map_get(&self.host_config, "PortBindings");
        for key in ["Labels", "Volumes", "ExposedPorts"] {
            let Some(Value::Object(entries)) = config.get_mut(key) else {
                continue;
            };
            let inherited = &image[key];
            entries.retain(|name, value| match key {
                "Labels" => inherited.get(name) != Some(&*value),
                // The engine publishes only ports that are exposed as well (moby
                // `daemon/network.go`), and another image may not expose this one.
                "ExposedPorts" if !is_empty(&published[name]) => true,
                // For volumes and ports, only the keys matter.
                _ => inherited.get(name).is_none(),
            });
        }
        // The engine treats null and false as equal.
        if is_true(map_get(config, "ArgsEscaped")) == is_true(&image["ArgsEscaped"]) {
            config.shift_remove("ArgsEscaped");
        }
        if let (Some(Value::Object(actual)), Value::Object(default)) =
            (config.get_mut("Healthcheck"), &image["Healthcheck"])
        {
            actual.retain(|name, value| default.get(name) != Some(value));
            if actual.is_empty() {
                config.shift_remove("Healthcheck");
            }
        }

        self.subtract_env_and_command(image);
        for key in ["User", "WorkingDir"] {
            // Null means inherited, because the first loop removed that key. An empty string means cleared.
            let value = map_get(&self.config, key);
            let is_cleared = is_empty(value) && !value.is_null();
            if is_cleared && !is_empty(&image[key]) {
                let why = "the image sets it and the container does not";
                self.add_loss(&format!("Config.{key}"), why);
            }
        }
    }

    /// Keeps only the user's variables, entrypoint and command. `image` is the image's `Config`.
    fn subtract_env_and_command(&mut self, image: &Value) {
        let config = &mut self.config;
        let actual = strings(map_get(config, "Env")).unwrap_or_default();
        let image_env = strings(&image["Env"]).unwrap_or_default();
        let user_env = requested_env(&actual, &image_env);
        let mut stored_line =
            CommandLine::new(map_get(config, "Entrypoint"), map_get(config, "Cmd"));
        // For a cleared entrypoint, Docker stores null and Podman an empty string.
        if stored_line.entrypoint.as_deref() == Some(&[String::new()]) {
            stored_line.entrypoint = None;
        }
        let image_line = CommandLine::new(&image["Entrypoint"], &image["Cmd"]);
        let (user_line, is_exact) = match requested_command(&stored_line, &image_line) {
            Ok(line) => (line, true),
            Err(closest) => (closest, false),
        };
        config.insert("Env".to_owned(), json!(user_env));
        config.insert("Entrypoint".to_owned(), json!(user_line.entrypoint));
        config.insert("Cmd".to_owned(), json!(user_line.cmd));
        for entry in missing_variables(&actual, &image_env) {
            let name = env_name(&entry);
            let why = format!("the image sets {name} and the container does not");
            self.add_loss("Config.Env", &why);
        }
        if !is_exact {
            let why = "no combination of entrypoint and command reproduces it with this image";
            self.add_loss("Config.Cmd", why);
        }
    }

    /// Removes the settings that the engine adds, and those that the network mode forbids.
    fn subtract_engine_defaults(&mut self, source: &InspectSource) {
        let host = &mut self.host_config;
        let mode = text(map_get(host, "NetworkMode")).to_owned();
        let shares_network = mode.starts_with("container:");
        let hostname = text(map_get(&self.config, "Hostname"));
        let short_id = self.id.get(..12).unwrap_or(&self.id);
        // Omit a host name that the user did not choose: it comes from the host or from another
        // container, or it is the engine's default, the short ID.
        let is_machine_name =
            mode == "host" && source.engine.host_name.as_deref() == Some(hostname);
        let shares_uts = text(map_get(host, "UTSMode")) == "host";
        if shares_network || shares_uts || is_machine_name || hostname == short_id {
            self.config.shift_remove("Hostname");
        } else if mode == "host" && source.engine.is_saved_output() && !hostname.is_empty() {
            // Saved output does not name the host, so there is nothing to compare with.
            let why = format!(
                "{hostname:?} is omitted, because host networking uses the name of the host; add --hostname if it was set explicitly"
            );
            self.losses.push(Loss::harmless("Config.Hostname", why));
            self.config.shift_remove("Hostname");
        }
        if shares_network {
            // The engine rejects these when another container's network is used.
            for key in ["MacAddress", "ExposedPorts"] {
                self.config.shift_remove(key);
            }
            for key in [
                "PortBindings",
                "PublishAllPorts",
                "Links",
                "Dns",
                "ExtraHosts",
            ] {
                if is_empty(map_get(host, key)) {
                    host.shift_remove(key);
                }
            }
        }
        // The engine adds "label=disable" in these cases (moby daemon/create.go,
        // generateSecurityOpt). It counts as the engine's if it comes last and is the only label option.
        let adds_label_option = is_true(map_get(host, "Privileged"))
            || text(map_get(host, "PidMode")) == "host"
            || text(map_get(host, "IpcMode")) == "host";
        let is_label_option = |option: &&Value| text(option).starts_with("label");
        if let Some(Value::Array(options)) = host.get_mut("SecurityOpt")
            && adds_label_option
            && options.iter().filter(is_label_option).count() == 1
            && options.last().map(text) == Some("label=disable")
        {
            options.pop();
            if options.is_empty() {
                host.insert("SecurityOpt".to_owned(), Value::Null);
            }
        }
        let memory = int(map_get(host, "Memory"));
        let swap = int(map_get(host, "MemorySwap"));
        // The engine's default for `MemorySwap` is twice the memory limit.
        if memory > 0 && swap == memory.saturating_mul(2) {
            host.insert("MemorySwap".to_owned(), json!(0));
        }
    }

    pub(super) fn add_loss(&mut self, field: &str, why: &str) {
        self.losses.push(Loss::new(field, why));
    }
}

/// Returns the container's platform if it is known to differ from the engine's. Engines report it
/// from API 1.48, if they use the containerd image store.
fn foreign_platform(source: &InspectSource) -> Option<String> {
    let descriptor = &source.container["ImageManifestDescriptor"]["platform"];
    let part = |key: &str| Some(text(&descriptor[key])).filter(|part| !part.is_empty());
    let platform = format!("{}/{}", part("os")?, part("architecture")?);
    if source.engine.platform.as_ref()? == &platform {
        return None;
    }
    Some(match part("variant") {
        Some(variant) => format!("{platform}/{variant}"),
        None => platform,
    })
}

/// Returns whether `reference` is a tag, digest or ID in the image's inspect data.
pub fn refers_to_image(reference: &str, image: &Value) -> bool {
    let id = text(&image["Id"]).trim_start_matches("sha256:");
    // A reference of under seven characters, such as `db`, could match the ID by chance.
    if reference.len() >= 7 && id.starts_with(reference.trim_start_matches("sha256:")) {
        return true;
    }
    let wanted = full_reference(reference);
    let names = [texts(&image["RepoTags"]), texts(&image["RepoDigests"])].concat();
    names.iter().any(|name| full_reference(name) == wanted)
}

/// Expands a reference, so that `nginx` becomes `docker.io/library/nginx:latest`.
fn full_reference(name: &str) -> String {
    let (path, digest) = match name.split_once('@') {
        Some((path, digest)) => (path, Some(digest)),
        None => (name, None),
    };
    let (registry, rest) = match path.split_once('/') {
        Some((first, rest)) if first.contains(['.', ':']) || first == "localhost" => (first, rest),
        _ => ("docker.io", path),
    };
    let is_official = registry == "docker.io" && !rest.contains('/');
    let library = if is_official { "library/" } else { "" };
    match digest {
        Some(digest) => {
            let (repository, _tag) = rest.split_once(':').unwrap_or((rest, ""));
            format!("{registry}/{library}{repository}@{digest}")
        }
        None if rest.contains(':') => format!("{registry}/{library}{rest}"),
        None => format!("{registry}/{library}{rest}:latest"),
    }
}

/// Returns a volume's name. For a bare path in `Binds`, Docker 28.5 omits the name, unlike 20.10,
/// so it is read from the source path `…/volumes/NAME/_data`.
fn volume_name(mount: &Value) -> &str {
    let reported_name = text(&mount["Name"]);
    if !reported_name.is_empty() || text(&mount["Driver"]) != "local" {
        return reported_name;
    }
    let directory = text(&mount["Source"]).strip_suffix("/_data");
    match directory.and_then(|path| path.rsplit_once("/volumes/")) {
        Some((_, name)) if is_generated_volume_name(name) => name,
        _ => "",
    }
}

/// Finds the volumes created by the image, by `-v /path`, or by `--mount` without a source.
fn anonymous_volumes(container: &Value) -> Vec<AnonymousVolume> {
    let host = &container["HostConfig"];
    // Requested paths are stored as typed, but mount destinations are normalised.
    let binds: Vec<Vec<&str>> = texts(&host["Binds"])
        .into_iter()
        .map(|bind| bind.split(':').collect())
        .collect();
    let mut anonymous_volumes = Vec::new();
    for mount in list(&container["Mounts"]) {
        let destination = text(&mount["Destination"]);
        let name = volume_name(mount);
        // A bind is `SOURCE:TARGET[:OPTIONS]`, or only `TARGET` for an anonymous volume.
        let mut bind_targets = binds.iter().filter_map(|parts| parts.get(1));
        let has_bind_source = bind_targets.any(|path| same_path(path, destination));
        if text(&mount["Type"]) != "volume" || name.is_empty() || has_bind_source {
            continue;
        }
        let requested_mounts = list(&host["Mounts"]);
        let mount_index = requested_mounts
            .iter()
            .position(|entry| same_path(text(&entry["Target"]), destination));
        let bind_index = binds
            .iter()
            .position(|parts| matches!(parts.as_slice(), [path] if same_path(path, destination)));
        let is_anonymous = match mount_index.and_then(|index| requested_mounts.get(index)) {
            Some(entry) => text(&entry["Source"]).is_empty() && text(&entry["Type"]) == "volume",
            None => {
                let volumes = pairs(&container["Config"]["Volumes"]);
                bind_index.is_some() || volumes.iter().any(|(path, _)| same_path(path, destination))
            }
        };
        if is_anonymous {
            anonymous_volumes.push(AnonymousVolume {
                destination: destination.to_owned(),
                name: name.to_owned(),
                mount_index,
                bind_index,
                read_only: mount["RW"].as_bool() == Some(false),
            });
        }
    }
    // The engine lists mounts in changing order.
    anonymous_volumes.sort_by(|a, b| a.destination.cmp(&b.destination));
    anonymous_volumes
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{CreateRequest, InspectSource, full_reference};

    #[test]
    fn the_platform_is_requested_only_if_it_differs_from_the_engines() {
        let requested_platform = |platform: serde_json::Value, engine: Option<&str>| {
            let mut source =
                InspectSource::new(json!({ "ImageManifestDescriptor": { "platform": platform } }));
            source.engine.platform = engine.map(str::to_owned);
            CreateRequest::from_source(&source).platform
        };
        let arm = || json!({ "os": "linux", "architecture": "arm64", "variant": "v8" });
        assert_eq!(
            requested_platform(arm(), Some("linux/amd64")).as_deref(),
            Some("linux/arm64/v8")
        );
        assert_eq!(requested_platform(arm(), Some("linux/arm64")), None);
        assert_eq!(requested_platform(arm(), None), None);
        assert_eq!(requested_platform(json!(null), Some("linux/amd64")), None);
    }

    #[test]
    fn published_ports_do_not_depend_on_the_image() {
        let chosen = json!([{ "HostIp": "", "HostPort": "" }]);
        let source = |podman| {
            let mut source = InspectSource {
                container: json!({
                    "Id": "0123456789abcdef",
                    "Config": { "ExposedPorts": { "80/tcp": {}, "81/tcp": {}, "82/tcp": {} } },
                    "HostConfig": { "PortBindings": {
                        "80/tcp": [{ "HostIp": "127.0.0.1", "HostPort": "8080" }, { "HostIp": "::1", "HostPort": "8080" }],
                        "81/tcp": [], "83/tcp": null } },
                }),
                image: Some(json!({ "Id": "sha256:1", "Config": {
                    "ExposedPorts": { "80/tcp": {}, "81/tcp": {}, "82/tcp": {} } } })),
                ..InspectSource::default()
            };
            source.engine.podman = podman;
            source.engine.api = Some((1, 47));
            source
        };
        let request = CreateRequest::from_source(&source(false));
        // A port that is exposed but not published stays inherited from the image.
        assert_eq!(
            request.config["ExposedPorts"],
            json!({ "80/tcp": {}, "81/tcp": {} })
        );
        let bindings = &request.host_config["PortBindings"];
        assert_eq!(bindings["80/tcp"].as_array().map(Vec::len), Some(2));
        assert_eq!(
            (&bindings["81/tcp"], &bindings["83/tcp"]),
            (&chosen, &json!(null))
        );
        // With --publish-all it is published, too.
        let mut all = source(false);
        for publish_all in [false, true] {
            all.container["HostConfig"]["PublishAllPorts"] = json!(publish_all);
            let mut request = CreateRequest::from_source(&all);
            request.keep_published_ports(&all);
            let kept = request.config["ExposedPorts"].get("82/tcp").is_some();
            assert_eq!(kept, publish_all);
        }
        // Podman lists every exposed port in `PortBindings`.
        let request = CreateRequest::from_source(&source(true));
        assert_eq!(request.host_config["PortBindings"]["81/tcp"], json!([]));
    }

    #[test]
    fn references_are_compared_in_full() {
        for (short, full) in [
            ("nginx", "docker.io/library/nginx:latest"),
            ("docker.io/nginx:1", "docker.io/library/nginx:1"),
            ("me/app", "docker.io/me/app:latest"),
            ("localhost:5000/a/b", "localhost:5000/a/b:latest"),
            ("quay.io/coreos/etcd:v3.5", "quay.io/coreos/etcd:v3.5"),
            ("nginx:1@sha256:ab", "docker.io/library/nginx@sha256:ab"),
        ] {
            assert_eq!(full_reference(short), full);
        }
    }
}
