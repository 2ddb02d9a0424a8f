# An example configuration. The alerts and the dashboard rely on the job name and the `cluster` label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: shoal
    # Remove these three lines if the peers serve plain HTTP. `shoal cluster ca` prints the certificate.
    scheme: https
    tls_config:
      ca_file: shoal-ca.pem
    authorization:
      # `shoal key create --metrics` prints the token.
      credentials_file: shoal-token
    static_configs:
      # List the HTTP address of every peer, in one group per cluster.
      - targets: ["127.0.0.1:4780"]
        labels:
          cluster: home
      # Part-time machines get a group of their own, so that a night raises no alert:
      # - targets: ["192.0.2.7:4780"]
      #   labels: { cluster: home, part_time: "true" }
