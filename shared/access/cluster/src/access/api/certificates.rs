// SPDX-License-Identifier: Apache-2.0

//! Reads etcd's client certificates from a pod that has a shell.

use std::time::Duration;

use kubernetes::pods::exec;
use kubernetes::{EtcdPod, KubeError, KubeTarget};
use net::{Pem, TlsMaterial};

/// Prints files using only shell builtins, because the images have no `cat`.
const PRINT_FILES_SCRIPT: &str = "for f; do while IFS= read -r l || [ -n \"$l\" ]; do printf '%s\\n' \"$l\"; \
                      done <\"$f\"; printf '%s\\n' end-of-file; done";
const END_OF_FILE_MARKER: &str = "end-of-file\n";

/// Why the certificates could not be read from a pod.
#[derive(Debug)]
pub enum ReadError {
    /// There is no shell in the image, so nothing can be read.
    NoShell,
    /// The exec failed for another reason, for example because the container has exited.
    ExecFailed(String),
    /// The pod has a shell, but no complete set of files.
    NoFiles,
    /// The API server or the kubelet refused.
    Refused(KubeError),
}

/// Reads client certificates into memory with the shell of the pod's image.
pub async fn read(
    target: &KubeTarget,
    pod: &EtcdPod,
    deadline: Duration,
) -> Result<TlsMaterial, ReadError> {
    let container = pod.container_ref();
    let mut has_shell = false;
    for files in pod.certificate_paths() {
        // The second "sh" becomes `$0`, so that the script loops over all of the paths.
        let mut command = vec!["sh", "-c", PRINT_FILES_SCRIPT, "sh"];
        command.extend(files.iter().map(String::as_str));
        let output = exec(target, &container, &command, deadline)
            .await
            .map_err(ReadError::Refused)?;
        // Exit code 126 means "not executable", and 127 means "not found".
        if output.message.contains("executable file") || matches!(output.code, Some(126 | 127)) {
            return Err(ReadError::NoShell);
        }
        if output.code.is_none() {
            return Err(ReadError::ExecFailed(output.message));
        }
        has_shell = true;
        if let Some(tls) = parse_output(&output.stdout, &files, pod) {
            return Ok(tls);
        }
    }
    Err(if has_shell {
        ReadError::NoFiles
    } else {
        ReadError::NoShell
    })
}

/// Splits the script's output into the three files. Returns `None` if one is missing or is not PEM.
fn parse_output(stdout: &[u8], files: &[String; 3], pod: &EtcdPod) -> Option<TlsMaterial> {
    let text = std::str::from_utf8(stdout).ok()?;
    let parts: Vec<&str> = text.split(END_OF_FILE_MARKER).collect();
    // The output ends with a marker, so the last part is empty.
    let [ca, cert, key, ""] = parts[..] else {
        return None;
    };
    let pem = |text: &str, path: &str| {
        text.contains("-----BEGIN ").then(|| Pem {
            origin: format!("{path} in pod {}/{}", pod.namespace, pod.name),
            text: text.as_bytes().to_vec(),
        })
    };
    Some(TlsMaterial {
        ca: Some(pem(ca, &files[0])?),
        cert: Some(pem(cert, &files[1])?),
        key: Some(pem(key, &files[2])?),
        insecure: false,
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_script_prints_files_in_any_shell_without_any_program() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let first = file(
            "a",
            "-----BEGIN A-----\n back\\slash  two\n-----END A-----\n",
        );
        let second = file("b", "no newline at the end");
        let output = Command::new("/bin/sh")
            .args(["-c", PRINT_FILES_SCRIPT, "sh"])
            .args([&first, &second])
            .env_clear()
            .env("PATH", "/nonexistent")
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(
            text,
            "-----BEGIN A-----\n back\\slash  two\n-----END A-----\nend-of-file\n\
             no newline at the end\nend-of-file\n"
        );
    }
}
