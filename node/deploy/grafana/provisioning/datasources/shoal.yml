apiVersion: 1
datasources:
  - name: Shoal Prometheus
    uid: shoal-prometheus
    type: prometheus
    access: proxy
    url: http://127.0.0.1:9090
    jsonData:
      # Must equal Prometheus's scrape interval.
      timeInterval: 15s
