# SPDX-License-Identifier: Apache-2.0
#
# Backs up and defragments the stacked etcd of a kubeadm cluster every hour. See docs/guides/backups.md.
# The jobs have no access to the Kubernetes API, and do not see the key of etcd's CA.
#
# WARNING: whoever can create a pod in this namespace is root on the nodes. Protect it as you
# protect cluster-admin.
apiVersion: v1
kind: Namespace
metadata:
  name: etcd-backup
  labels:
    # No other level allows the host's network and files.
    pod-security.kubernetes.io/enforce: privileged
---
# Each control-plane node keeps the backups that were taken on it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-backup
  namespace: etcd-backup
spec:
  schedule: "0 * * * *"
  concurrencyPolicy: Forbid
  # With the deadline below, each job has ended before the other begins.
  startingDeadlineSeconds: 240
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 1500
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          hostNetwork: true
          nodeSelector:
            node-role.kubernetes.io/control-plane: ""
          tolerations:
            - { key: node-role.kubernetes.io/control-plane, effect: NoSchedule }
          securityContext:
            # Only root can read the key. It has no capabilities here.
            runAsUser: 0
            runAsGroup: 0
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: snapshot
              image: localhost/kubectl-etcd:v0.1.0
              command: [kubectl-etcd_replace]
              args: [snapshot, /var/backups/etcd/cronjob, --keep=24]
              env:
                - { name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379" }
                - { name: ETCDCTL_CACERT, value: /pki/ca.crt }
                - { name: ETCDCTL_CERT, value: /pki/client.crt }
                - { name: ETCDCTL_KEY, value: /pki/client.key }
                - { name: HOME, value: /var/backups/etcd/cronjob/.home }
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              resources:
                requests: { cpu: 50m, memory: 64Mi }
                limits: { memory: 512Mi }
              volumeMounts:
                - { name: backups, mountPath: /var/backups/etcd/cronjob }
                - { name: ca, mountPath: /pki/ca.crt, readOnly: true }
                - { name: cert, mountPath: /pki/client.crt, readOnly: true }
                - { name: key, mountPath: /pki/client.key, readOnly: true }
          volumes:
            - { name: backups, hostPath: { path: /var/backups/etcd/cronjob, type: DirectoryOrCreate } }
            - { name: ca, hostPath: { path: /etc/kubernetes/pki/etcd/ca.crt, type: File } }
            - { name: cert, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File } }
            - { name: key, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File } }
---
# A job of its own, so that its failure does not look like a missing backup.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-defrag
  namespace: etcd-backup
spec:
  schedule: "30 * * * *"
  concurrencyPolicy: Forbid
  # With the deadline below, each job has ended before the other begins.
  startingDeadlineSeconds: 240
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 1500
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          hostNetwork: true
          nodeSelector:
            node-role.kubernetes.io/control-plane: ""
          tolerations:
            - { key: node-role.kubernetes.io/control-plane, effect: NoSchedule }
          securityContext:
            # Only root can read the key. It has no capabilities here.
            runAsUser: 0
            runAsGroup: 0
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: defrag
              image: localhost/kubectl-etcd:v0.1.0
              command: [kubectl-etcd_replace]
              args: [defrag, --yes, --keep=2, --snapshot-dir=/var/backups/etcd/cronjob]
              env:
                - { name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379" }
                - { name: ETCDCTL_CACERT, value: /pki/ca.crt }
                - { name: ETCDCTL_CERT, value: /pki/client.crt }
                - { name: ETCDCTL_KEY, value: /pki/client.key }
                - { name: HOME, value: /var/backups/etcd/cronjob/.home }
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              resources:
                requests: { cpu: 50m, memory: 64Mi }
                limits: { memory: 512Mi }
              volumeMounts:
                - { name: backups, mountPath: /var/backups/etcd/cronjob }
                - { name: ca, mountPath: /pki/ca.crt, readOnly: true }
                - { name: cert, mountPath: /pki/client.crt, readOnly: true }
                - { name: key, mountPath: /pki/client.key, readOnly: true }
          volumes:
            - { name: backups, hostPath: { path: /var/backups/etcd/cronjob, type: DirectoryOrCreate } }
            - { name: ca, hostPath: { path: /etc/kubernetes/pki/etcd/ca.crt, type: File } }
            - { name: cert, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File } }
            - { name: key, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File } }
