// SPDX-License-Identifier: Apache-2.0

//! Units are given here as text. `tests/clusters/services` has the same styles under a real systemd.

use model::{Distribution, ProcessState};
use tempfile::TempDir;

use super::*;
use crate::LocalMachine;

type Files<'a> = &'a [(&'a str, &'a str)];

/// A node with a unit whose `ExecStart=` is `written` in its file and `shown` by systemctl.
pub(super) fn node(written: &str, shown: &str, files: Files<'_>) -> (LocalMachine, Unit, TempDir) {
    let root = tempfile::tempdir().unwrap();
    let text = format!("[Service]\nExecStart=/old\nExecStart=\nExecStart = {written}");
    for (path, text) in [
        ("unit", text.as_str()),
        ("etcd", "\x7fELF"),
        ("script/etcd", "#!/bin/sh\n"),
    ]
    .iter()
    .chain(files)
    {
        let file = root.path().join(path);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
    let unit = Unit(format!(
        "LoadState=loaded\nFragmentPath=/unit\nEnvironment=NAME=a \"FLAGS=--name a\"\n\
         EnvironmentFiles=/env (ignore_errors=yes)\n\
         ExecStart={{ path={} ; argv[]={shown} ; ignore_errors=no ; pid=0 }}",
        shown.split(' ').next().unwrap()
    ));
    (LocalMachine::with_root(root.path()), unit, root)
}

#[tokio::test]
async fn exec_start_is_resolved_as_systemd_resolves_it() {
    #[rustfmt::skip]
    let cases = [
        ("/etcd $FLAGS $UNSET", "/etcd $FLAGS $UNSET", "a"),
        ("/etcd \\\r\n# --name=old \\\r\n  --name=%H \\", "/etcd --name=host", "host"),
        ("/etcd --name 'a  b'", "/etcd --name a  b", "a  b"),
        ("/etcd --name=${NAME}-$NAME-$$", "/etcd --name=${NAME}-$NAME-$$", "a-$NAME-$"),
        ("/bin/ionice -c2 /etcd $FLAGS", "/bin/ionice -c2 /etcd $FLAGS", "a"),
        ("/bin/sh -c 'exec /etcd $FLAGS'", "/bin/sh -c exec /etcd $FLAGS", "a"),
        (r#"/bin/bash -c "GOMAXPROCS=$(nproc) /etcd --name=\"${NAME}\"""#,
         r#"/bin/bash -c GOMAXPROCS=$(nproc) /etcd --name="${NAME}""#, "a"),
    ];
    for (written, shown, name) in cases {
        let (machine, unit, _root) = node(written, shown, &[]);
        let service = EtcdService::load(&machine, &unit).await.unwrap();
        assert_eq!(service.config.get("name"), Some(name), "{written}");
    }
}

#[tokio::test]
async fn an_uncertain_command_is_an_error_that_names_the_setting() {
    #[rustfmt::skip]
    let cases = [
        ("/etcd --name=new", "/etcd --name=old", "ExecStart= differs"),
        ("/etcd --name=%H", "/etcd --name=%H", "ExecStart= differs"),
        ("/etcd", "/etcd --name=old", "ExecStart= differs"),
        ("/script/etcd", "/script/etcd", "ExecStart=/script/etcd is a script"),
        ("/bin/podman run etcd", "/bin/podman run etcd", "ExecStart= runs /bin/podman"),
        ("/etcd gateway start", "/etcd gateway start", "ExecStart= runs a subcommand"),
        ("/bin/sh -c '/etcd --name=$(hostname)'", "/bin/sh -c /etcd --name=$(hostname)", "ExecStart= is a shell script"),
        ("/bin/sh -c '/etcd --name=$NAME'", "/bin/sh -c /etcd --name=$NAME", "ExecStart= is a shell script"),
        ("/etcd --config-file=/none", "/etcd --config-file=/none", "--config-file=/none cannot be read"),
    ];
    for (written, shown, expected) in cases {
        let (machine, unit, _root) = node(written, shown, &[]);
        let error = EtcdService::load(&machine, &unit).await.err().unwrap();
        assert!(
            error.to_string().starts_with(expected),
            "{written}: {error}"
        );
    }
}

#[test]
fn environment_files_follow_the_rules_of_systemd() {
    let text = "# it's A=0\r\n A = 1 \r\nexport B=2\nC=\"x \\\n\\\"y\\\" \"\nD=a # b\nE='1\n2'\nF=a,\\\nb\nG=--x=\"y\"\nH=";
    assert_eq!(
        parse_environment_file(text),
        [
            "A=1",
            "C=x \"y\" ",
            "D=a # b",
            "E=1\n2",
            "F=a,b",
            "G=--x=\"y\"",
            "H="
        ]
    );
}

#[test]
fn a_crash_loop_is_reported_with_its_count_and_exit_status() {
    let text = "Id=etcd.service\nActiveState=activating\nSubState=auto-restart\nResult=exit-code\nNRestarts=7\n\
                ExecMainCode=1\nExecMainStatus=2\nExecMainExitTimestamp=Thu 1970-01-01 00:01:00 UTC";
    let process = Unit(text.to_owned()).to_process_observation("here");
    assert_eq!(
        (process.state, process.restart_count, process.exit_code),
        (ProcessState::Restarting, Some(7), Some(2))
    );
    assert_eq!(process.finished_at.unwrap().as_second(), 60);
}

#[tokio::test]
async fn k3s_flags_override_files_and_files_override_variables() {
    let files = [
        ("env", "K3S_DATA_DIR=/env"),
        (
            "etc/rancher/k3s/config.yaml",
            "\u{feff}data-dir: /first\r\ndata-dir: /main/\r\n",
        ),
        (
            "etc/rancher/k3s/config.yaml.d/50.yaml",
            r#"{"data-dir": "/late"}"#,
        ),
        ("etc/rancher/k3s/config.yaml.d/60.yaml", "# empty\n"),
        (
            "etc/rancher/k3s/config.yaml.d/70.yaml.bak",
            "data-dir: /ignored",
        ),
    ];
    for (count, flags, expected) in [
        (0, "", "/var/lib/rancher/k3s/x"),
        (1, "", "/env/x"),
        (2, "", "/main/x"),
        (5, "", "/late/x"),
        (5, " --cluster-init -d /flag", "/flag/x"),
    ] {
        let command = format!("/bin/k3s server{flags}");
        let (machine, unit, _root) = node(&command, &command, &files[..count]);
        let server = RancherServer::load(&machine, Distribution::K3s, Some(&unit)).await;
        assert_eq!(server.unwrap().data_path("x"), expected);
    }
}

#[tokio::test]
async fn an_invalid_configuration_file_is_not_quoted() {
    let (machine, _, _root) = node(
        "",
        "",
        &[("etc/rancher/rke2/config.yaml", "token: [secret")],
    );
    let error = RancherServer::load(&machine, Distribution::Rke2, None)
        .await
        .err()
        .unwrap();
    assert_eq!(
        error.to_string(),
        "/etc/rancher/rke2/config.yaml is not a valid YAML mapping (line 1)"
    );
}

#[tokio::test]
async fn the_reset_command_has_the_settings_of_the_unit_without_credentials() {
    let command = "/bin/k3s server --cluster-init -s https://old:6443 -t -hunter2 -d /data \
                   --agent-token=hunter2 --secrets-encryption --etcd-s3-secret-key hunter2 \
                   --etcd-s3-proxy http://me:hunter2@proxy --etcd-arg --quota-backend-bytes=1";
    let environment = "K3S_TOKEN=hunter2\nK3S_URL=https://old:6443\nK3S_NODE_NAME=a\nOTHER=hunter2";
    let (machine, unit, _root) = node(command, command, &[("env", environment)]);
    let server = RancherServer::load(&machine, Distribution::K3s, Some(&unit)).await;
    let reset = server.unwrap().reset_command();
    assert_eq!(
        reset.words.join(" "),
        "env K3S_NODE_NAME=a /bin/k3s server --cluster-reset --server= --cluster-init=true \
         --data-dir=/data --secrets-encryption=true --etcd-arg=--quota-backend-bytes=1 \
         --token-file=/data/server/token"
    );
    assert_eq!(reset.omitted, ["--etcd-s3-secret-key", "--etcd-s3-proxy"]);
}

#[tokio::test]
async fn servers_are_compared_by_the_values_in_effect() {
    use Distribution::{K3s, Rke2};
    let load = async |distribution: Distribution, flags: &str, config: &str| {
        let program = distribution.name().to_lowercase();
        let command = format!("/bin/{program} server{flags}");
        let path = format!("etc/rancher/{program}/config.yaml");
        let (machine, unit, _root) = node(&command, &command, &[(&path, config)]);
        let server = RancherServer::load(&machine, distribution, Some(&unit)).await;
        server.unwrap()
    };
    let dual_stack = "cluster-cidr: 10.42.0.0/16,fd00::/56";
    for (distribution, flags, own, peer, expected) in [
        (
            K3s,
            "",
            "flannel-backend: vxlan\ncluster-dns: 10.43.0.10",
            "",
            "",
        ),
        (
            K3s,
            "",
            "disable: [servicelb]\nembedded-registry: false",
            "",
            "",
        ),
        (
            K3s,
            " --secrets-encryption",
            "",
            "secrets-encryption: yes",
            "",
        ),
        (K3s, " --secrets-encryption", "", "", "secrets-encryption"),
        (
            Rke2,
            "",
            "secrets-encryption: true\ndisable-network-policy: true",
            "",
            "",
        ),
        (
            Rke2,
            "",
            "cloud-provider-name: harvester",
            "disable-cloud-controller: true",
            "",
        ),
        (
            Rke2,
            "",
            "egress-selector-mode: pod",
            "",
            "egress-selector-mode",
        ),
        (
            K3s,
            "",
            "service-cidr: 10.96.0.0/12",
            "",
            "service-cidr cluster-dns",
        ),
        (
            K3s,
            "",
            "cluster-cidr: [10.42.0.1/16, 'FD00:0::/56']",
            dual_stack,
            "",
        ),
        (
            K3s,
            " --cluster-cidr=fd00::/56",
            "cluster-cidr: 10.42.0.0/16",
            dual_stack,
            "",
        ),
        (
            K3s,
            "",
            "cluster-cidr: 10.42.0.0/16\ncluster-cidr+: fd00::/56",
            dual_stack,
            "",
        ),
        (
            K3s,
            "",
            "cluster-cidr: fd00::/56,10.42.0.0/16",
            dual_stack,
            "cluster-cidr",
        ),
        (
            K3s,
            "",
            "cluster-cidr: 10.0.0.0/999",
            "cluster-cidr: x/y",
            "cluster-cidr",
        ),
    ] {
        let server = load(distribution, flags, own).await;
        let mismatches = server.mismatches(&load(distribution, "", peer).await);
        let names: Vec<_> = mismatches.iter().map(|one| one.setting).collect();
        assert_eq!(names.join(" "), expected, "{flags} {own}");
    }
}

#[tokio::test]
async fn files_that_a_reload_would_add_are_found() {
    let unit = Unit(
        "Id=etcd-main.service\nNames=etcd-main.service etcd2.service\nNeedDaemonReload=no\n\
         FragmentPath=/lib/systemd/system/etcd-main.service\n\
         DropInPaths=/run/systemd/system/etcd-main.service.d/loaded.conf"
            .to_owned(),
    );
    for (root, name, is_unloaded) in [
        ("etc", "etcd-main.service.d/new.conf", true),
        ("run", "etcd2.service.d/new.conf", true),
        ("etc", "etcd-.service.d/new.conf", true),
        ("etc", "service.d/new.conf", true),
        ("etc", "etcd-main.service", true),
        ("etc", "etcd-main.service.d/loaded.conf", true),
        ("lib", "etcd-main.service.d/loaded.conf", false),
        ("etc", "etcd-main.service.d/new.conf.bak", false),
        ("etc", "etcd.service.d/new.conf", false),
    ] {
        let path = format!("{root}/systemd/system/{name}");
        let mut files = Vec::from_iter(unit.files().map(|path| (&path[1..], "old")));
        files.push((&path, "new"));
        let (machine, _, _root) = node("/etcd", "/etcd", &files);
        let change = unit.unloaded_change(&machine).await;
        let names_file = change.map(|change| change.to_string().contains(&path));
        assert_eq!(names_file, is_unloaded.then_some(true), "{path}");
    }
}
