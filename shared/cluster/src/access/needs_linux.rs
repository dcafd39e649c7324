// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;

/// `--via local` where there are no nodes of etcd.
pub fn needs_linux() -> ShownError {
    ShownError::usage(
        "`--via local` works on the node itself, and nodes of etcd are Linux machines",
    )
    .hinted("reach it from here with `--kubeconfig FILE`, `--endpoints URL,…` or `--docker-host`")
}
