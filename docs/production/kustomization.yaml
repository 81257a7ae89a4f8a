# Enter your image, and run "kubectl apply -k" on this folder. See docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubernetes.yaml
  - kubernetes-backup.yaml
images:
  - name: registry.example.com/flotilla
    newName: registry.example.com/flotilla
# At least three. Before you lower it, drain and remove the last peers.
replicas:
  - { name: flotilla, count: 3 }
patches:
# Opens the gateway on port 9098, for pinned content only. It has no login.
#  - patch: |
#      apiVersion: apps/v1
#      kind: StatefulSet
#      metadata: { name: flotilla }
#      spec:
#        template:
#          spec:
#            containers:
#              - name: flotilla
#                env:
#                  - { name: CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS, value: /ip4/0.0.0.0/tcp/9098 }
#                  - { name: CLUSTER_GATEWAY_PINNEDONLY, value: "true" }
# Lets all three pods run on one node, for a trial.
#  - target: { kind: StatefulSet }
#    patch: '[{ "op": "remove", "path": "/spec/template/spec/affinity" }]'
