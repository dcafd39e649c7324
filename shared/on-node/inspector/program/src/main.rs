// SPDX-License-Identifier: Apache-2.0

//! Reads a query as one line of JSON, and prints its answer.
//!
//! | Arguments | Meaning |
//! |---|---|
//! | `QUERY` | The line is on standard input. |
//! | `QUERY OFFSET` | The line follows this binary in its own file, which is the standard input. |
//! | `send` | The line names a `transfer::Source`, whose compressed bytes are the answer. |
//! | `stay` | Prints its process id, and waits. `/proc/PID/exe` then needs no second upload. |

use std::fs::File;
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::process::ExitCode;

use etcd_inspector::{Error, transfer};

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    match run(&arguments.next().unwrap_or_default(), arguments.next()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let cause = error.source().map(|cause| format!(": {cause}"));
            let _ = writeln!(io::stderr(), "{error}{}", cause.unwrap_or_default());
            ExitCode::FAILURE
        }
    }
}

fn run(name: &str, offset: Option<String>) -> Result<(), Error> {
    if name == "stay" {
        writeln!(io::stdout(), "{}", std::process::id())?;
        loop {
            std::thread::park();
        }
    }
    let mut line = String::new();
    if let Some(offset) = offset {
        let mut own = File::open("/proc/self/exe")?;
        own.seek(SeekFrom::Start(offset.parse()?))?;
        own.read_to_string(&mut line)?;
    } else {
        io::stdin().read_line(&mut line)?;
    }
    if name == "send" {
        return Ok(serde_json::from_str::<transfer::Source>(&line)?.send()?);
    }
    let mut stdout = BufWriter::with_capacity(1 << 16, io::stdout().lock());
    etcd_inspector::answer(name, &line, &mut stdout)?;
    Ok(stdout.flush()?)
}
