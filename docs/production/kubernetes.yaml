# Three peers, each with a Kubo in the same pod, for Kubernetes 1.29 or later. docs/kubernetes.md says how to apply and operate it.
apiVersion: v1
kind: Service
metadata:
  name: flotilla-peers
spec:
  # The name leads to all peers, also to those that are not ready. New peers find the cluster by it, and it serves reads without a majority.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: flotilla }
  ports:
    - { name: peers, port: 9096 }
---
apiVersion: v1
kind: Service
metadata:
  name: flotilla
spec:
  selector: { app: flotilla }
  # A client stays with one pod while that is ready, so it reads what it has just written.
  sessionAffinity: ClientIP
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 86400 } }
  ports:
    - { name: rest, port: 9094 }
    - { name: proxy, port: 9095 }
    - { name: pinning, port: 9097 }
    - { name: gateway, port: 9098 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flotilla
spec:
  # With three voters, the cluster accepts changes while one is away.
  maxUnavailable: 1
  selector:
    matchLabels: { app: flotilla }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: flotilla
spec:
  # Any client that reaches port 5001 of a Kubo can delete its pins, so it is not among these ports.
  podSelector:
    matchLabels: { app: flotilla }
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: 9094 }
        - { port: 9095 }
        - { port: 9097 }
        - { port: 9098 }
        - { port: 8888 }
        - { port: 4001 }
        - { port: 4001, protocol: UDP }
    - from:
        - podSelector:
            matchLabels: { app: flotilla }
      ports:
        - { port: 9096 }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: flotilla-kubo
data:
  # The image of Kubo runs this before each start.
  configure.sh: |
    # "ipfs config" refuses the repository of an earlier version.
    ipfs repo migrate
    # Nine tenths of the volume "ipfs" below. Kubo's default is 10 GB.
    ipfs config Datastore.StorageMax 450GiB
    # Only a repository that was created just now is marked for flotilla.auto_gc. An existing one may have content without a pin.
    if [ -n "$(find "$IPFS_PATH/datastore_spec" -mmin -5)" ] && [ "$(ipfs refs local | head -n 2 | wc -l)" -le 1 ]; then
      ipfs config --json Datastore.Spec.flotillaAutoGC true
      echo "This repository is new, so its peer collects garbage when it runs short of space (flotilla.auto_gc)."
    fi
    # The recommended settings, which production.md explains.
    ipfs config --json Datastore.HashOnRead true
    ipfs config --json Datastore.BlockKeyCacheSize 0
    ipfs config --json Datastore.WriteThrough true
    ipfs config --json Internal.Bitswap.MaxOutstandingBytesPerPeer 8388608
    ipfs config --json Discovery.MDNS.Enabled false
    ipfs config --json Swarm.DisableNatPortMap true
    [ "$(ipfs config Datastore.Spec.flotillaSync 2>/dev/null)" = false ] && value=false || value=true; sed -i -E "/^  .Datastore.:/,/^  [}]/ { /^ *.sync.:/ s/true|false/$value/; }" "$IPFS_PATH/config"
    # Pods have private addresses, which the profile "server" would block.
    ipfs config --json Swarm.AddrFilters '[]'
    ipfs config --json Addresses.NoAnnounce '[]'
    # Neither port has a login, and not every network enforces the NetworkPolicy.
    ipfs config Addresses.API /ip4/127.0.0.1/tcp/5001
    ipfs config Addresses.Gateway /ip4/127.0.0.1/tcp/8080
    # Kubo syncs neither a new repository nor its configuration, so a power cut could leave them empty.
    sync -f "$IPFS_PATH"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
