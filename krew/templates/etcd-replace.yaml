# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-replace
spec:
  version: {{version}}
{{homepage}}
  shortDescription: Repair etcd, restore backups, undelete objects
  description: |
    Repairs a broken etcd member, a lost quorum or a full database. It also
    saves and restores backups, and undeletes objects without a rollback. It
    shows the plan, refuses changes that it finds unsafe and keeps the old
    data. An interrupted run can be resumed. To check a node before a reboot
    (preflight), or see what fills etcd (top), install etcd-health.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl etcd-replace completion install
    Access: ssh to the nodes as root or with sudo (--ssh), the nodes' Docker
    engines (--docker-host), or a short-lived privileged pod on the node.
    A StatefulSet needs only a kubeconfig (--namespace).
  platforms:
{{platforms}}
