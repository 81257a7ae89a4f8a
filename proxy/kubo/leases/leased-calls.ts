/** Gives a lease to each call that passes to Kubo and may store blocks there, and reads from Kubo's answer what it has stored. */
import type { Lease, LeaseApi } from '../../../src/api/leases.ts'
import { ClusterError } from '../../../src/errors.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { pathText, tryPath } from '../../../src/text/ipfs-path.ts'
import { deadlineExceeded, timeoutMsOf } from '../commands/call.ts'
import { sendFailure } from '../commands/command-answer.ts'
import { type Decision, type FinalDecision, finalDecision } from '../http/connection.ts'
import type { RequestHead } from '../http/head.ts'
import type { Outcome, PassPermit } from '../http/pass-through.ts'
import type { Upstream } from '../http/upstream.ts'
import { contentReadOf } from '../reads/content-read.ts'
import { NamedCids } from './named-cids.ts'
import type { Storing } from './storing-commands.ts'

export interface LeasedCall {
  readonly head: RequestHead
  /** Of the request, decoded. */
  readonly path: string
  readonly storing: Storing
  /** See `LeaseOptions`. */
  readonly prefix: string | undefined
  readonly upstream: Pick<Upstream, 'onOutage'>
  /** Whether Kubo is going to accept this client for the command. */
  readonly isAuthorized: (command: string) => Promise<boolean>
  /** How the call would be served without a lease. It is asked after the wait for one. */
  readonly decide: () => Decision
}

export function leasedCall(leases: LeaseApi, call: LeasedCall): Decision {
  return { kind: 'look up', decide: signal => (call.storing === 'shows mfs' ? showMfs : store)(leases, call, signal) }
}

async function store(leases: LeaseApi, call: LeasedCall, signal: AbortSignal): Promise<FinalDecision> {
  const { storing, prefix } = call
  // These waits come before Kubo gets the call, so they have to end as Kubo would end it.
  using waiting = new AbortScope([signal], { ms: timeoutMsOf(call.head), reason: () => new Error(deadlineExceeded) })
  using _subscription = call.upstream.onOutage(outage => waiting.abort(outage))
  using held = new DisposableStack()
  try {
    const lease = held.use(await leases.lease(storing === 'changes mfs' ? 'mfs' : 'unpinned', { prefix, signal: waiting.signal }))
    const answer = held.use(new StoredByAnswer(lease, storing))
    await fetchLinkedUpload(leases, call, waiting.signal)
    const decision = await finalDecision(call.decide(), signal)
    if (decision.kind === 'serve') return decision
    const own = held.use(decision.permit)
    const ended = held.use(new AbortScope([own?.signal, lease.signal]))
    const permit = held.move()
    const listeners: Pick<PassPermit, 'onContent' | 'onAnswered'> = {
      onContent: bytes => answer.read(bytes),
      onAnswered: outcome => answer.onAnswered(outcome)
    }
    answer.onSent()
    return { ...decision, permit: { ...listeners, signal: ended.signal, [Symbol.dispose]: () => permit.dispose() } }
  } catch (error) {
    if (!(error instanceof ClusterError) && !waiting.signal.aborted) throw error
    const failure: unknown = waiting.signal.reason ?? error
    return { kind: 'serve', serve: async ({ response }) => sendFailure(response, failure) }
  }
}

async function showMfs(leases: LeaseApi, call: LeasedCall, signal: AbortSignal): Promise<FinalDecision> {
  const decision = await finalDecision(call.decide(), signal)
  const isOutsideMfs = tryPath(contentReadOf(call.head, call.path)?.paths[0] ?? '') !== undefined
  if (decision.kind === 'serve' || isOutsideMfs) return decision
  const { permit: own } = decision
  const named = new NamedCids(cid => leases.onShownInMfs(cid))
  const permit: PassPermit = {
    ...(own?.signal && { signal: own.signal }),
    onContent: bytes => named.read(bytes),
    onAnswered: () => named.end(),
    [Symbol.dispose]: () => own?.[Symbol.dispose]()
  }
  return { ...decision, permit }
}

/** `files/cp` fetches only the root of its source. That is enough with one Kubo, which has all that its client has uploaded. */
async function fetchLinkedUpload(leases: LeaseApi, { head, path, isAuthorized }: LeasedCall, signal: AbortSignal): Promise<void> {
  const read = contentReadOf(head, path)
  const parsed = read?.command === 'files/cp' && !read.isOffline ? tryPath(read.paths[0] ?? '') : undefined
  const source = parsed && pathText(parsed)
  if (source === undefined || !(await leases.isUploaded(source)) || !(await isAuthorized('files/cp'))) return
  await leases.fetchWhole(source, { signal })
}

/** Passes the CIDs in Kubo's answer to a lease. Dispose of it before the lease. */
class StoredByAnswer implements Disposable {
  readonly #lease: Lease
  readonly #storing: Storing
  readonly #named = new NamedCids(cid => {
    this.#hasNamed = true
    this.#lease.keep(cid)
  })
  #hasNamed = false
  #state: 'unsent' | 'sent' | Outcome = 'unsent'

  constructor(lease: Lease, storing: Storing) {
    this.#lease = lease
    this.#storing = storing
  }

  onSent(): void {
    this.#state = 'sent'
  }

  read(bytes: Buffer): void {
    // The answer of an unknown command may be endless, and says nothing for certain.
    if (this.#storing !== 'unknown') this.#named.read(bytes)
  }

  onAnswered(outcome: Outcome): void {
    this.#state = outcome
  }

  [Symbol.dispose](): void {
    this.#named.end()
    if (this.#isKnown) this.#lease.markKnown()
  }

  get #isKnown(): boolean {
    if (this.#state === 'unsent' || this.#state === 'refused' || this.#storing === 'changes mfs') return true
    return this.#storing === 'named' && (this.#hasNamed || this.#state !== 'succeeded')
  }
}
