# Prometheus for compose.yaml. The alerts and the dashboard rely on the job name and the `cluster` label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - shoal/*.yml

scrape_configs:
  - job_name: shoal
    # For peers with TLS or private metrics, add the settings from ../prometheus/prometheus.yml.
    static_configs:
      - targets: ["a:4780", "b:4780", "c:4780"]
        labels:
          cluster: compose
