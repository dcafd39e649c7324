// SPDX-License-Identifier: Apache-2.0
//! Builds the `docker run` command for a create request.

use super::options;
use super::{CreateRequest, EngineFacts, RunSpec, ShellStyle, Verb, shell};

/// Converts a request to command-line options, and records in `losses` what they cannot express.
pub fn run_spec(request: &CreateRequest, facts: &EngineFacts) -> RunSpec {
    let mut spec = RunSpec {
        name: request.name.clone(),
        losses: request.losses.clone(),
        uses_podman: facts.is_saved_podman(),
        ..RunSpec::default()
    };
    spec.image = spec.strip_nul(request.image.clone(), "Config.Image");
    options::emit(request, facts, &mut spec);
    spec
}

/// Returns a one-line command that starts the container in the background.
pub fn one_line_command(request: &CreateRequest, facts: &EngineFacts) -> String {
    let mut spec = run_spec(request, facts);
    spec.adapt_to_verb(/* is_run */ !spec.needs_script());
    let style = ShellStyle {
        one_line: true,
        verb: Verb::Run,
    };
    shell(&spec, style)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn request(host: &Value) -> CreateRequest {
        CreateRequest {
            host_config: host.as_object().cloned().unwrap(),
            ..CreateRequest::default()
        }
    }

    #[test]
    fn a_bind_that_creates_its_source_works_on_old_clients() {
        let command = |source: &str| {
            let host = json!({"Mounts": [{"Type": "bind", "Source": source, "Target": "/host", "ReadOnly": true,
                "BindOptions": {"Propagation": "rslave", "CreateMountpoint": true}}]});
            one_line_command(&request(&host), &EngineFacts::default())
        };
        assert!(command("/").contains(" --volume /:/host:ro,rslave "));
        assert!(command("/a:b").contains(",bind-create-src=true "));
    }

    #[test]
    fn a_umask_is_octal_and_may_be_zero() {
        for (mask, option) in [(23, " --umask 0027 "), (0, " --umask 0000 ")] {
            let request = request(&json!({ "Umask": mask }));
            assert!(one_line_command(&request, &EngineFacts::default()).contains(option));
        }
    }

    #[test]
    fn a_sysctl_of_one_interface_is_reported_where_the_engine_rejects_it() {
        let request = request(
            &json!({"Sysctls": {"net.ipv4.conf.eth0.forwarding": "1", "net.ipv4.conf.all.forwarding": "1"}}),
        );
        let engine = |minor| EngineFacts {
            api: Some((1, minor)),
            ..EngineFacts::default()
        };
        assert!(one_line_command(&request, &engine(47)).contains(".eth0."));
        let command = one_line_command(&request, &engine(48));
        assert!(!command.contains(".eth0.") && command.contains(".all."));
        let losses = run_spec(&request, &engine(48)).losses;
        assert!(losses.iter().any(|loss| {
            loss.why
                .ends_with("sysctls=net.ipv4.conf.IFNAME.forwarding=1")
        }));
    }
}
