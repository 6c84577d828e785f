# A pod on every node that reads /certs/tls.crt and /certs/tls.key, and reloads when they change. It is not root, and needs neither the
# socket nor the image of syncagent. Put your own application in the place of the container app.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: tls-example
  namespace: syncagent
  labels: {app.kubernetes.io/name: tls-example}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: tls-example}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tls-example}
      annotations: {kubectl.kubernetes.io/default-container: app}
    spec:
      automountServiceAccountToken: false
      shareProcessNamespace: true # so that reload can signal app
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532 # the --owner of the mirror in daemonset.yaml
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: files # on a new node, the pod may start before the mirror has written
          image: busybox
          command:
            - sh
            - -c
            - |
              trap 'exit 1' TERM
              echo waiting for /certs/tls.crt and /certs/tls.key
              until [ -s /certs/tls.crt ] && [ -s /certs/tls.key ]; do sleep 1; done
          resources:
            requests: {cpu: 1m, memory: 4Mi}
            limits: {memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
      containers:
        - name: app # like nginx or haproxy, it writes a pid file, and reads its files at the start and on SIGHUP
          image: busybox
          command:
            - sh
            - -c
            - |
              load() { sha256sum /certs/tls.crt /certs/tls.key; }
              trap load HUP
              trap exit TERM
              echo $$$$ > /run/app/pid # Kubernetes halves these dollar signs
              load
              while :; do sleep 1; done
          resources:
            requests: {cpu: 1m, memory: 4Mi}
            limits: {memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true} # no subPath: it would keep the first version of a file
            - {name: run, mountPath: /run/app}
        - name: reload # sends SIGHUP when the files differ from those at the last signal
          image: busybox
          command:
            - sh
            - -c
            - |
              trap exit TERM
              while sleep 1; do
                now=$(sha256sum /certs/tls.crt /certs/tls.key 2> /dev/null) || continue
                if [ "$now" != "$signalled" ] && kill -HUP "$(cat /run/app/pid)"; then signalled=$now; fi
              done
          resources:
            requests: {cpu: 1m, memory: 4Mi}
            limits: {memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: run, mountPath: /run/app, readOnly: true}
      volumes:
        - name: certs
          hostPath: {path: /var/lib/syncagent-certs, type: DirectoryOrCreate}
        - name: run
          emptyDir: {}
