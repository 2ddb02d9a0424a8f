# Three peers, each on its own node and volume. docs/operating/kubernetes.md explains how to form the cluster.

# Gives each peer a DNS name. Peers must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: shoal-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: shoal}
  ports:
    - {name: peers, port: 4779}
---
apiVersion: v1
kind: Service
metadata:
  name: shoal-s3
spec:
  selector: {app.kubernetes.io/name: shoal}
  ports:
    - {name: s3, port: 4781}
---
apiVersion: v1
kind: Service
metadata:
  name: shoal
spec:
  # Optional. A console session that starts while the cluster has no quorum is valid on only one peer.
  sessionAffinity: ClientIP
  selector: {app.kubernetes.io/name: shoal}
  ports:
    - {name: http, port: 4780}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shoal
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: shoal}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shoal
spec:
  replicas: 3
  serviceName: shoal-peers
  # A peer is ready only with a quorum, so an ordered start would stall after a full outage.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: shoal}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shoal}
    spec:
      automountServiceAccountToken: false
      # shoald would read the services' SHOAL_* variables as settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise every mount would open the peer's private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: shoal}
      containers:
        - name: shoal
          image: registry.example.net/shoal:VERSION
          # A pod with an empty volume waits for its ticket, unless the secret tells it to create the cluster.
          command:
            - sh
            - -c
            - |
              [ -e "/tickets/$SHOAL_NAME.create" ] || export JOIN_TICKET_FILE="/tickets/$SHOAL_NAME"
              exec entrypoint
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: SHOAL_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # A pod's address changes when it is recreated, but its name does not.
            - name: SHOAL_ANNOUNCE
              value: /dns4/$(SHOAL_NAME).shoal-peers.$(POD_NAMESPACE).svc.cluster.local/tcp/4779
            # A new cluster serves HTTPS. Its certificates cover only the names that its founder lists.
            - name: SHOAL_TLS_NAME
              value: shoal.$(POD_NAMESPACE).svc.cluster.local,shoal-s3.$(POD_NAMESPACE).svc.cluster.local
            # The volume's root belongs to root and may hold lost+found.
            - {name: SHOAL_DATA_DIR, value: /var/lib/shoal/data}
            - {name: SHOAL_CLUSTER, value: kubernetes}
            - {name: SHOAL_MDNS, value: "false"}
            - {name: SHOAL_MEMORY, value: 256MiB}
          ports:
            - {name: peers, containerPort: 4779}
            - {name: quic, containerPort: 4779, protocol: UDP}
            - {name: http, containerPort: 4780}
            - {name: s3, containerPort: 4781}
          # There is no liveness probe, because a peer that rebuilds an index can take long to start.
          readinessProbe:
            exec:
              command: [entrypoint, health]
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/shoal}
            - {name: tickets, mountPath: /tickets, readOnly: true}
      volumes:
        - name: tickets
          secret: {secretName: shoal-tickets, optional: true, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
