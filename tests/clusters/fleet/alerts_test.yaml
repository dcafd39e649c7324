# SPDX-License-Identifier: Apache-2.0
#
# Input for `promtool test rules`. Its clock starts at 0.
rule_files: [../../../plugins/kubectl-etcd-health/deploy/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'etcd_health_verdict{context="a\"b\\c",verdict="quorum-lost"}', values: 0x4 1x10 }
      - { series: 'etcd_health_verdict{context="broken",verdict="degraded"}', values: 1x20 }
      - { series: 'etcd_health_verdict{context="rebooted",verdict="degraded"}', values: 0x9 1x4 0x5 }
      - { series: 'etcd_health_verdict{context="offline",verdict="unknown"}', values: 1x20 }
      - { series: 'etcd_health_verdict{context="eks",verdict="unknown"}', values: 0x20 }
      - { series: 'etcd_health_verdict{context="eks",verdict="managed"}', values: 1x20 }
      - { series: 'etcd_health_findings{context="slow",id="disk-slow",severity="warning"}', values: 2x70 }
      - { series: 'etcd_health_findings{context="slow",id="slow-applies",severity="info"}', values: 1x70 }
      - { series: 'etcd_health_certificate_expiry_timestamp_seconds{context="old",member="cp1",port="peer"}', values: 1210200x20 }
      - { series: 'etcd_health_check_timestamp_seconds{context="running"}', values: 0+60x40 }
      - { series: 'etcd_health_check_timestamp_seconds{context="stopped"}', values: 0x40 }
    alert_rule_test:
      - { alertname: EtcdQuorumLost, eval_time: 4m }
      - alertname: EtcdQuorumLost
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, context: 'a"b\c', verdict: quorum-lost }
            exp_annotations: { summary: 'etcd in context a"b\c has lost quorum.' }
      - alertname: EtcdDegraded
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: critical, context: broken, verdict: degraded }
            exp_annotations: { summary: etcd in context broken is degraded. }
      - alertname: EtcdHealthUnknown
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: critical, context: offline, verdict: unknown }
            exp_annotations: { summary: etcd in context offline cannot be checked and may be down. }
      - { alertname: EtcdWarning, eval_time: 59m }
      - alertname: EtcdWarning
        eval_time: 61m
        exp_alerts:
          - exp_labels: { severity: warning, context: slow, id: disk-slow }
            exp_annotations: { summary: etcd in context slow has the finding disk-slow. }
      - { alertname: EtcdCertificateExpiring, eval_time: 9m }
      - alertname: EtcdCertificateExpiring
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, context: old, member: cp1, port: peer }
            exp_annotations: { summary: The peer certificate of cp1 in context old has less than 14 days left. }
      - { alertname: EtcdHealthCheckStale, eval_time: 29m }
      - alertname: EtcdHealthCheckStale
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, context: stopped }
            exp_annotations: { summary: etcd in context stopped has not been checked for 30 minutes. }
      - { alertname: EtcdHealthCheckAbsent, eval_time: 40m }
      - alertname: EtcdHealthCheckAbsent
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: Prometheus receives no results from kubectl etcd-health. }
