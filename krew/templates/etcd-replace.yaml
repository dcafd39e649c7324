# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-replace
spec:
  version: {{version}}
{{homepage}}
  shortDescription: Replace a broken etcd member safely
  description: |
    Replaces one broken etcd member. It shows the plan, refuses anything that
    could lose data or quorum, takes a verified snapshot, keeps the old data
    and verifies the new member. An interrupted run can be resumed.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl etcd-replace completion install
    Access: ssh to the nodes as root or with sudo (--ssh), the nodes' Docker
    engines (--docker-host), or a short-lived privileged pod on the node.
  platforms:
{{platforms}}
