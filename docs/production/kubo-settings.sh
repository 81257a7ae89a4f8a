# The image of Kubo runs this before each start: see docker-compose.yml.
# "ipfs config" refuses the repository of an earlier version.
ipfs repo migrate
# Kubo's default limit is soon reached. A limit that you have set stays.
[ "$(ipfs config Datastore.StorageMax)" != 10GB ] || ipfs config Datastore.StorageMax 100GB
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
# Kubo syncs neither a new repository nor its configuration, so a power cut could leave them empty.
sync -f "$IPFS_PATH"
