/** What the commands of the built-in node work with. */
import type { NodeBlocks } from './blocks.ts'
import type { NodeNeighbours } from './neighbours.ts'
import type { Store } from './store.ts'

export interface NodeParts {
  readonly folder: string
  readonly store: Store
  readonly blocks: NodeBlocks
  readonly neighbours: NodeNeighbours
  readonly id: string
  /** `/ip4/127.0.0.1/tcp/<port>/http/p2p/<peer id>` */
  readonly address: string
}
