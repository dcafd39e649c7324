// SPDX-License-Identifier: Apache-2.0

//! Runs etcdctl with protobuf output for `top`, because that suits keys and values better than JSON.

use base::error::ShownError;
use etcd_api::Endpoint;
use kubernetes::EtcdPod;
use kubernetes::pods::exec_pipe;

use super::{EXEC_OVERHEAD, Etcdctl, PodEtcdctl, failure};

impl PodEtcdctl {
    /// Runs a command, and returns its protobuf output.
    pub(crate) async fn protobuf(
        &self,
        endpoint: &Endpoint,
        command: &[&str],
    ) -> Result<Vec<u8>, ShownError> {
        let (pod, line) = self.protobuf_command(endpoint, command)?;
        match self.run(pod, &line).await? {
            output if output.success() => Ok(output.stdout),
            output => Err(ShownError::unknown(
                failure(&endpoint.to_string(), &output).message,
            )),
        }
    }

    /// Starts a command, and returns its input and output.
    pub(crate) async fn protobuf_pipe(
        &self,
        endpoint: &Endpoint,
        command: &[&str],
    ) -> Result<kubernetes::pods::ExecPipe, ShownError> {
        let (pod, line) = self.protobuf_command(endpoint, command)?;
        let line = Vec::from_iter(line.iter().map(String::as_str));
        Ok(exec_pipe(&self.target, &pod.container_ref(), &line, EXEC_OVERHEAD).await?)
    }

    /// Returns the pod to use and the full command line.
    fn protobuf_command(
        &self,
        endpoint: &Endpoint,
        command: &[&str],
    ) -> Result<(&EtcdPod, Vec<String>), ShownError> {
        let pod = self
            .pod_for(endpoint)
            .ok_or_else(|| ShownError::unknown("no etcd pod is running"))?;
        let etcdctl = Etcdctl::in_pod(pod, self.dial_timeout, self.command_timeout);
        // This overrides the `--write-out=json` of `command_line`, because the last occurrence applies.
        let command = [&["--write-out=protobuf"], command].concat();
        Ok((pod, etcdctl.command_line(&endpoint.to_string(), &command)))
    }
}
