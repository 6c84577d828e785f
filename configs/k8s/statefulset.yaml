# Some agents with a volume each, found by name: syncagent-0.syncagent.syncagent.svc, and so on. Use this if most hosts are outside of
# the cluster, or if programs ask an agent and need no files. Make an invitation as for the DaemonSet.
apiVersion: v1
kind: Service
metadata:
  name: syncagent
  namespace: syncagent
  labels: {app.kubernetes.io/name: syncagent-set}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # agents find each other before they are ready
  selector: {app.kubernetes.io/name: syncagent-set}
  ports:
    - {name: tcp, port: 7424, protocol: TCP}
    - {name: quic, port: 7424, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: syncagent
  namespace: syncagent
  labels: {app.kubernetes.io/name: syncagent-set}
spec:
  serviceName: syncagent
  replicas: 3
  podManagementPolicy: Parallel # they start in any order
  selector:
    matchLabels: {app.kubernetes.io/name: syncagent-set}
  template:
    metadata:
      labels: {app.kubernetes.io/name: syncagent-set}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch # identity.key keeps its mode
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: join
          image: syncagent
          args: [join, "@/run/token/token", --dir, /data/agent, --name, $(POD), --peer, "syncagent.syncagent.svc:7424", --listen, "/ip4/0.0.0.0/tcp/7424,/ip4/0.0.0.0/udp/7424/quic-v1,/ip6/::/tcp/7424,/ip6/::/udp/7424/quic-v1"]
          env:
            - {name: SYNCAGENT_CONFIG, value: /data/agent/syncagent.yaml} # for all commands, also by kubectl exec
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: token, mountPath: /run/token, readOnly: true}
      containers:
        - name: syncagent
          image: syncagent
          args: [agent]
          env:
            - {name: SYNCAGENT_CONFIG, value: /data/agent/syncagent.yaml} # for all commands, also by kubectl exec
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: SYNCAGENT_API_HTTP, value: "0.0.0.0:7425"} # health and metrics; no value and no path is shown there
            - {name: SYNCAGENT_ANNOUNCE, value: "/dns/$(POD).syncagent.syncagent.svc/tcp/7424,/dns/$(POD).syncagent.syncagent.svc/udp/7424/quic-v1"}
          ports:
            - {name: tcp, containerPort: 7424, protocol: TCP}
            - {name: quic, containerPort: 7424, protocol: UDP}
            - {name: http, containerPort: 7425, protocol: TCP}
          startupProbe: # checking a large store, or rebuilding a damaged one, can take 30 minutes
            httpGet: {path: /healthz, port: http}
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            httpGet: {path: "/readyz?admitted", port: http}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 768Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: token
          secret: {secretName: syncagent-token}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 5Gi}}
