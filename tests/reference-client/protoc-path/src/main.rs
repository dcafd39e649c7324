// SPDX-License-Identifier: Apache-2.0

//! Prints the path of the vendored protoc, which etcd-client's build script expects in `PROTOC`.

fn main() -> Result<(), protoc_bin_vendored::Error> {
    println!("{}", protoc_bin_vendored::protoc_bin_path()?.display());
    Ok(())
}
