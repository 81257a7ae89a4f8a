# Three Kubo daemons and three peers. CLUSTER_SECRET must be set: openssl rand -hex 32
x-kubo: &kubo
  image: ipfs/kubo:v0.43.1
  restart: unless-stopped
  # Kubo waits up to 30 s for calls that are under way.
  stop_grace_period: 45s
  healthcheck:
    test: ["CMD", "ipfs", "--api", "/ip4/127.0.0.1/tcp/5001", "id"]
    interval: 10s
    timeout: 5s
    retries: 12

# A bind mount, because Docker Compose 1 ignores "configs".
x-kubo-settings: &kubo-settings ./docs/production/kubo-settings.sh:/container-init.d/settings.sh:ro

x-peer: &peer
  build: .
  restart: unless-stopped
  # Leaving the cluster takes up to 20 s, closing 3 s more.
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "flotilla", "health", "--alive"]
    interval: 10s
    timeout: 5s
    retries: 12

x-variables: &variables
  CLUSTER_SECRET: ${CLUSTER_SECRET:?set CLUSTER_SECRET to 64 hexadecimal digits, the same for all peers}
  CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9094
  CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9095
  CLUSTER_LISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9096
  CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9097
  CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9098
  # Programs on this host call from Docker's network. Remove this line before you publish a port beyond 127.0.0.1: callers then need a token.
  CLUSTER_FLOTILLA_TRUSTEDNETWORKS: private
  # Collects garbage in the Kubos that kubo-settings.sh has found new. "true" does so in all, and "false" in none.
  CLUSTER_FLOTILLA_AUTOGC: marked
  # Moves copies from full members to empty ones, if the cluster was created with this line.
  CLUSTER_FLOTILLA_AUTOBALANCE: if-new

services:
  kubo0:
    <<: *kubo
    # Nodes outside this host reach the Kubos only through relays. To serve them, publish this port, and open it in your firewall:
    # ports: ["4001:4001", "4001:4001/udp"]
    volumes: [kubo0:/data/ipfs, *kubo-settings]
  kubo1:
    <<: *kubo
    volumes: [kubo1:/data/ipfs, *kubo-settings]
  kubo2:
    <<: *kubo
    volumes: [kubo2:/data/ipfs, *kubo-settings]

  peer0:
    <<: *peer
    depends_on:
      kubo0: { condition: service_healthy }
    environment:
      <<: *variables
      CLUSTER_PEERNAME: peer0
      # With an empty volume, it asks the others before it creates a cluster, because they may have one.
      CLUSTER_PEERADDRESSES: /dns4/peer1/tcp/9096,/dns4/peer2/tcp/9096
      CLUSTER_ANNOUNCEMULTIADDRESS: /dns4/peer0/tcp/9096
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: /dns4/kubo0/tcp/5001
      CLUSTER_GATEWAY_NODEMULTIADDRESS: /dns4/kubo0/tcp/8080
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:9095:9095", "127.0.0.1:9097:9097", "127.0.0.1:9098:9098"]
    volumes: [peer0:/data/flotilla]
  peer1:
    <<: *peer
    command: ["daemon", "--bootstrap", "/dns4/peer0/tcp/9096,/dns4/peer2/tcp/9096"]
    depends_on:
      kubo1: { condition: service_healthy }
    environment:
      <<: *variables
      CLUSTER_PEERNAME: peer1
      CLUSTER_ANNOUNCEMULTIADDRESS: /dns4/peer1/tcp/9096
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: /dns4/kubo1/tcp/5001
      CLUSTER_GATEWAY_NODEMULTIADDRESS: /dns4/kubo1/tcp/8080
    ports: ["127.0.0.1:9104:9094", "127.0.0.1:9105:9095", "127.0.0.1:9107:9097", "127.0.0.1:9108:9098"]
    volumes: [peer1:/data/flotilla]
  peer2:
    <<: *peer
    command: ["daemon", "--bootstrap", "/dns4/peer0/tcp/9096,/dns4/peer1/tcp/9096"]
    depends_on:
      kubo2: { condition: service_healthy }
    environment:
      <<: *variables
      CLUSTER_PEERNAME: peer2
      CLUSTER_ANNOUNCEMULTIADDRESS: /dns4/peer2/tcp/9096
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: /dns4/kubo2/tcp/5001
      CLUSTER_GATEWAY_NODEMULTIADDRESS: /dns4/kubo2/tcp/8080
    ports: ["127.0.0.1:9114:9094", "127.0.0.1:9115:9095", "127.0.0.1:9117:9097", "127.0.0.1:9118:9098"]
    volumes: [peer2:/data/flotilla]

volumes:
  kubo0:
  kubo1:
  kubo2:
  peer0:
  peer1:
  peer2:
