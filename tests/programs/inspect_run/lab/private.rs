// SPDX-License-Identifier: Apache-2.0

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use lab::{PATIENCE, Run, TestRun};

/// Runs a daemon again whenever it ends, until the test run that owns it
/// has ended. Then it removes all containers, which podman's would outlive, ends the
/// daemon and removes its folder.
const KEEPER: &str = r#"
dir=$1 run=$2; shift 2
( while [ ! -e "$dir/stop" ]; do
    "$@" >>"$dir/log" 2>&1 </dev/null &
    echo $! >"$dir/daemon.pid"
    wait $!
    sleep 0.3
  done ) &
loop=$!
tail --pid="$run" -f /dev/null
api() { curl --silent --max-time 20 --unix-socket "$dir/docker.sock" "$@"; }
for id in $(api 'http://engine/containers/json?all=1' | grep -o '"Id":"[0-9a-f]*"' | cut -d'"' -f4); do
  api --request DELETE "http://engine/containers/$id?force=1&v=1"
done >/dev/null
touch "$dir/stop"
kill "$(cat "$dir/daemon.pid")" 2>/dev/null
wait $loop
# What a container's end has set off (podman's clean-up) makes parts of it again.
for again in 1 2 3 4 5; do
  grep -o " $dir[^ ]*" /proc/self/mountinfo | sort -r | while read -r at; do umount -l "$at"; done
  rm -rf "$dir"
  sleep 1
done
rm -rf "$dir"
"#;

/// A folder that nobody has used: a killed process with our id may have left one.
fn fresh_folder(name: &str) -> PathBuf {
    let of = |number| format!("inspect-run-{}-{name}-{number}", std::process::id());
    let mut folders = (0..100).map(|number| std::env::temp_dir().join(of(number)));
    folders
        .find(|folder| std::fs::create_dir(folder).is_ok())
        .unwrap()
}

/// A daemon beside the system's own, with everything in one folder.
pub struct Daemon {
    pub dir: PathBuf,
    pub run: TestRun,
}

impl Daemon {
    /// Starts `command`, unless another test of `run` has started the daemon of this name.
    pub fn start(run: TestRun, name: &str, command: impl FnOnce(&Path) -> Vec<String>) -> Self {
        let shared = run.once(&format!("daemon-{name}"), |shared| {
            // Outside the run's directory, which is removed before the daemon has stopped.
            let dir = fresh_folder(name);
            Run::new("sh")
                .args(["-c", KEEPER, "keeper"])
                .arg(&dir)
                .arg(run.pid().to_string())
                .args(command(&dir))
                .detach(Path::new("/dev/null"))
                .unwrap();
            std::os::unix::fs::symlink(dir, shared.join("link")).unwrap();
        });
        let dir = std::fs::read_link(shared.unwrap().join("link")).unwrap();
        Self { dir, run }
    }

    /// The daemon's own process.
    pub fn pid(&self) -> u32 {
        let text = std::fs::read_to_string(self.dir.join("daemon.pid")).unwrap();
        text.trim().parse().unwrap()
    }

    /// Ends the daemon as systemd does; the keeper starts it again.
    pub fn restart(&self) {
        let pid = self.pid();
        assert!(
            Command::new("kill")
                .arg(pid.to_string())
                .status()
                .unwrap()
                .success()
        );
        let start = Instant::now();
        while Path::new(&format!("/proc/{pid}")).exists() {
            assert!(start.elapsed() < PATIENCE, "the daemon does not end");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The end of its log.
    pub fn log(&self) -> String {
        let text = std::fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        text.lines().rev().take(8).collect::<Vec<_>>().join("\n")
    }
}
