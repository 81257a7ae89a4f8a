/** Replacements for single calls of a real peer, for answers and errors that are costly to provoke: `cluster.pin = rejecting(error)`. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { denyStateOf, type PeerDenyState } from '../../src/api/takedown.ts'
import type { Overview, PeerHealth, PeerId } from '../../src/types.ts'

export function rejecting(error: Error): () => Promise<never> {
  return () => Promise.reject(error)
}

/** A call whose stream fails before its first item. */
export function failingStream(error: Error): () => AsyncIterable<never> {
  return () => ({ [Symbol.asyncIterator]: () => ({ next: rejecting(error) }) })
}

/** As `call`, but its stream fails after the first item. */
export function failingLate<Args extends unknown[], Item>(call: (...args: Args) => AsyncIterable<Item>, error: Error): typeof call {
  return async function* (...args) {
    for await (const item of call(...args)) {
      yield item
      throw error
    }
  }
}

/** Makes lists and exports of pins fail after their first pin, until the result is disposed of. */
export function failListsLate(api: ClusterApi, error: Error): Disposable {
  const { allocations, exportState } = api
  api.allocations = failingLate(allocations, error)
  api.exportState = async options => {
    const state = await exportState(options)
    return { ...state, pins: failingLate(() => state.pins, error)() }
  }
  return { [Symbol.dispose]: () => void Object.assign(api, { allocations, exportState }) }
}

/** Replaces fields of every later overview. @param peers replaces fields of its peers, in their order */
export function changeOverview(api: ClusterApi, fields: Partial<Overview>, peers: readonly Partial<PeerHealth>[] = []): void {
  const { overview } = api
  api.overview = async options => {
    const real = await overview(options)
    return { ...real, peers: real.peers.map((peer, at) => ({ ...peer, ...peers[at] })), ...fields }
  }
}

/** Replaces fields of the peers, in their order, in the overview and in the change feed. The dashboard reads them from both. */
export function changePeers(api: ClusterApi, peers: readonly Partial<PeerHealth>[]): void {
  changeOverview(api, {}, peers)
  const { feed } = api
  const changed = (peer: PeerHealth, at: number): PeerHealth => ({ ...peer, ...peers[at] })
  api.feed = async function* (options) {
    for await (const page of feed(options))
      yield { ...page, items: page.items.map(item => (item.kind === 'peers' ? { ...item, peers: item.peers.map(changed) } : item)) }
  }
}

/** `FakeKubo` removes no blocks, so the returned map says what each peer reports for every deny rule. The default is `removed`. */
export function reportDenyStates(api: ClusterApi): Map<PeerId, Partial<PeerDenyState>> {
  const { denyRules } = api
  const states = new Map<PeerId, Partial<PeerDenyState>>()
  api.denyRules = async function* (options) {
    for await (const rule of denyRules(options)) {
      const peers = rule.peers.map(peer => ({ ...peer, state: 'removed' as const, detail: '', keptBy: [], ...states.get(peer.peer) }))
      yield { ...rule, state: denyStateOf(peers), peers }
    }
  }
  return states
}

/** Ends every feed after its first page, for tests that read the whole answer of each route. */
export function endFeeds(api: ClusterApi): void {
  const { feed } = api
  api.feed = async function* (options) {
    for await (const page of feed(options)) return yield page
  }
}

/** Counts the calls of `follow` that have not ended. */
export function watchFollows(api: ClusterApi): { readonly open: number } {
  const { follow } = api
  const follows = { open: 0 }
  api.follow = async function* (...args) {
    follows.open++
    try {
      yield* follow(...args)
    } finally {
      follows.open--
    }
  }
  return follows
}
