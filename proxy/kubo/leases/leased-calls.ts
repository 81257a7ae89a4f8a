/** Gives a lease to each call that passes to Kubo and may store blocks there, and reads from Kubo's answer what it has stored. */
import type { Lease, LeaseApi } from '../../../src/api/leases.ts'
import { ClusterError } from '../../../src/errors.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { pathText, tryPath } from '../../../src/text/ipfs-path.ts'
import { deadlineExceeded, timeoutMsOf } from '../commands/call.ts'
import { sendFailure } from '../commands/command-answer.ts'
import type { Exchange } from '../http/exchange.ts'
import type { Outcome, PassListener } from '../http/pass-through.ts'
import type { Upstream } from '../http/upstream.ts'
import { contentReadOf } from '../reads/content-read.ts'
import { NamedCids } from './named-cids.ts'
import type { Storing } from './storing-commands.ts'

export interface LeasedCall {
  readonly exchange: Exchange
  /** Of the request, decoded. */
  readonly path: string
  readonly storing: Storing
  /** See `LeaseOptions`. */
  readonly prefix: string | undefined
  readonly upstream: Pick<Upstream, 'onOutage'>
  /** Whether Kubo is going to accept this client for the command. */
  readonly isAuthorized: (command: string) => Promise<boolean>
  /** Serves the call as if it had no lease. `listener` hears nothing unless the call passes to this Kubo. */
  readonly serve: (listener?: PassListener) => Promise<void>
}

export function serveLeased(leases: LeaseApi, call: LeasedCall): Promise<void> {
  return call.storing === 'shows mfs' ? showMfs(leases, call) : store(leases, call)
}

async function store(leases: LeaseApi, call: LeasedCall): Promise<void> {
  const { exchange, storing, prefix } = call
  // These waits come before Kubo gets the call, so they have to end as Kubo would end it.
  using waiting = new AbortScope([exchange.signal], { ms: timeoutMsOf(exchange.head), reason: () => new Error(deadlineExceeded) })
  using _subscription = call.upstream.onOutage(outage => waiting.abort(outage))
  using held = new DisposableStack()
  let answer: StoredByAnswer
  try {
    const lease = held.use(await leases.lease(storing === 'changes mfs' ? 'mfs' : 'unpinned', { prefix, signal: waiting.signal }))
    answer = held.use(new StoredByAnswer(lease, storing))
    await fetchLinkedUpload(leases, call, waiting.signal)
  } catch (error) {
    if (!(error instanceof ClusterError) && !waiting.signal.aborted) throw error
    return sendFailure(exchange.response, waiting.signal.reason ?? error)
  }
  await call.serve(answer)
}

function showMfs(leases: LeaseApi, { exchange, path, serve }: LeasedCall): Promise<void> {
  const isOutsideMfs = tryPath(contentReadOf(exchange.head, path)?.paths[0] ?? '') !== undefined
  if (isOutsideMfs) return serve()
  const named = new NamedCids(cid => leases.onShownInMfs(cid))
  return serve({ onContent: bytes => named.read(bytes), onAnswered: () => named.end() })
}

/** `files/cp` fetches only the root of its source. That is enough with one Kubo, which has all that its client has uploaded. */
async function fetchLinkedUpload(leases: LeaseApi, { exchange, path, isAuthorized }: LeasedCall, signal: AbortSignal): Promise<void> {
  const read = contentReadOf(exchange.head, path)
  const parsed = read?.command === 'files/cp' && !read.isOffline ? tryPath(read.paths[0] ?? '') : undefined
  const source = parsed && pathText(parsed)
  if (source === undefined || !(await leases.isUploaded(source)) || !(await isAuthorized('files/cp'))) return
  await leases.fetchWhole(source, { signal })
}

/** Passes the CIDs in Kubo's answer to a lease. Dispose of it before the lease. */
class StoredByAnswer implements PassListener, Disposable {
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

  get signal(): AbortSignal {
    return this.#lease.signal
  }

  onSent(): void {
    this.#state = 'sent'
  }

  onContent(bytes: Buffer): void {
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
