/** What customers and their programs do, on one cluster of two peers with real Kubos. */
// It comes first, because it counts all pins of the cluster.
import './two-peers/pinning-service.ts'
import './two-peers/quotas.ts'
import './two-peers/tokens.ts'
import './two-peers/trash-commands.ts'
import './two-peers/undecodable.ts'

// Covers: cluster/features/customers, cluster/features/trash, cluster/features/search, proxy/pinning, cli/commands/trash
