// SPDX-License-Identifier: Apache-2.0

//! The lab keeps its promises: real members, faults that show, healing that heals, nothing left.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use lab::fault::Fault;
use lab::{Lab, LabSpec, PATIENCE, SharedLab};

/// Set in a child process that is to hold a lab until it is killed.
const HOLD: &str = "LAB_TEST_HOLD";

fn shared() -> SharedLab {
    Lab::one_of(LabSpec::named("health"), 2).unwrap()
}

#[test]
fn the_incident_shows_and_heals() {
    let lab = shared();
    let before = lab.hashes().unwrap();
    assert_eq!(before.len(), 3);
    assert!(
        before.windows(2).all(|pair| pair[0] == pair[1]),
        "{before:?}"
    );

    lab.break_(Fault::named("multiref").unwrap(), 1).unwrap();
    assert!(lab.container_state(1).unwrap().restart_count >= 1);
    let log = lab.node(1).etcd_log(100).unwrap();
    lab::assert_contains(
        &log,
        "panic: freepages: failed to get all reachable pages (page ",
    );
    assert!(log.contains(": multiple references"), "{log}");
    assert_eq!(lab.container_state(0).unwrap().status, "running");

    lab.heal().unwrap();
    assert_eq!(lab.container_state(1).unwrap().restart_count, 0);
    let after = lab.hashes().unwrap();
    assert!(after.windows(2).all(|pair| pair[0] == pair[1]), "{after:?}");
}

#[test]
fn diverged_data_differs_in_hash_only() {
    let lab = shared();
    lab.break_(Fault::named("diverged-data").unwrap(), 2)
        .unwrap();
    let hashes = lab.hashes().unwrap();
    assert_eq!(hashes[0], hashes[1]);
    assert_ne!(hashes[0], hashes[2]);
}

#[test]
fn the_api_server_knows_the_nodes_and_can_be_stopped() {
    let lab = shared();
    let nodes = || {
        lab.kubectl_with(["--request-timeout=30s", "get", "nodes", "-o", "json"])
            .done()
            .unwrap()
    };
    let done = nodes();
    let list: serde_json::Value = serde_json::from_str(&done.stdout).unwrap();
    let items = list["items"].as_array().unwrap();
    assert_eq!(items.len(), 3);
    for (item, node) in items.iter().zip(lab.nodes()) {
        assert_eq!(
            item["metadata"]["labels"]["node-role.kubernetes.io/etcd"],
            "true"
        );
        assert_eq!(
            item["status"]["addresses"][0]["address"],
            node.address.to_string()
        );
    }
    lab.stop_api().unwrap();
    assert!(!nodes().success);
    lab.start_api().unwrap();
    assert!(nodes().success);
}

#[test]
fn an_engine_is_the_same_by_socket_and_by_ssh() {
    let mut lab = shared();
    let wrapper = lab.ssh().wrapper_folder;
    let path = format!("{}:{}", wrapper.display(), std::env::var("PATH").unwrap());
    for node in lab.nodes() {
        let by_socket = node
            .docker(["info", "--format", "{{.ID}} {{.Name}}"])
            .ok()
            .unwrap();
        let by_ssh = lab::Run::new("docker")
            .env("PATH", &path)
            .args([
                "-H",
                &node.ssh_host(),
                "info",
                "--format",
                "{{.ID}} {{.Name}}",
            ])
            .ok()
            .unwrap();
        assert_eq!(by_socket, by_ssh);
        assert!(by_socket.trim().ends_with(&node.name), "{by_socket}");
    }
    lab.only_looked();
}

#[test]
fn an_engine_comes_back_with_its_containers() {
    let lab = shared();
    let engine = lab.node(0).service_pid("engine").unwrap();
    lab.node(0).restart_engine().unwrap();
    assert_ne!(lab.node(0).service_pid("engine").unwrap(), engine);
    lab.wait_healthy(PATIENCE).unwrap();
}

#[test]
fn two_labs_live_side_by_side_and_leave_nothing() {
    // Other tests take the lowest free network, and would reuse a bridge name that is checked below.
    let network = 128 + 2 * u8::try_from(std::process::id() % 60).unwrap();
    let spec = |name: &str, network| LabSpec {
        network: Some(network),
        nodes: 1,
        ..LabSpec::named(name).members(1).without_api()
    };
    let (first, second) = std::thread::scope(|scope| {
        let first = scope.spawn(|| Lab::temporary(spec("left", network)).unwrap());
        let second = scope.spawn(|| Lab::temporary(spec("right", network + 1)).unwrap());
        (first.join().unwrap(), second.join().unwrap())
    });
    assert_ne!(first.node(0).address, second.node(0).address);
    first.node(0).stop_etcd().unwrap();
    second.wait_healthy(PATIENCE).unwrap();
    for lab in [first, second] {
        let traces = Traces::of(&lab);
        assert!(traces.found().len() >= 4, "{:?}", traces.found());
        lab.down().unwrap();
        assert_eq!(traces.found(), Vec::<PathBuf>::new());
    }
}

/// Everything of a lab that is outside its processes.
struct Traces {
    paths: Vec<PathBuf>,
}

impl Traces {
    fn of(lab: &Lab) -> Self {
        let node = lab.node(0);
        let init = node.init_pid().unwrap();
        Self {
            paths: vec![
                lab.folder(),
                PathBuf::from("/run/netns").join(&node.namespace),
                Path::new("/sys/class/net").join(lab.network().bridge()),
                Path::new("/sys/class/net").join(&node.cable),
                PathBuf::from(format!("/proc/{init}")),
            ],
        }
    }

    fn found(&self) -> Vec<PathBuf> {
        self.paths
            .iter()
            .filter(|path| path.exists())
            .cloned()
            .collect()
    }
}

#[test]
fn a_name_that_is_taken_is_refused() {
    let mut lab = shared();
    let error = Lab::up(lab.spec().clone()).unwrap_err().to_string();
    assert!(error.contains("already exists"), "{error}");
    lab.wait_healthy(PATIENCE).unwrap();
    lab.only_looked();
}

#[test]
fn a_killed_test_process_leaves_no_lab() {
    let spec = LabSpec::named("held").members(1).without_api();
    if std::env::var_os(HOLD).is_some() {
        let lab = Lab::shared(spec).unwrap();
        println!("\nholding {}", lab.folder().display());
        std::thread::sleep(Duration::from_secs(600));
        unreachable!("the parent kills this process");
    }
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "labs::a_killed_test_process_leaves_no_lab",
            "--nocapture",
        ])
        .env(HOLD, "1")
        // The child is a test run of its own.
        .env_remove("NEXTEST")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let folder = output
        .lines()
        .map_while(Result::ok)
        .find_map(|line| line.strip_prefix("holding ").map(PathBuf::from))
        .expect("the child brings a lab up");
    assert!(folder.exists());
    child.kill().unwrap();
    child.wait().unwrap();
    lab::eventually("the end of the lab", || {
        if folder.exists() {
            Err(format!("{} is there", folder.display()))
        } else {
            Ok(())
        }
    });
}

/// dash and BusyBox have `-ef` and `-nt`, which POSIX's 2017 edition lacks.
#[test]
fn the_scripts_that_run_on_nodes_pass_shellcheck() {
    lab::setup::ensure_tools().unwrap();
    lab::Run::new("find")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared"))
        .args([
            "-name",
            "*.sh",
            "-exec",
            "shellcheck",
            "--shell=dash",
            "{}",
            "+",
        ])
        .succeed();
}
