# kubectl apply -k configs/k8s, with one of the two ways to run agents. Set the image to where you pushed it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: syncagent
resources:
  - namespace.yaml
  - daemonset.yaml # one agent on every node, and a mirror of /certs
  - example.yaml # a pod that reads that mirror and reloads; remove it once you have your own
  # - statefulset.yaml # in place of the last two: some agents, each with a volume
images:
  - name: syncagent
    newName: syncagent
    newTag: 0.11.0
  - name: busybox
    newName: busybox
    newTag: 1.37.0
