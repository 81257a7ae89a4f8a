/** Replacements for single calls of a real peer, for answers and errors that are costly to provoke: `cluster.pin = rejecting(error)`. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { Overview, PeerHealth } from '../../src/types.ts'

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
