# Prometheus for compose.yaml. The alerts and the dashboard rely on the job name and the `cluster` label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - shoal/*.yml

scrape_configs:
  - job_name: shoal
    # For peers with HTTPS, add the settings from ../prometheus/prometheus.yml.
    authorization:
      # The service `invite` writes this file.
      credentials_file: metrics/token
    static_configs:
      - targets: ["a:4780", "b:4780", "c:4780"]
        labels:
          cluster: compose