spec:
  serviceName: flotilla-peers
  replicas: 3
  # No peer is ready without a majority, so all must start at once.
  podManagementPolicy: Parallel
  # A restarted peer and its Kubo reconnect to the others before an update stops the next one.
  minReadySeconds: 10
  selector:
    matchLabels: { app: flotilla }
  template:
    metadata:
      labels: { app: flotilla }
      annotations:
        kubectl.kubernetes.io/default-container: flotilla
        prometheus.io/scrape: "true"
        prometheus.io/port: "8888"
    spec:
      # This covers the pause before the peer stops, its running uploads, and then up to 30 s for Kubo.
      terminationGracePeriodSeconds: 75
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # With the default policy, each start would first walk through millions of block files.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      volumes:
        - name: kubo-config
          configMap: { name: flotilla-kubo }
        - { name: tmp, emptyDir: {} }
      # Each peer needs a node of its own, or one failure could take several copies. For a trial on one node, see kustomization.yaml.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: flotilla }
      initContainers:
        # As a sidecar, Kubo stops only after the peer has finished its calls. The peer is not ready while Kubo is down.
        - name: kubo
          image: ipfs/kubo:v0.43.1
          restartPolicy: Always
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          ports:
            # Nodes on the internet reach Kubo only through relays, unless you add hostPort: 4001 here, and open that port.
            # Pod Security allows a hostPort only at the level "privileged".
            - { name: swarm, containerPort: 4001 }
          resources:
            requests: { cpu: 300m, memory: 2Gi }
          volumeMounts:
            - { name: ipfs, mountPath: /data/ipfs }
            - { name: kubo-config, mountPath: /container-init.d }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: flotilla
          image: registry.example.com/flotilla:0.9.0
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          # The service goes on sending new connections to a stopping pod for a moment.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: flotilla, key: secret } }
            - name: CLUSTER_RESTAPI_BASICAUTHCREDENTIALS
              valueFrom: { secretKeyRef: { name: flotilla, key: login } }
            - name: CLUSTER_PINSVCAPI_BASICAUTHCREDENTIALS
              valueFrom: { secretKeyRef: { name: flotilla, key: login } }
            # Commands in "kubectl exec" log in with this.
            - name: FLOTILLA_BASIC_AUTH
              valueFrom: { secretKeyRef: { name: flotilla, key: login } }
            # By this name and address, a pod with an empty volume replaces its former self.
            - { name: CLUSTER_PEERNAME, value: $(POD_NAME) }
            - { name: CLUSTER_ANNOUNCEMULTIADDRESS, value: /dns4/$(POD_NAME).flotilla-peers/tcp/9096 }
            # A cluster is founded only when all these names answer and none has one. The last alone would miss pods that are not running.
            - name: CLUSTER_PEERADDRESSES
              value: >-
                /dns4/flotilla-0.flotilla-peers/tcp/9096
                /dns4/flotilla-1.flotilla-peers/tcp/9096
                /dns4/flotilla-2.flotilla-peers/tcp/9096
                /dns4/flotilla-peers/tcp/9096
            # Uploads that are under way get this long when the pod stops.
            - { name: CLUSTER_FLOTILLA_CLOSETIMEOUT, value: 30s }
            - { name: CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS, value: /ip4/0.0.0.0/tcp/9094 }
            - { name: CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS, value: /ip4/0.0.0.0/tcp/9097 }
            - { name: CLUSTER_IPFSPROXY_LISTENMULTIADDRESS, value: /ip4/0.0.0.0/tcp/9095 }
            # The IPFS proxy has no password. Its clients get tokens from "flotilla token add".
            - { name: CLUSTER_FLOTILLA_REQUIRETOKEN, value: "true" }
            # Collects garbage in the Kubos that configure.sh has found new. "true" does so in all, and "false" in none.
            - { name: CLUSTER_FLOTILLA_AUTOGC, value: marked }
            - { name: CLUSTER_FLOTILLA_AUTOBALANCE, value: if-new }
            - { name: CLUSTER_METRICS_ENABLESTATS, value: "true" }
            - { name: CLUSTER_METRICS_PROMETHEUSENDPOINT, value: /ip4/0.0.0.0/tcp/8888 }
            - { name: CLUSTER_REPLICATIONFACTORMIN, value: "2" }
            - { name: CLUSTER_REPLICATIONFACTORMAX, value: "3" }
          ports:
            - { name: rest, containerPort: 9094 }
            - { name: proxy, containerPort: 9095 }
            - { name: peers, containerPort: 9096 }
            - { name: pinning, containerPort: 9097 }
            - { name: gateway, containerPort: 9098 }
            - { name: metrics, containerPort: 8888 }
          readinessProbe:
            httpGet: { path: /health/ready, port: rest }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            # A peer that waits for others, or for space on its disk, goes on by itself.
            tcpSocket: { port: rest }
            periodSeconds: 30
            failureThreshold: 6
          resources:
            # A peer that is starved of processor time loses contact with the others.
            requests: { cpu: 300m, memory: 1Gi }
          volumeMounts:
            - { name: flotilla, mountPath: /data/flotilla }
            - { name: tmp, mountPath: /tmp }
  volumeClaimTemplates:
    - metadata: { name: ipfs }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 500Gi } }
    - metadata: { name: flotilla }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
