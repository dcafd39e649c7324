# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-replace
spec:
  version: {{version}}
  homepage: https://github.com/kubectl-etcd/kubectl-etcd
  shortDescription: Replace a broken etcd member safely
  description: |
    Replaces one broken etcd member: shows the plan with every command, refuses
    what could lose data or quorum, takes a verified snapshot first, sets the
    old data aside, starts the member again with the right settings and waits
    until the cluster is whole. Every step can be resumed after an interruption.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl etcd-replace completion install
    Access: a short-lived privileged pod on the member's node for static pods;
    the nodes' Docker engines (over ssh, say) for etcd in containers; or run it
    on the node with --via local. Rights that each way needs:
    https://github.com/kubectl-etcd/kubectl-etcd/blob/main/docs/guides/access.md
  platforms:
{{platforms}}
