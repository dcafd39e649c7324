// SPDX-License-Identifier: Apache-2.0
//! Captures what a command prints, and ends what a killed command leaves open.

#![allow(unsafe_code)]

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::path::Path;
use std::sync::LazyLock;

use rustix::fs::{MemfdFlags, memfd_create};

static ORIGINAL: LazyLock<[OwnedFd; 2]> = LazyLock::new(|| {
    [io::stdout().as_fd(), io::stderr().as_fd()].map(|it| it.try_clone_to_owned().unwrap())
});

pub fn memory_file() -> File {
    memfd_create("simulation", MemfdFlags::CLOEXEC)
        .unwrap()
        .into()
}

fn redirect(targets: [i32; 2]) {
    let _ = io::stdout().flush();
    for (target, stream) in targets.into_iter().zip([1, 2]) {
        // SAFETY: both descriptors are open, and the standard streams have no owner that could close them.
        unsafe { libc::dup2(target, stream) };
    }
}

pub fn redirect_to(files: &[File; 2]) {
    redirect(files.each_ref().map(File::as_raw_fd));
}

/// Sends both streams to `file`.
pub fn capture(file: &File) {
    LazyLock::force(&ORIGINAL);
    redirect([file.as_raw_fd(); 2]);
}

pub fn release() {
    redirect(ORIGINAL.each_ref().map(OwnedFd::as_raw_fd));
}

pub fn text_of(mut file: &File) -> String {
    let mut text = String::new();
    file.rewind().unwrap();
    file.read_to_string(&mut text).unwrap();
    text
}

/// Releases the locks on the files below `directory`, as the end of their process would.
pub fn unlock_files_below(directory: &Path) {
    for entry in fs::read_dir("/proc/self/fd").unwrap().flatten() {
        if fs::read_link(entry.path()).is_ok_and(|path| path.starts_with(directory)) {
            let descriptor = entry.file_name().to_string_lossy().parse().unwrap();
            // SAFETY: the call only changes a lock.
            unsafe { libc::flock(descriptor, libc::LOCK_UN) };
        }
    }
}
