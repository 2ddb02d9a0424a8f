# Grafana's data source for compose.yaml.
apiVersion: 1
datasources:
  - name: Shoal Prometheus
    uid: shoal-prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    jsonData:
      # Must equal Prometheus's scrape interval.
      timeInterval: 15s
