# SPDX-License-Identifier: Apache-2.0
#
# Checks etcd every 15 minutes in a cluster that runs it as static pods (kubeadm, RKE2).
# Import the image of `cargo xtask dist` on every node, or name your own. See docs/guides/monitoring.md.
#
# WARNING: this service account can run commands in the etcd pods. Whoever holds its token, or can
# create a pod in the etcd-health namespace, can read and change everything in etcd, including
# every Secret. Protect it as you protect cluster-admin.
apiVersion: v1
kind: Namespace
metadata:
  name: etcd-health
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd-health
  namespace: etcd-health
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-health
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcd-health
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: etcd-health }
subjects:
  - { kind: ServiceAccount, name: etcd-health, namespace: etcd-health }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-health
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods, events]
    verbs: [list]
  # The next two rules apply to every pod in kube-system, because RBAC cannot select pods by label.
  # If your node names are stable, add this to both: resourceNames: [etcd-NODE1, etcd-NODE2, ...]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # An exec over WebSocket needs get, and from Kubernetes 1.35 also create.
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-health
  namespace: kube-system
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcd-health }
subjects:
  - { kind: ServiceAccount, name: etcd-health, namespace: etcd-health }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-health
  namespace: etcd-health
spec:
  schedule: "*/15 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 300
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      # A failure is the result of the check, so it is not retried.
      backoffLimit: 0
      activeDeadlineSeconds: 300
      template:
        metadata:
          labels:
            app.kubernetes.io/name: etcd-health
        spec:
          serviceAccountName: etcd-health
          restartPolicy: Never
          nodeSelector:
            kubernetes.io/os: linux
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: check
              image: localhost/kubectl-etcd:v0.1.0
              args: [--via=api-exec, --fail-on=degraded]
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              resources:
                requests: { cpu: 10m, memory: 32Mi }
                limits: { memory: 256Mi }
