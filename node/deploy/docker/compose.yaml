# Three peers on one host, with Prometheus and Grafana. Peer a creates the cluster, and b and c join
# with tickets from the one-shot service `invite`. All ports are published on loopback only.
# The peers serve plain HTTP, because only these containers share their network, and the cluster's
# certificates do not cover container names. Before you publish a port elsewhere, remove SHOAL_TLS
# from a new cluster, or add a TLS proxy.
name: shoal

x-shoal: &shoal
  image: shoal:local
  pull_policy: never
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-peer: &peer
  <<: *shoal
  restart: unless-stopped
  stop_grace_period: 90s
  ulimits:
    nofile: 65536

services:
  a:
    <<: *peer
    pull_policy: build
    build:
      context: ../../..
      dockerfile: node/deploy/docker/Dockerfile
    environment:
      SHOAL_CLUSTER: compose
      SHOAL_NAME: a
      SHOAL_TLS: manual
      # A container's address changes when it is recreated, but its name does not.
      SHOAL_ANNOUNCE: /dns4/a/tcp/4779
    ports: ["127.0.0.1:4780:4780", "127.0.0.1:4781:4781"]
    # In the short syntax, Compose takes `a:` for a Windows drive.
    volumes: [{type: volume, source: a, target: /var/lib/shoal}]

  invite:
    <<: *shoal
    command: [invite, /tickets/b, /tickets/c]
    depends_on: [a]
    environment:
      SHOAL_ENDPOINT: http://a:4780
      ADMIN_TOKEN_FILE: /var/lib/shoal/admin-token
      METRICS_TOKEN_FILE: /metrics/token
    healthcheck:
      disable: true
    volumes:
      - {type: volume, source: a, target: /var/lib/shoal, read_only: true}
      - tickets:/tickets
      - metrics:/metrics

  b:
    <<: *peer
    depends_on: [invite]
    environment:
      SHOAL_NAME: b
      SHOAL_TLS: manual
      SHOAL_ANNOUNCE: /dns4/b/tcp/4779
      JOIN_TICKET_FILE: /tickets/b
    ports: ["127.0.0.1:4782:4780", "127.0.0.1:4783:4781"]
    volumes: [{type: volume, source: b, target: /var/lib/shoal}, "tickets:/tickets:ro"]

  c:
    <<: *peer
    depends_on: [invite]
    environment:
      SHOAL_NAME: c
      SHOAL_TLS: manual
      SHOAL_ANNOUNCE: /dns4/c/tcp/4779
      JOIN_TICKET_FILE: /tickets/c
    ports: ["127.0.0.1:4784:4780", "127.0.0.1:4785:4781"]
    volumes: [{type: volume, source: c, target: /var/lib/shoal}, "tickets:/tickets:ro"]

  prometheus:
    image: prom/prometheus:v3.5.0
    depends_on: [invite]
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/alerts.yml:/etc/prometheus/shoal/alerts.yml:ro
      - metrics:/etc/prometheus/metrics:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    depends_on: [prometheus]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/shoal/dashboard.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./datasource.yml:/etc/grafana/provisioning/datasources/shoal.yml:ro
      - ../grafana/provisioning/dashboards:/etc/grafana/provisioning/dashboards:ro
      - ../grafana/dashboard.json:/var/lib/grafana/dashboards/shoal/dashboard.json:ro

volumes:
  a:
  b:
  c:
  tickets:
  metrics:
  prometheus:
