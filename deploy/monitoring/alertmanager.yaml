# An Alertmanager configuration for alerts.yaml: critical alerts page through PagerDuty, and all alerts go to Slack.
# It needs Alertmanager 0.25 or later. Source of the keys: "Configuration", Alertmanager documentation.
route:
  receiver: slack
  group_by: [job, alertname, kind]
  # An alert that ends within this time is not sent.
  group_wait: 30s
  group_interval: 1m
  repeat_interval: 12h
  routes:
    - {matchers: [severity="critical"], receiver: pagerduty, continue: true}
    - {receiver: slack}

inhibit_rules:
  - {source_matchers: [alertname="NoLeader"], target_matchers: [alertname="ReplicaMissing"], equal: [job]}
  - {source_matchers: [alertname="CertificateEndsNow"], target_matchers: [alertname="CertificateEnds"], equal: [job, port]}

receivers:
  - name: pagerduty
    pagerduty_configs:
      - url: https://events.pagerduty.com/v2/enqueue
        routing_key_file: /etc/alertmanager/pagerduty-key
        severity: "{{ .CommonLabels.severity }}"
        # PagerDuty refuses an event without a summary, also one that resolves a page. Alertmanager cuts a long one.
        description: "{{ .CommonLabels.alertname }}: {{ range or .Alerts.Firing .Alerts }}{{ .Annotations.summary }} {{ end }}"
  - name: slack
    slack_configs:
      - api_url_file: /etc/alertmanager/slack-url
        send_resolved: true
        title: "{{ .Status }} ({{ .CommonLabels.severity }}): {{ .CommonLabels.alertname }}"
        text: "{{ range .Alerts }}{{ .Status }}: {{ .Annotations.summary }} {{ .Annotations.runbook_url }}\n{{ end }}"
