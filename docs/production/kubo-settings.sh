# The image of Kubo runs this before each start: see docker-compose.yml.
# "ipfs config" refuses the repository of an earlier version.
ipfs repo migrate
# Large files can reach distant Kubos sooner than with the default of 1 MiB.
ipfs config --json Internal.Bitswap.MaxOutstandingBytesPerPeer 8388608
