/** What a peer remembers of its cluster outside the data folder, so that it founds no new one if that folder is lost. */
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'

export interface MembershipRecord {
  /** The path, for messages. */
  readonly file: string
  /** The addresses of the other members when this peer last ran. `undefined` if it has never been a member. */
  readonly addresses: readonly Multiaddr[] | undefined
  save(addresses: readonly Multiaddr[]): Promise<void>
  remove(): Promise<void>
}

/** Keeps the record up to date. */
export function membershipWorker(
  record: MembershipRecord,
  { self, consensus }: { readonly self: PeerId; readonly consensus: Pick<Consensus, 'members' | 'onChange'> }
): Worker<Disposable> {
  const wakeup = new Wakeup()
  return {
    name: 'membership record',
    intervalMs: 3_600_000,
    wakeup,
    setUp: () => consensus.onChange(() => wakeup.wake()),
    work: () => record.save(consensus.members.flatMap(({ id, addresses }) => (id === self ? [] : addresses))),
    tearDown: subscription => subscription[Symbol.dispose]()
  }
}

export function whyNoFounder({ file }: Pick<MembershipRecord, 'file'>): string {
  return `this peer has been a member of a cluster, but its data folder is empty, so it founds no new one: mount or restore that folder, or join a running member with --bootstrap ADDRESS. To begin a new cluster without pins, delete ${file}`
}
