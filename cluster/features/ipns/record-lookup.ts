/** Looks up IPNS records in the network, through the Kubo of this peer or of another member. */
import { z } from 'zod'
import { ClusterError, isFault, tryParse } from '../../../src/errors.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Blocks } from '../../kubo/blocks.ts'
import type { KuboNames } from '../../kubo/kubo-names.ts'
import { type Decoded, endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import { type RecordData, verifiedRecord } from './ipns-record.ts'

export interface RecordLookupParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly blocks: Pick<Blocks, 'getName'>
  readonly kubo: Pick<KuboNames, 'hasRouting'>
  /** The members that look after the record of a name, in order. */
  readonly keepersOf: (ipns: string) => readonly PeerId[]
  /** A record of somebody else that this peer has seen for a name of the cluster. */
  readonly foreignRecord: (ipns: string) => Uint8Array | undefined
}

/** `missing`: Kubo has found no valid record. `unrouted`: it is not meant to find any. `unknown`: it has not answered in time. */
export type Sighting = { readonly kind: 'found'; readonly bytes: Uint8Array } | { readonly kind: 'missing' | 'unrouted' | 'unknown' }

/** A search of the public DHT can take most of this timeout. */
const searchMs = 60_000
/** The timeout of a quick lookup is as long as a deploy can afford to wait. */
const glanceMs = 2_000
/** Kubos that search for a name which moves in. */
const searchersMax = 3
const unknown = { kind: 'unknown' } as const
const recordBytes = z.custom<Uint8Array>(value => value instanceof Uint8Array)

const lookUp = endpoint('publishing/record', {
  request: z.object({ ipns: z.string().regex(/^k[0-9a-z]{1,120}$/), ms: z.int().min(0).max(searchMs) }),
  response: z.object({
    sighting: z.union([
      z.object({ kind: z.literal('found'), bytes: recordBytes }),
      z.object({ kind: z.enum(['missing', 'unrouted', 'unknown']) })
    ]),
    foreign: recordBytes.nullable()
  }),
  timeoutMs: ({ ms }) => ms + 1_000
})
type Answer = Decoded<typeof lookUp.response>

export class RecordLookup {
  readonly #parts: RecordLookupParts

  constructor(parts: RecordLookupParts) {
    this.#parts = parts
  }

  /** Answers other members. */
  start(): void {
    lookUp.serve(this.#parts.rpc, async ({ ipns, ms }, { signal }) => ({
      sighting: await this.#askKubo(ipns, { ms, signal }),
      foreign: this.#parts.foreignRecord(ipns) ?? null
    }))
  }

  /** What the Kubo of `peer` finds. The signature is not verified. */
  async at(peer: PeerId, ipns: string, { signal }: Abortable): Promise<Sighting> {
    return (await this.#ask(peer, { ipns, ms: searchMs }, { signal })).sighting
  }

  /**
   * The record with the highest sequence number, for a name that moves in. Expired records are not found.
   * @throws ClusterError `kubo_unreachable` if no Kubo has finished its search
   */
  async search(ipns: string, { signal }: Abortable = {}): Promise<RecordData | undefined> {
    const { keepersOf, rpc } = this.#parts
    const peers = [...new Set([rpc.self, ...keepersOf(ipns)])].slice(0, searchersMax)
    const answers = await Promise.all(peers.map(peer => this.#ask(peer, { ipns, ms: searchMs }, { signal })))
    if (answers.every(({ sighting }) => sighting.kind === 'unknown'))
      throw new ClusterError({ code: 'kubo_unreachable' }, `no Kubo could look up ${ipns}: try again, or give its last sequence number`)
    return highestOf(ipns, answers)
  }

  /**
   * The highest sequence number that is known without a long wait, to sign above it: of what the last check of the name has seen, and of
   * what Kubo finds within two seconds.
   */
  async knownSequence(ipns: string, { signal }: Abortable = {}): Promise<number | undefined> {
    const { keepersOf, rpc } = this.#parts
    const peers = [...new Set([rpc.self, keepersOf(ipns)[0] ?? rpc.self])]
    const answers = await Promise.all(peers.map(peer => this.#ask(peer, { ipns, ms: peer === rpc.self ? glanceMs : 0 }, { signal })))
    return highestOf(ipns, answers)?.sequence
  }

  #ask(peer: PeerId, request: Decoded<typeof lookUp.request>, { signal }: Abortable): Promise<Answer> {
    return lookUp.callOr(this.#parts.rpc, peer, request, { signal, fallback: () => ({ sighting: unknown, foreign: null }) })
  }

  async #askKubo(ipns: string, { ms, signal }: { readonly ms: number } & Abortable): Promise<Sighting> {
    if (ms === 0) return unknown
    const { blocks, kubo } = this.#parts
    using limit = new AbortScope([signal], { ms })
    try {
      return { kind: 'found', bytes: await blocks.getName(ipns, limit) }
    } catch (error) {
      if (isUnrouted(error)) return { kind: 'unrouted' }
      // Kubo's errors differ only in their text.
      if (!(error instanceof KuboError && error.hasCommandFailed && /not found|failed to find any peer/.test(error.message))) return unknown
      return kubo.hasRouting(limit).then(
        hasRouting => ({ kind: hasRouting ? 'missing' : 'unrouted' }),
        () => unknown
      )
    }
  }
}

/** Whether the node runs offline, or has no commands for IPNS, like the built-in one of `flotilla up`. */
export function isUnrouted(error: unknown): boolean {
  return isFault(error, 'kubo_error') && ([404, 501].includes(error.fault.status) || /must be run in online mode/.test(error.message))
}

function highestOf(ipns: string, answers: readonly Answer[]): RecordData | undefined {
  return answers
    .flatMap(({ sighting, foreign }) => [...(sighting.kind === 'found' ? [sighting.bytes] : []), ...(foreign ? [foreign] : [])])
    .flatMap(bytes => tryParse(() => verifiedRecord(ipns, bytes)) ?? [])
    .sort((one, other) => other.sequence - one.sequence)[0]
}
