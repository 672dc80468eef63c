# A cluster of three nodes as a StatefulSet; see docs/guides/deployment.md.
#   wellhead cluster token --new |
#     kubectl create secret generic wellhead --from-file=token=/dev/stdin
#   kubectl apply -f kubernetes.yaml
# Clients bootstrap from wellhead:9092, with TLS and a password. Create the first user with
#   kubectl exec -it wellhead-0 -- wellhead user add admin --admin --data /data
apiVersion: v1
kind: Service
metadata:
  name: wellhead
spec:
  selector: {app: wellhead}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: wellhead-nodes
spec:
  clusterIP: None
  # Nodes have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: wellhead}
  ports:
    - {name: kafka, port: 9092}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: wellhead
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: wellhead}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: wellhead
spec:
  replicas: 3
  serviceName: wellhead-nodes
  # No pod becomes ready on its own.
  podManagementPolicy: Parallel
  # A ready pod may still be catching up: delete each pod when its /restartz answers 200.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: wellhead}
  template:
    metadata:
      labels: {app: wellhead}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: wellhead}
      containers:
        - name: wellhead
          image: wellhead
          imagePullPolicy: IfNotPresent
          args:
            - serve
            - --data=/data
            - --listen=0.0.0.0:9092
            - --tls
            - --sasl
            # The names of the Service from which clients bootstrap.
            - --tls-name=wellhead
            - --tls-name=wellhead.$(NAMESPACE).svc
            - --admin=https://0.0.0.0:9644
            # The list stays the same with more replicas.
            - --join=wellhead-0.$(DOMAIN):9092,wellhead-1.$(DOMAIN):9092,wellhead-2.$(DOMAIN):9092
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - {name: DOMAIN, value: "wellhead-nodes.$(NAMESPACE).svc"}
            - {name: WELLHEAD_TOKEN_FILE, value: /secret/token}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "$(POD).$(DOMAIN):9092"}
            - {name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: "3"}
            - {name: KAFKA_MIN_INSYNC_REPLICAS, value: "2"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: admin, containerPort: 9644}
          # There is no liveness probe: a node that cannot continue exits.
          readinessProbe:
            httpGet: {path: /readyz, port: 9644, scheme: HTTPS}
            periodSeconds: 2
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: token, mountPath: /secret, readOnly: true}
      volumes:
        - name: token
          secret: {secretName: wellhead}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
