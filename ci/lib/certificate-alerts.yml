# A test for promtool. Simulated members have no certificates, so these series are written by hand. Time begins at 0.
rule_files: [../../docs/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_certificate_expiry_time_seconds{job="etcd",file="31-days"}
        values: 2678400x10
      - series: quorate_certificate_expiry_time_seconds{job="etcd",file="29-days"}
        values: 2505600x10
      - series: quorate_certificate_expiry_time_seconds{job="etcd",file="expired"}
        values: 0x10
    promql_expr_test:
      - expr: count by (file, severity) (ALERTS{alertname="QuorateCertificateExpires",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{file="29-days",severity="warning"}', value: 1}
          - {labels: '{file="expired",severity="warning"}', value: 1}
          - {labels: '{file="expired",severity="critical"}', value: 1}
