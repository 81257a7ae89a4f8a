/**
 * The barrier of the tests on real daemons. A call returns once a majority has its change in the log, and a peer is ready before it has the
 * reports of the others. A test that goes on at once may therefore read old state on a follower, see a pin refused for lack of peers, or
 * kill a holder whose copy the others do not know of yet.
 */
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { messageOf } from '../../src/errors.ts'
import { until } from './until.ts'

/** A peer with its client, or with a method that opens one. */
interface Member {
  readonly client: FlotillaClient | (() => FlotillaClient)
}

export interface SettledOptions {
  /** Waits neither for Kubos nor for copies: for peers without a working Kubo, and for pins that cannot be fetched. */
  readonly ignoresKubos?: boolean
  readonly timeoutMs?: number
}

/**
 * Waits until every member has applied the changes agreed so far, and has a report that each other member made after applying them. By these
 * reports every Kubo works, and no copy is queued or being fetched.
 *
 * @param members all members of the cluster. They may still be starting
 * @throws Error that says what a member still lacks after the timeout
 */
export async function settled(
  members: readonly Member[],
  { ignoresKubos = false, timeoutMs = 60_000 }: SettledOptions = {}
): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const clients = members.map(member => (typeof member.client === 'function' ? opened.use(member.client()) : member.client))
  const checks = clients.map(client => checkOf(client, { count: clients.length, ignoresKubos }))
  let reasons: (string | undefined)[] = []
  const isSettled = async () => {
    reasons = await Promise.all(checks.map(check => check().catch(messageOf)))
    return reasons.every(reason => reason === undefined)
  }
  await until('the cluster settles', isSettled, timeoutMs).catch(error => {
    throw new Error([messageOf(error), ...reasons.map((reason = 'settled', number) => `member ${number}: ${reason}`)].join('\n'))
  })
}

/** @returns a function that says why this member is not settled, or `undefined` once it is */
function checkOf(client: FlotillaClient, { count, ignoresKubos }: { count: number; ignoresKubos: boolean }) {
  // It is read only once, because reports never catch up with a test that keeps writing.
  let wantedIndex: number | undefined
  return async (): Promise<string | undefined> => {
    // A linearizable read returns once this member has applied all that is agreed.
    await Array.fromAsync(client.allocations({ consistency: 'linearizable', limit: 1 }))
    const { peers, voters } = await client.overview()
    if (peers.length !== count) return `it knows ${peers.length} members, not ${count}`
    // With etcd no peer votes.
    if (voters > 0 && voters < count) return `only ${voters} members vote`
    wantedIndex ??= Math.max(...peers.map(({ appliedIndex }) => appliedIndex ?? 0))
    for (const { name, appliedIndex, kuboError, freeBytes, queued, pinning } of peers) {
      if (appliedIndex === null || appliedIndex < wantedIndex) return `it has no current report of ${name}`
      if (ignoresKubos) continue
      if (kuboError !== '' || freeBytes === null) return `the Kubo of ${name} has not answered. ${kuboError}`
      if (queued + pinning > 0) return `${name} still has ${queued + pinning} copies to fetch`
    }
    return undefined
  }
}
