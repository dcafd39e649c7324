// SPDX-License-Identifier: Apache-2.0

//! Builds the request that re-creates a member's container from its `docker inspect` output, as
//! `docker-inspect-run` does: unchanged, with the settings for joining the cluster, or with a new quota.

use containers::inspect::{
    CreateRequest, InspectSource, ProcessConfig, process_config, set_process_config,
};
use serde_json::Value;

use crate::JoinSettings;
use crate::command_line::{CommandLine, ShellCommandError};

/// Why the container cannot be re-created with other settings.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotEditable {
    #[error(transparent)]
    ShellCommand(#[from] ShellCommandError),
    /// The `docker inspect` output lacks a field that a create request needs.
    #[error("the container's inspect has no \"{key}\"")]
    Incomplete { key: &'static str },
}

pub fn request_to_join(
    source: &InspectSource,
    join: &JoinSettings,
) -> Result<CreateRequest, NotEditable> {
    edited_request(source, |words| words.apply_join_settings(join))
}

pub(super) fn edited_request(
    source: &InspectSource,
    change: impl FnOnce(&mut CommandLine) -> Result<(), ShellCommandError>,
) -> Result<CreateRequest, NotEditable> {
    let mut source = source.clone();
    edit(&mut source, change)?;
    request_unchanged(&source)
}

/// The request that re-creates the container unchanged. Anonymous volumes are reused by name.
pub(crate) fn request_unchanged(source: &InspectSource) -> Result<CreateRequest, NotEditable> {
    check_complete(&source.container)?;
    let mut request = CreateRequest::from_source(source);
    request.reuse_volumes();
    Ok(request)
}

/// Checks that the container can be re-created with new settings, by editing a copy of `inspect`.
pub(crate) fn check_editable(inspect: &Value) -> Result<(), NotEditable> {
    check_complete(inspect)?;
    let mut source = InspectSource::new(inspect.clone());
    edit(&mut source, |words| {
        words.apply_join_settings(&JoinSettings::default())
    })
}

fn check_complete(inspect: &Value) -> Result<(), NotEditable> {
    for key in ["Config", "HostConfig"] {
        if !inspect[key].is_object() {
            return Err(NotEditable::Incomplete { key });
        }
    }
    Ok(())
}

fn edit(
    source: &mut InspectSource,
    change: impl FnOnce(&mut CommandLine) -> Result<(), ShellCommandError>,
) -> Result<(), NotEditable> {
    let config = process_config(source);
    let mut command_line = CommandLine {
        entrypoint: config.entrypoint,
        command: config.command,
        environment: config.environment,
    };
    change(&mut command_line)?;
    let edited = ProcessConfig {
        entrypoint: command_line.entrypoint,
        command: command_line.command,
        environment: command_line.environment,
    };
    set_process_config(source, &edited);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn join_settings() -> JoinSettings {
        JoinSettings {
            initial_cluster: "a=https://1:2380,b=https://2:2380".to_owned(),
            removed: vec!["force-new-cluster".to_owned(), "discovery".to_owned()],
        }
    }

    /// A container on the host's network, without inspect data for its image.
    fn source(config: Value) -> InspectSource {
        InspectSource::new(json!({
            "Id": "0123456789abcdef", "Config": config,
            "HostConfig": { "NetworkMode": "host", "Binds": ["/var/lib/etcd:/d:z"] },
            "NetworkSettings": { "Networks": { "host": { "Aliases": null } } }
        }))
    }

    fn body(source: &InspectSource) -> Value {
        let request = request_to_join(source, &join_settings()).unwrap();
        request.body(/* all_networks */ true)
    }

    #[test]
    fn all_three_spellings_are_changed_and_nothing_else() {
        let mut data = source(json!({
            "Hostname": "node", "Image": "i", "Entrypoint": null,
            "Cmd": ["/usr/local/bin/etcd", "--name=a", "--initial-cluster", "x=y",
                    "--initial-cluster-token=t", "--initial-cluster-state=new",
                    "--force-new-cluster", "--discovery", "http://d", "--debug"],
            "Env": ["ETCD_INITIAL_CLUSTER_STATE=new", "ETCD_FORCE_NEW_CLUSTER=true", "A=b"]
        }));
        data.engine.host_name = Some("node".to_owned());
        let created = body(&data);
        assert_eq!(
            created["Cmd"],
            json!([
                "/usr/local/bin/etcd",
                "--name=a",
                "--initial-cluster",
                "a=https://1:2380,b=https://2:2380",
                "--initial-cluster-token=t",
                "--initial-cluster-state=existing",
                "--debug"
            ])
        );
        assert_eq!(
            created["Env"],
            json!(["ETCD_INITIAL_CLUSTER_STATE=existing", "A=b"])
        );
        assert_eq!(created["Image"], "i");
        assert_eq!(
            created["HostConfig"]["Binds"],
            json!(["/var/lib/etcd:/d:z"])
        );
        assert_eq!(
            created.get("Hostname"),
            None,
            "the host's own name with its network"
        );
    }

    #[test]
    fn a_missing_cluster_state_is_added_in_the_style_of_the_other_settings() {
        let env = json!(["ETCD_NAME=a", "ETCD_INITIAL_CLUSTER=x=y"]);
        let by_env = body(&source(json!({ "Cmd": ["etcd"], "Env": env })));
        assert_eq!(by_env["Cmd"], json!(["etcd"]));
        assert_eq!(
            by_env["Env"],
            json!([
                "ETCD_NAME=a",
                "ETCD_INITIAL_CLUSTER=a=https://1:2380,b=https://2:2380",
                "ETCD_INITIAL_CLUSTER_STATE=existing"
            ])
        );
        let by_flags = body(&source(
            json!({ "Cmd": ["etcd", "--name", "a"], "Env": [] }),
        ));
        assert_eq!(
            by_flags["Cmd"],
            json!([
                "etcd",
                "--name",
                "a",
                "--initial-cluster=a=https://1:2380,b=https://2:2380",
                "--initial-cluster-state=existing"
            ])
        );
    }

    #[test]
    fn a_shell_command_is_not_touched() {
        let data = source(json!({ "Cmd": ["sh", "-c", "exec etcd --name a"], "Env": [] }));
        let error = request_to_join(&data, &join_settings()).unwrap_err();
        assert!(matches!(error, NotEditable::ShellCommand(_)));
        assert_eq!(check_editable(&data.container), Err(error));
        let error = check_editable(&json!({ "Config": {} })).unwrap_err();
        assert_eq!(error, NotEditable::Incomplete { key: "HostConfig" });
    }

    #[test]
    fn an_anonymous_volume_is_reused_by_name() {
        let mut data = source(json!({ "Cmd": ["etcd"], "Env": [], "Volumes": { "/d": {} } }));
        data.container["HostConfig"]["Binds"] = Value::Null;
        data.container["Mounts"] = json!([{ "Type": "volume", "Name": "abc", "Source": "/x", "Destination": "/d", "RW": true }]);
        assert_eq!(body(&data)["HostConfig"]["Binds"], json!(["abc:/d"]));

        // Inspect data has the path as it was typed, but the engine mounts at the normalised path.
        let config = json!({ "Cmd": ["etcd"], "Env": [], "Volumes": { "/d/": {}, "/e": {} } });
        let mut data = source(config);
        data.container["HostConfig"] = json!({
            "NetworkMode": "host", "Binds": ["named:/e/"],
            "Mounts": [{ "Type": "volume", "Target": "/f/" }],
        });
        let mount = |name: &str, destination: &str| json!({ "Type": "volume", "Name": name, "Source": "/x", "Destination": destination, "RW": true });
        data.container["Mounts"] =
            json!([mount("abc", "/d"), mount("named", "/e"), mount("def", "/f")]);
        let created = body(&data);
        let binds = json!(["named:/e/", "abc:/d"]);
        assert_eq!(created["HostConfig"]["Binds"], binds);
        assert_eq!(
            created["HostConfig"]["Mounts"],
            json!([{ "Type": "volume", "Target": "/f/", "Source": "def" }])
        );
    }

    #[test]
    fn configured_network_settings_are_kept_and_generated_ones_dropped() {
        let mut data = source(json!({
            "Hostname": "0123456789ab", "Cmd": ["etcd"], "Env": [],
            "MacAddress": "02:42:ac:11:00:99"
        }));
        data.container["State"] = json!({ "Status": "running" });
        data.container["HostConfig"] = json!({ "NetworkMode": "inner" });
        data.container["NetworkSettings"]["Networks"] = json!({
            "outer": {
                "NetworkID": "n2", "EndpointID": "e2", "IPAddress": "10.2.0.9",
                "MacAddress": "02:42:0a:02:00:09", "Aliases": ["0123456789ab"], "GwPriority": 7
            },
            "inner": {
                "NetworkID": "n1", "EndpointID": "e1", "IPAddress": "10.1.0.9",
                "MacAddress": "02:42:ac:11:00:99", "Aliases": ["etcd-a", "0123456789ab"],
                "IPAMConfig": { "IPv4Address": "10.1.0.9" }, "DriverOpts": { "a": "b" },
            },
        });
        let created = request_to_join(&data, &join_settings()).unwrap();
        assert_eq!(
            created.body(true)["NetworkingConfig"]["EndpointsConfig"],
            json!({
                "inner": {
                    "Aliases": ["etcd-a"], "IPAMConfig": { "IPv4Address": "10.1.0.9" },
                    "DriverOpts": { "a": "b" }, "MacAddress": "02:42:ac:11:00:99"
                },
                "outer": { "GwPriority": 7 }
            })
        );
        assert_eq!(
            created.body(true).get("Hostname"),
            None,
            "made up from the id"
        );
        // Engines before API 1.44 take one network: that of the network mode.
        let first = created.body(false)["NetworkingConfig"]["EndpointsConfig"].clone();
        assert_eq!(first.as_object().map(serde_json::Map::len), Some(1));
        assert!(first["inner"].is_object());
    }

    #[test]
    fn image_defaults_are_omitted_and_can_be_unset() {
        let mut data = source(json!({
            "Image": "etcd:3", "Entrypoint": ["/entry"], "Cmd": ["etcd", "--name=a"],
            "Env": ["ETCD_DISCOVERY=x", "PATH=/bin", "ETCD_FORCE_NEW_CLUSTER=true"]
        }));
        data.image = Some(json!({
            "Id": "sha256:1", "RepoTags": ["etcd:3"], "Config": {
                "Entrypoint": ["/entry"], "Cmd": ["etcd"],
                "Env": ["PATH=/bin", "ETCD_FORCE_NEW_CLUSTER=true"]
            }
        }));
        data.engine.api = Some((1, 45));
        let created = body(&data);
        assert_eq!(created["Entrypoint"], Value::Null);
        // A name without a value unsets the image's variable. If it were omitted, the engine would set
        // it again.
        assert_eq!(created["Env"], json!(["ETCD_FORCE_NEW_CLUSTER"]));
        let again = request_unchanged(&data).unwrap().body(true);
        assert_eq!(again["Env"], json!(["ETCD_DISCOVERY=x"]));
        assert_eq!(again["Image"], "etcd:3");

        // The tag now names another image, and the etcd version must not change with it.
        data.image = Some(json!({ "Id": "sha256:1", "RepoTags": [], "Config": {} }));
        data.container["Image"] = json!("sha256:1");
        data.current_image_id = Some("sha256:2".to_owned());
        assert_eq!(body(&data)["Image"], "sha256:1");
    }
}
