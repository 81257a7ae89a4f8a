/** A swarm whose nodes are all models of Kubo. */
import type { ModelKubo, Swarm } from './model-kubo.ts'

/** A node gives its blocks to those that are connected to it, or to all if it is public. */
export function swarmOf(kubos: () => readonly ModelKubo[]): Swarm {
  const answering = () => kubos().filter(({ isUp, isFrozen }) => isUp && !isFrozen)
  const providers: Swarm['providers'] = (self, block) =>
    answering()
      .filter(other => (other.isPublic || self.connections.has(other.id)) && other.canRead(block))
      .map(({ id }) => id)
  return {
    providers,
    canFetch: (self, block) => providers(self, block).length > 0,
    addressOf: id => `/dns4/${id}/tcp/4001`,
    dial(self, id) {
      const other = answering().find(one => one.id === id)
      other?.connections.add(self.id)
      return other !== undefined
    },
    hangUp(self, id) {
      const other = kubos().find(one => one.id === id)
      other?.connections.delete(self.id)
    }
  }
}
