# Alerting rules for Prometheus. See monitoring.md.
groups:
  - name: weft
    rules:
      - alert: WeftServiceDown
        expr: >
          max by (service) (weft_service_running_tasks) == 0
          unless on (service) weft_service_condition{condition=~"healthy|complete|scheduled|stopped|held"}
        for: 2m
        annotations:
          { summary: "No task of {{ $labels.service }} runs. 'weft why' names the cause." }
      - alert: WeftCrashLoop
        expr: >
          max by (service) (delta(weft_service_restarts[10m])) >= 3
          and on (service) weft_service_problems{kind=~"crash|out-of-memory|unhealthy"}
        for: 2m
        annotations:
          { summary: "Tasks of {{ $labels.service }} keep failing. 'weft why' names the cause." }
      - alert: WeftServiceFailing
        expr: max by (service, kind) (weft_service_problems{severity="failing"})
        for: 10m
        annotations:
          { summary: "{{ $labels.service }} has the problem {{ $labels.kind }}. Run 'weft why'." }
      - alert: WeftServerErrors
        expr: max by (service) (weft_service_problems{kind="server-errors"})
        for: 2m
        annotations:
          { summary: "A host name of {{ $labels.service }} answers only 5xx. Run 'weft why'." }
      - alert: WeftDataElsewhere
        expr: max by (service) (weft_service_problems{kind="data-elsewhere"})
        for: 1m
        annotations:
          summary: "{{ $labels.service }} runs without its data. 'weft why' says where the data is."
          description: >-
            {{ range printf "weft_volume_diverged_timestamp_seconds{service=%q}" $labels.service | query | sortByLabel "use" | sortByLabel "node" -}}
            {{ .Labels.volume }} on {{ .Labels.node }}: {{ .Labels.use }} use at {{ humanizeTimestamp .Value }}.
            {{ end }}
      # Allow more time if a run takes longer.
      - alert: WeftJobOverdue
        expr: max by (service) (weft_job_overdue_seconds) > 2 * 3600
        annotations:
          { summary: "{{ $labels.service }} is due, and has not succeeded. Run 'weft why'." }
      - alert: WeftNodeDown
        expr: max by (node, node_id) (weft_node_ready) == 0
        for: 2m
        annotations: { summary: "The node {{ $labels.node }} is not ready." }
      - alert: WeftDiskLow
        expr: max by (node, path) (weft_node_disk_low)
        for: 2m
        annotations:
          { summary: "The disk of {{ $labels.path }} on {{ $labels.node }} is nearly full." }
      - alert: WeftDaemonDown
        expr: up{job="weft"} == 0 or weft_session_up == 0
        for: 2m
        annotations: { summary: "{{ $labels.instance }} does not answer, or reaches no manager." }
      - alert: WeftTunnelClosed
        expr: count by (kind) (weft_peer_problems{kind=~"tunnel|oneway|mtu|checksum"} > 0)
        for: 2m
        annotations: { summary: "The tunnel between nodes loses packets. Run 'weft doctor'." }
      # A node renews its certificate before four fifths of its life are over.
      - alert: WeftCertificateExpires
        expr: >
          weft_certificate_expiry_timestamp_seconds{certificate="node"} - time()
          < 0.15 * (weft_certificate_expiry_timestamp_seconds - weft_certificate_start_timestamp_seconds)
        annotations: { summary: "{{ $labels.instance }} has not renewed its certificate." }
      # Weft replaces the root 90 days before its end, except that of an external CA.
      - alert: WeftRootExpires
        expr: min(weft_certificate_expiry_timestamp_seconds{certificate="root"}) - time() < 60 * 86400
        annotations: { summary: "The cluster's root certificate expires within 60 days." }
      # Weft renews a name's certificate while a third of its life is left.
      - alert: WeftHostCertificateExpires
        expr: >
          weft_host_certificate_expiry_timestamp_seconds - time() < clamp_max(
            (weft_host_certificate_expiry_timestamp_seconds - weft_host_certificate_start_timestamp_seconds) / 6, 14 * 86400)
        annotations:
          { summary: "The certificate of {{ $labels.host }} expires soon. Run 'weft acme status'." }
      - alert: WeftSnapshotFails
        expr: max(weft_snapshot_problems) > 0
        annotations: { summary: "A snapshot has failed or is overdue. 'weft why' names the cause." }
      - alert: WeftNoLeader
        expr: absent(weft_manager_leader == 1)
        for: 1m
        annotations: { summary: "No manager leads, so the cluster cannot be changed." }
      - alert: WeftFrequentElections
        expr: max(increase(weft_manager_elections_total[1h])) >= 5
        annotations: { summary: "The leader changes often. Look for a slow disk or link." }
      - alert: WeftPortConflict
        expr: weft_port_problems > 0
        for: 2m
        annotations: { summary: "Another process on {{ $labels.instance }} has a published port." }
      - alert: WeftKernelRefuses
        expr: increase(weft_apply_failures_total[5m]) > 0
        for: 10m
        annotations: { summary: "The kernel of {{ $labels.instance }} refuses the mesh's changes." }
      - alert: WeftRulesChanged
        expr: increase(weft_audit_repairs_total[5m]) > 0
        annotations:
          { summary: "Another program on {{ $labels.instance }} changes the mesh's rules." }
