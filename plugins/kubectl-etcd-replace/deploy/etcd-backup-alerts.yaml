# SPDX-License-Identifier: Apache-2.0
#
# Prometheus alerting rules for hourly backups. The timer's metrics come from node_exporter's textfile
# collector, and the CronJob's from kube-state-metrics.
groups:
  - name: etcd-backup
    rules:
      - alert: EtcdBackupStale
        # Two runs were missed.
        expr: >-
          time() - (etcd_backup_timestamp_seconds > 0
            or kube_cronjob_status_last_successful_time{cronjob="etcd-backup"}) > 150 * 60
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.name $labels.cronjob }} has saved no verified backup for {{ $value | humanizeDuration }}."
      - alert: EtcdBackupNeverSucceeded
        expr: >-
          etcd_backup_timestamp_seconds == 0
            or (kube_cronjob_created{cronjob="etcd-backup"} unless kube_cronjob_status_last_successful_time)
        # A new CronJob waits up to an hour for its first run.
        for: 90m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.name $labels.cronjob }} has never saved a verified backup."
      - alert: EtcdBackupAbsent
        expr: absent(etcd_backup_timestamp_seconds or kube_cronjob_created{cronjob="etcd-backup"})
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus receives no metrics from any etcd backup job."
      - alert: EtcdBackupVanished
        # The rule above stays quiet while any other cluster reports.
        expr: >-
          group by (name) (last_over_time(etcd_backup_timestamp_seconds[1d]))
            unless on (name) etcd_backup_timestamp_seconds
        for: 150m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus no longer receives the metrics of {{ $labels.name }}."
      - alert: EtcdBackupRevisionWentBack
        expr: resets(etcd_backup_revision[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The cluster of {{ $labels.name }} was wiped or restored. Its earlier backups are kept."
      - alert: EtcdLogDoesNotReachBackup
        # From `kubectl etcd-health preflight -o prometheus`.
        expr: etcd_preflight_log_reaches_backup == 0
        labels: { severity: warning }
        annotations:
          summary: "The logs of {{ or $labels.context $labels.access $labels.instance }} no longer reach the newest backup. Take backups more often."
