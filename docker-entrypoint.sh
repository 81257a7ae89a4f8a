#!/bin/sh
# `flotilla` in a container, also for `docker exec`: it runs as the user node, to whom all files of a peer belong.
set -e
# "docker run --env-file" keeps quotes, and files of Windows end their lines with a carriage return. The program reads its variables alike.
plain () { printf %s "$1" | tr -d '\r' | sed "s/^\"\(.*\)\"$/\1/; s/^'\(.*\)'$/\1/"; }
FLOTILLA_PATH=$(plain "${FLOTILLA_PATH:-$IPFS_CLUSTER_PATH}")
# The image makes no /data/ipfs-cluster: if it is there, the volume of a compose file for ipfs-cluster is mounted at it.
if [ -z "$FLOTILLA_PATH" ]; then
  if [ -d /data/ipfs-cluster ] && [ ! -f /data/flotilla/service.json ]; then FLOTILLA_PATH=/data/ipfs-cluster
  else FLOTILLA_PATH=/data/flotilla
  fi
fi
export FLOTILLA_PATH FLOTILLA_IN_CONTAINER=true
if [ "$(id -u)" = 0 ]; then
  if [ "$1" = daemon ]; then
    mkdir -p "$FLOTILLA_PATH"
    # A folder that Docker has made for a volume belongs to root. A file that is mounted read-only keeps its owner, and may be readable all the same.
    find "$FLOTILLA_PATH" ! -user node -exec chown node:node {} + || true
  fi
  exec setpriv --reuid=node --regid=node --init-groups "$0" "$@"
fi
# The first start of a volume writes what is missing: a mounted service.json is kept, and gets an identity beside it.
# Variables stay out of the file, or they would remain in force after they were removed.
if [ "$1" = daemon ] && ! { [ -f "$FLOTILLA_PATH/service.json" ] && [ -f "$FLOTILLA_PATH/identity.json" ]; }; then
  # A service.json of an early ipfs-cluster has the identity in it, and needs no other.
  flotilla init --without-variables || [ -f "$FLOTILLA_PATH/service.json" ]
fi
exec /opt/flotilla/cli/bin.js "$@"
