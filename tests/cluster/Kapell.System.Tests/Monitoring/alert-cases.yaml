# For promtool test rules. Each cluster is healthy for 20 minutes; then its fault fires one alert, and no other.
rule_files: [../../../../packaging/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="kapell",instance="one"}', values: 1x20 0x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellDown"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{instance="one"}', values: 1x20 0x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellQuorumLost"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{instance="one"}', values: 79x20 85x30}
      - {series: 'etcd_server_quota_backend_bytes{instance="one"}', values: 100x51}
      - {series: 'kapell_duty_failing{node="one",duty="quota"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellStoreNearlyFull"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_mvcc_damaged_value_files{instance="one"}', values: 0x20 1x30}
      - {series: 'kapell_duty_failing{node="one",duty="quota"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellStoreDamaged"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="quota"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellMemoryNearlyFull"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="disk"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellDiskNearlyFull"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="bucket"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellBackupFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_claim_exposed{claim="shop/data"}', values: _x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 15m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellClaimWithoutCopy"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="certs"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellCertificatesNotRenewed"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="parts"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellDutyFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'workqueue_depth{instance="one",name="job"}', values: 3x51}
      - {series: 'workqueue_work_duration_seconds_count{instance="one",name="job"}', values: 0+5x20 100x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellControllerStalled"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_duty_failing{node="one",duty="traffic"}', values: 0x20 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellIngressDown"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_ingress_requests_total{code="200"}', values: 0+100x51}
      - {series: 'kapell_ingress_requests_total{code="503"}', values: 0+1x20 40+20x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellIngressErrors"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kapell_ingress_budget_refusals_total{instance="one"}', values: 7x20 9+2x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="KapellIngressOverloaded"}', value: 1}]
