# One agent on every node, and a mirror of /certs into a directory of that node. Identity, configuration and store are on the node, so
# a new pod there stays the same host. New nodes join with the secret syncagent-token, which docs/install.md shows how to make.
apiVersion: v1
kind: Service
metadata:
  name: syncagent-nodes # a name for all agents: a new node joins through any of them
  namespace: syncagent
  labels: {app.kubernetes.io/name: syncagent}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the first agents of a network find each other before they are ready
  selector: {app.kubernetes.io/name: syncagent}
  ports:
    - {name: tcp, port: 7424, protocol: TCP}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: syncagent
  namespace: syncagent
  labels: {app.kubernetes.io/name: syncagent}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: syncagent}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: "10%"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: syncagent}
      annotations: {kubectl.kubernetes.io/default-container: syncagent}
    spec:
      automountServiceAccountToken: false
      hostNetwork: true # peers see the node's address
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 30
      tolerations:
        - {operator: Exists, effect: NoSchedule} # on control-plane and other reserved nodes, too
      securityContext:
        runAsUser: 0 # owns the directories on the node
        supplementalGroups: [7424] # the group of the socket
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: join
          image: syncagent
          args: [join, "@/run/token/token", --dir, /data, --name, $(NODE), --peer, "syncagent-nodes:7424", --listen, "/ip4/0.0.0.0/tcp/7424,/ip4/0.0.0.0/udp/7424/quic-v1,/ip6/::/tcp/7424,/ip6/::/udp/7424/quic-v1"]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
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
          args: [agent, --config, /data/syncagent.yaml]
          env:
            - {name: SYNCAGENT_API_HTTP, value: "127.0.0.1:7425"} # 0.0.0.0:7425 lets Prometheus in
            - {name: SYNCAGENT_API_SOCKET, value: /run/syncagent/agent.sock} # apart from the keys in /data
            - {name: SYNCAGENT_API_SOCKET_GROUP, value: "7424"}
          ports:
            - {name: tcp, containerPort: 7424, protocol: TCP}
            - {name: quic, containerPort: 7424, protocol: UDP}
          startupProbe: # checking a large store, or rebuilding a damaged one, can take 30 minutes
            httpGet: {host: 127.0.0.1, path: /healthz, port: 7425}
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: "/readyz?admitted", port: 7425}
            periodSeconds: 5
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: 7425}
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
            - {name: socket, mountPath: /run/syncagent}
        - name: certs # for another prefix, copy this container and its two volumes
          image: syncagent
          # The files belong to the user of the pods that read them, and no other user of the node can read a key.
          args: [mirror, /certs, /certs, --file-mode, "0600", --owner, "65532", --group, "65532", --swap, directory, --state-dir, /state]
          env:
            - {name: SYNCAGENT_SOCKET, value: /run/syncagent/agent.sock}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN, FOWNER, DAC_OVERRIDE]} # to write and compare the files of that user
          volumeMounts:
            - {name: certs, mountPath: /certs}
            - {name: certs-state, mountPath: /state}
            - {name: socket, mountPath: /run/syncagent, readOnly: true}
      volumes:
        - name: token
          secret: {secretName: syncagent-token, defaultMode: 0400}
        - name: data
          hostPath: {path: /var/lib/syncagent, type: DirectoryOrCreate}
        - name: socket
          hostPath: {path: /run/syncagent, type: DirectoryOrCreate}
        - name: certs
          hostPath: {path: /var/lib/syncagent-certs, type: DirectoryOrCreate}
        - name: certs-state
          hostPath: {path: /var/lib/syncagent-certs-state, type: DirectoryOrCreate}
