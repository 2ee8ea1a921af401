# Alert rules for Prometheus. Each runbook_url is a place in the manual, whose page also has the scrape jobs.
groups:
  - name: kapell
    rules:
      - alert: KapellDown
        expr: up{job=~"kapell.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          runbook_url: docs/cluster/alerts.md#kapelldown
      - alert: KapellQuorumLost
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The store on {{ $labels.instance }} has no leader, and takes no writes.
          runbook_url: docs/cluster/alerts.md#kapellquorumlost
      - alert: KapellStoreNearlyFull
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes >= 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The store on {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota.
          runbook_url: docs/cluster/alerts.md#kapellstorenearlyfull
      - alert: KapellStoreDamaged
        expr: kapell_mvcc_damaged_value_files > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The store on {{ $labels.instance }} cannot read some of its values.
          runbook_url: docs/cluster/alerts.md#kapellstoredamaged
      - alert: KapellMemoryNearlyFull
        expr: >-
          max by (node, duty) (kapell_duty_failing{duty="quota"}) == 1
          unless on () etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes >= 0.8
          unless on () kapell_mvcc_damaged_value_files > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Objects nearly fill the memory of {{ $labels.node }}.
          runbook_url: docs/cluster/alerts.md#kapellmemorynearlyfull
      - alert: KapellDiskNearlyFull
        expr: max by (node, duty) (kapell_duty_failing{duty="disk"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The disk of the store on {{ $labels.node }} is nearly full.
          runbook_url: docs/cluster/alerts.md#kapelldisknearlyfull
      - alert: KapellBackupFailing
        expr: max by (node, duty) (kapell_duty_failing{duty=~"backup|changes|bucket|copies"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Backups of {{ $labels.node }} fail ({{ $labels.duty }}).
          runbook_url: docs/cluster/alerts.md#kapellbackupfailing
      - alert: KapellClaimWithoutCopy
        expr: max by (claim) (kapell_claim_exposed) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The claim {{ $labels.claim }} has no recent copy on another machine or in a bucket.
          runbook_url: docs/cluster/alerts.md#kapellclaimwithoutcopy
      - alert: KapellCertificatesNotRenewed
        expr: max by (node, duty) (kapell_duty_failing{duty=~"certs|clock|user"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The certificates of {{ $labels.node }} cannot be renewed.
          runbook_url: docs/cluster/alerts.md#kapellcertificatesnotrenewed
      - alert: KapellDutyFailing
        expr: max by (node, duty) (kapell_duty_failing{duty!~"quota|disk|backup|changes|bucket|copies|certs|clock|user|traffic"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The background duty {{ $labels.duty }} of {{ $labels.node }} fails or is stalled.
          runbook_url: docs/cluster/alerts.md#kapelldutyfailing
      - alert: KapellControllerStalled
        expr: >-
          workqueue_depth > 0
          and on (instance, name) rate(workqueue_work_duration_seconds_count[5m]) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The queue {{ $labels.name }} on {{ $labels.instance }} has work, and finishes none.
          runbook_url: docs/cluster/alerts.md#kapellcontrollerstalled
      - alert: KapellIngressDown
        expr: max by (node, duty) (kapell_duty_failing{duty="traffic"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The ingress of {{ $labels.node }} does not serve.
          runbook_url: docs/cluster/alerts.md#kapellingressdown
      - alert: KapellIngressErrors
        expr: >-
          sum without (code) (rate(kapell_ingress_requests_total{code=~"5.."}[5m]))
          / sum without (code) (rate(kapell_ingress_requests_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A route answers {{ $value | humanizePercentage }} of its requests with a server error.
          runbook_url: docs/cluster/alerts.md#kapellingresserrors
      - alert: KapellIngressOverloaded
        expr: rate(kapell_ingress_budget_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The ingress on {{ $labels.instance }} refuses visitors for lack of memory.
          runbook_url: docs/cluster/alerts.md#kapellingressoverloaded
