name: Bug report
description: A wrong diagnosis, a refusal that does not help, or a run that failed
body:
  - type: markdown
    attributes:
      value: |
        If the cluster is still broken, keep every data directory and snapshot.
        Report a vulnerability privately, as SECURITY.md describes.

        **Read what you paste.** Reports hold the names and addresses of nodes, the names of objects and
        lines of logs. Passwords are removed only from URLs and known settings. Never attach a snapshot, a
        data directory, a journal or a `deleted-*.json` file, because they hold Secrets. Run
        `docker-inspect-run` with `--redact`, and check its output too.
  - type: textarea
    id: story
    attributes:
      label: What happened
      description: List the events and commands in order, including anything that was wiped, restored or forced. Say what you expected.
    validations:
      required: true
  - type: textarea
    id: output
    attributes:
      label: Output of the command
      description: Include its exit code. If the command changes nothing, run it again with `-v`.
      render: text
    validations:
      required: true
  - type: textarea
    id: health
    attributes:
      label: State of the cluster
      description: Paste `kubectl etcd-health -o json` with your access flags, and `kubectl etcd-replace history`.
      render: text
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: Paste `kubectl etcd-health --version`, and name the distribution, such as kubeadm 1.34 or k3s, and the version of etcd.
    validations:
      required: true
