# SPDX-License-Identifier: Apache-2.0
#
# Prometheus alerting rules for `kubectl etcd-health -o prometheus`.
# The durations assume that the check runs every 5 minutes.
groups:
  - name: etcd-health
    rules:
      - alert: EtcdQuorumLost
        expr: etcd_health_verdict{verdict="quorum-lost"} == 1
        labels: { severity: critical }
        annotations:
          summary: "etcd in context {{ $labels.context }} has lost quorum."
      - alert: EtcdDegraded
        expr: etcd_health_verdict{verdict="degraded"} == 1
        # Long enough for a control plane node to reboot.
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "etcd in context {{ $labels.context }} is degraded."
      - alert: EtcdHealthUnknown
        # A lost quorum also stops the API server, so it can look like this from outside.
        expr: etcd_health_verdict{verdict="unknown"} == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "etcd in context {{ $labels.context }} cannot be checked and may be down."
      - alert: EtcdWarning
        expr: etcd_health_findings{severity="warning"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "etcd in context {{ $labels.context }} has the finding {{ $labels.id }}."
      - alert: EtcdCertificateExpiring
        expr: etcd_health_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.member }} in context {{ $labels.context }} has less than 14 days left."
      - alert: EtcdHealthCheckStale
        expr: time() - etcd_health_check_timestamp_seconds > 30 * 60
        labels: { severity: warning }
        annotations:
          summary: "etcd in context {{ $labels.context }} has not been checked for 30 minutes."
      - alert: EtcdHealthCheckAbsent
        expr: absent(etcd_health_check_timestamp_seconds)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus receives no results from kubectl etcd-health."
