# SPDX-License-Identifier: Apache-2.0
#
# Input for `promtool test rules`. Its clock starts at 0. The series of kube-state-metrics are stand-ins.
rule_files: [../../../plugins/kubectl-etcd-replace/deploy/etcd-backup-alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'etcd_backup_timestamp_seconds{name="running"}', values: 60+60x200 }
      - { series: 'etcd_backup_timestamp_seconds{name="stopped"}', values: 60x200 }
      - { series: 'etcd_backup_timestamp_seconds{name="failing"}', values: 0x200 }
      - { series: 'etcd_backup_timestamp_seconds{name="gone"}', values: 60x10 }
      - { series: 'etcd_backup_revision{name="running"}', values: 900x9 1x9 }
      - { series: 'kube_cronjob_created{cronjob="etcd-backup",cluster="a"}', values: 1x200 }
      - { series: 'kube_cronjob_created{cronjob="etcd-backup",cluster="b"}', values: 1x200 }
      - { series: 'kube_cronjob_status_last_successful_time{cronjob="etcd-backup",cluster="a"}', values: 60x200 }
      - { series: 'etcd_preflight_log_reaches_backup{context="busy"}', values: 0x9 }
      - { series: 'etcd_preflight_log_reaches_backup{context="quiet"}', values: 1x9 }
    alert_rule_test:
      - { alertname: EtcdBackupStale, eval_time: 150m }
      - alertname: EtcdBackupStale
        eval_time: 181m
        exp_alerts:
          - exp_labels: { severity: critical, name: stopped }
            exp_annotations: { summary: stopped has saved no verified backup for 3h 0m 0s. }
          - exp_labels: { severity: critical, cronjob: etcd-backup, cluster: a }
            exp_annotations: { summary: etcd-backup has saved no verified backup for 3h 0m 0s. }
      - { alertname: EtcdBackupNeverSucceeded, eval_time: 89m }
      - alertname: EtcdBackupNeverSucceeded
        eval_time: 91m
        exp_alerts:
          - exp_labels: { severity: critical, name: failing }
            exp_annotations: { summary: failing has never saved a verified backup. }
          - exp_labels: { severity: critical, cronjob: etcd-backup, cluster: b }
            exp_annotations: { summary: etcd-backup has never saved a verified backup. }
      - alertname: EtcdBackupVanished
        eval_time: 180m
        exp_alerts:
          - exp_labels: { severity: critical, name: gone }
            exp_annotations: { summary: Prometheus no longer receives the metrics of gone. }
      - alertname: EtcdBackupRevisionWentBack
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, name: running }
            exp_annotations: { summary: The cluster of running was wiped or restored. Its earlier backups are kept. }
      - alertname: EtcdLogDoesNotReachBackup
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, context: busy }
            exp_annotations: { summary: The logs of busy no longer reach the newest backup. Take backups more often. }
      - { alertname: EtcdBackupAbsent, eval_time: 200m }
  - interval: 1m
    alert_rule_test:
      - alertname: EtcdBackupAbsent
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: Prometheus receives no metrics from any etcd backup job. }
