# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-health
spec:
  version: {{version}}
{{homepage}}
  shortDescription: Diagnose etcd members and suggest fixes
  description: |
    Finds the etcd members of a cluster and reports what is wrong, why, and
    what to do. It does not modify etcd, and works when the API server is down.
    It checks whether a node can be rebooted (preflight), shows what fills etcd
    (top), and reads saved logs, database files and backups. To repair a
    cluster, restore a backup or undelete objects, install etcd-replace.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl etcd-health completion install
    Access: list nodes and pods, and for clusters of static pods port-forward
    or exec on them; `kubectl etcd-health --rbac` prints the roles. You can
    also use ssh to the nodes (--ssh) or etcd's certificates (--endpoints).
  platforms:
{{platforms}}
