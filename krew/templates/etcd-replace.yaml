# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-replace
spec:
  version: {{version}}
{{homepage}}
  shortDescription: Repair an etcd cluster safely
  description: |
    Replaces or removes an etcd member, recovers a lost quorum, or clears a
    full database. It shows the plan, refuses changes that it finds unsafe
    and keeps the old data. It takes a verified snapshot before it removes a
    member. An interrupted run can be resumed.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl etcd-replace completion install
    Access: ssh to the nodes as root or with sudo (--ssh), the nodes' Docker
    engines (--docker-host), or a short-lived privileged pod on the node.
    A StatefulSet needs only a kubeconfig (--namespace).
  platforms:
{{platforms}}
