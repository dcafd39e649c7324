// SPDX-License-Identifier: Apache-2.0

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use base::error::ShownError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cli::output::Printer;
use lab::setup::EtcdBinaries;

/// Bytes of values in one transaction.
const BATCH_BYTES: usize = 4 << 20;

/// Where the databases are kept, because filling one takes minutes.
pub const DIRECTORY: &str = "target/bench-db";

/// Returns a data directory that a real etcd has filled as a Kubernetes cluster would:
/// objects of 1 to 4 KiB, a tenth of them changed again, compacted once on the way.
pub fn filled(
    directory: impl AsRef<Path>,
    megabytes: u64,
    printer: Printer,
) -> Result<PathBuf, ShownError> {
    let failed =
        |why: String| ShownError::failed("the database could not be filled").caused_by(why);
    let data_dir = directory.as_ref().join(megabytes.to_string());
    if !data_dir.exists() {
        printer.note(&format!("filling a database of {megabytes} MB"));
        let partial = data_dir.with_extension("part");
        let _ = std::fs::remove_dir_all(&partial);
        // Every later release can restore the files of the oldest one.
        let etcd = lab_etcd("3.4.23")?;
        with_etcd(&etcd, &partial, |port| {
            write_all(port, megabytes * 1_000_000)
        })
        .map_err(failed)?;
        std::fs::rename(partial, &data_dir).map_err(|error| failed(error.to_string()))?;
    }
    Ok(data_dir)
}

/// Runs a single member while `work` uses its client port.
pub fn with_etcd(
    binaries: &EtcdBinaries,
    data_dir: &Path,
    work: impl FnOnce(u16) -> Result<(), String>,
) -> Result<(), String> {
    let port = free_port()?;
    let peer = free_port()?;
    let client = format!("http://127.0.0.1:{port}");
    let peer = format!("http://127.0.0.1:{peer}");
    let mut etcd = Command::new(&binaries.etcd)
        .args(["--name", "bench", "--data-dir"])
        .arg(data_dir)
        .args([
            "--listen-client-urls",
            &client,
            "--advertise-client-urls",
            &client,
        ])
        .args([
            "--listen-peer-urls",
            &peer,
            "--initial-advertise-peer-urls",
            &peer,
        ])
        .args([
            "--initial-cluster",
            &format!("bench={peer}"),
            "--unsafe-no-fsync",
        ])
        .args([
            "--quota-backend-bytes",
            "8589934592",
            "--max-txn-ops",
            "100000",
        ])
        .args(["--max-request-bytes", "33554432", "--log-level", "error"])
        .args(["--snapshot-count", "100", "--max-wals", "1"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| error.to_string())?;
    let result = wait_for_start(port).and_then(|()| work(port));
    end(&mut etcd);
    result
}

fn wait_for_start(port: u16) -> Result<(), String> {
    let deadline = Instant::now() + Duration::from_secs(30);
    while post(port, "/v3/kv/range", r#"{"key":"eA=="}"#).is_err() {
        if Instant::now() > deadline {
            return Err("etcd did not start".to_owned());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn write_all(port: u16, bytes: u64) -> Result<(), String> {
    let mut written = 0u64;
    let mut number = 0u64;
    let mut is_compacted = false;
    while written < bytes {
        let mut ops = String::new();
        let mut batch = 0;
        while batch < BATCH_BYTES {
            number += 1;
            // Every tenth is a change of an object written before.
            let object = if number.is_multiple_of(10) {
                number / 20
            } else {
                number
            };
            let size = 1024 + (object.wrapping_mul(2_654_435_761) % 3072) as usize;
            let key = format!("/registry/pods/ns-{}/pod-{object}", object % 50);
            let value = vec![(number % 251 + 1) as u8; size];
            if !ops.is_empty() {
                ops.push(',');
            }
            ops.push_str(&format!(
                r#"{{"requestPut":{{"key":"{}","value":"{}"}}}}"#,
                STANDARD.encode(key),
                STANDARD.encode(value)
            ));
            batch += size + 60;
            // One key may be put only once in a transaction.
            if number.is_multiple_of(10) {
                break;
            }
        }
        written += batch as u64;
        post(port, "/v3/kv/txn", &format!(r#"{{"success":[{ops}]}}"#))?;
        if !is_compacted && written > bytes / 2 {
            is_compacted = true;
            let status = post(port, "/v3/maintenance/status", "{}")?;
            let revision = status
                .split("\"revision\":\"")
                .nth(1)
                .and_then(|t| t.split('"').next());
            let revision = revision.ok_or("no revision")?;
            post(
                port,
                "/v3/kv/compaction",
                &format!(r#"{{"revision":"{revision}"}}"#),
            )?;
        }
    }
    Ok(())
}

pub fn post(port: u16, path: &str, body: &str) -> Result<String, String> {
    let text = |error: std::io::Error| error.to_string();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).map_err(text)?;
    let head = format!(
        "POST {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).map_err(text)?;
    stream.write_all(body.as_bytes()).map_err(text)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).map_err(text)?;
    if answer.contains(" 200 ") {
        Ok(answer)
    } else {
        Err(answer)
    }
}

/// Ends etcd with everything written.
fn end(etcd: &mut Child) {
    let _ = Command::new("kill")
        .args(["-TERM", &etcd.id().to_string()])
        .status();
    let _ = etcd.wait();
}

fn free_port() -> Result<u16, String> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|error| error.to_string())?;
    listener
        .local_addr()
        .map(|address| address.port())
        .map_err(|error| error.to_string())
}

pub(super) fn lab_etcd(release: &str) -> Result<EtcdBinaries, ShownError> {
    let unknown = |error: lab::LabError| {
        ShownError::failed(format!("cannot get etcd {release}")).caused_by(error)
    };
    EtcdBinaries::of(&release.parse().map_err(unknown)?).map_err(unknown)
}
