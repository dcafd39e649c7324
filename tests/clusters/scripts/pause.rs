// SPDX-License-Identifier: Apache-2.0
//! Makes a real plugin suspend itself at a point.

use std::path::{Path, PathBuf};
use std::process::Command;

use incidents::pause::Pause;
use lab::Run;

/// Returns the link in `directory` whose target will be the name of the point.
pub fn arm(command: &mut Command, pause: &Pause, directory: &Path) -> PathBuf {
    let [library, link] = ["pause.so", "point"].map(|it| directory.join(it));
    let _ = std::fs::remove_file(&link);
    match pause {
        Pause::Never => return link,
        Pause::At(point) => command.env("PAUSE_AT", point),
        Pause::Beyond(_, points) => {
            let words = String::from_iter(points.iter().map(|it| format!(" {it} ")));
            command.env("PAUSE_BEYOND", words)
        }
    };
    if !library.exists() {
        let compiler = Run::new("cc").input(include_str!("pause.c")).dir(directory);
        compiler.call(["-shared", "-fPIC", "-xc", "-", "-o", "pause.so"]);
    }
    command.envs([("LD_PRELOAD", &library), ("PAUSE_LINK", &link)]);
    link
}
