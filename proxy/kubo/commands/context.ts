/** What the function of a command gets, and the steps that several commands share. */
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { followOptionsOf, type ReturnLevel } from '../../../src/api/copy-levels.ts'
import type { LeaseApi } from '../../../src/api/leases.ts'
import { type ClusterError, ignoreNotPinned, isFault, messageOf } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { tryCid } from '../../../src/text/codec.ts'
import { soleCidOf } from '../../../src/text/ipfs-path.ts'
import type { Author, Cid, FetchProgress, Pin } from '../../../src/types.ts'
import { kuboError, type Upstream } from '../http/upstream.ts'
import type { Call } from './call.ts'
import type { CommandAnswer } from './command-answer.ts'
import type { PinHeartbeats } from './heartbeats.ts'
import type { OwnNameMatcher } from './own-names.ts'

/** The context of every command. */
export interface CallContext {
  readonly api: ClusterApi
  /** The client, for the trash. A token is its own author. */
  readonly author: Author
  readonly call: Call
  readonly kubo: KuboForClient
  /** Whether the client may see and change what is Kubo's own. Of tokens, only one that may administer can. */
  readonly mayUseKubo: boolean
  readonly names: OwnNameMatcher
  readonly leases: Pick<LeaseApi, 'awaitUnpins' | 'beforeManualUnpin' | 'afterManualUnpin'>
  /** Runs `dag/resolve` on another member. @throws `outage` if none can */
  readonly resolveElsewhere?: ((query: URLSearchParams, outage: ClusterError) => Promise<unknown>) | undefined
  readonly waitFor: ReturnLevel
  /** Whether a new pin stays if its client leaves before enough peers have it. */
  readonly keepsTrying: boolean
  /** Aborts when the client leaves or its `timeout` is over. */
  readonly signal: AbortSignal
  /** Runs what must be finished after the call has ended. */
  readonly tasks: Pick<Tasks, 'run' | 'signal'>
  readonly log: Log
}

/** The context of a command whose answer the proxy writes. */
export interface CommandContext extends CallContext {
  /** Arguments from the path, the query and the body, in this order. */
  readonly args: readonly string[]
  readonly answer: CommandAnswer
  /** Only a command that waits for copies has them, behind a reverse proxy. */
  readonly heartbeats?: PinHeartbeats | undefined
}

/** Pairs are needed if an option occurs twice. */
type Query = Readonly<Record<string, string>> | URLSearchParams | [string, string][]

export const nameBytesMax = 255
/** No CID begins with a dash, so no line of arguments can be taken for it. */
const boundary = 'arguments'
const argumentsPerChunk = 500

/** Calls Kubo with the secret of the client. */
export class KuboForClient {
  readonly #upstream: Upstream
  readonly #headers: readonly string[]

  constructor(upstream: Upstream, authorization: string | undefined) {
    this.#upstream = upstream
    this.#headers = authorization === undefined || upstream.authorization !== null ? [] : ['Authorization', authorization]
  }

  /** @throws ClusterError `kubo_error` with Kubo's message, `kubo_unreachable` */
  json(command: string, query: Query, signal: AbortSignal): Promise<unknown> {
    return this.#upstream.json(command, { query: new URLSearchParams(query), headers: this.#headers, signal })
  }

  text(command: string, query: Query, signal: AbortSignal): Promise<string> {
    return this.#upstream.text(command, { query: new URLSearchParams(query), headers: this.#headers, signal })
  }

  lines(command: string, query: Readonly<Record<string, string>>, signal: AbortSignal): AsyncGenerator<unknown, void, undefined> {
    return this.#upstream.lines(command, { query: new URLSearchParams(query), headers: this.#headers, signal })
  }

  /** As {@link lines}, with any number of further arguments. They are sent as the lines of a form, as `ipfs` sends its standard input. */
  async *linesForArguments(
    command: string,
    query: Readonly<Record<string, string>>,
    args: AsyncIterable<Cid>,
    signal: AbortSignal
  ): AsyncGenerator<unknown, void, undefined> {
    using call = new AbortScope([signal])
    using _subscription = this.#upstream.onOutage(outage => call.abort(outage))
    const type = `multipart/form-data; boundary=${boundary}`
    const options = { query: new URLSearchParams(query), type, headers: this.#headers, signal: call.signal }
    using upload = await this.#upstream.upload(command, argumentForm(args, call), options)
    yield* upload.values
  }
}

/** @param call is aborted with the error of `args`, which says more than Kubo's error about the form */
async function* argumentForm(args: AsyncIterable<Cid>, call: AbortScope): AsyncGenerator<string, void, undefined> {
  yield `--${boundary}\r\nContent-Disposition: form-data; name="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
  try {
    for await (const some of batches(args, argumentsPerChunk)) yield `${some.join('\n')}\n`
  } catch (error) {
    return call.abort(error)
  }
  yield `\r\n--${boundary}--\r\n`
}

/**
 * Kubo for a token with a prefix. Kubo's pins also belong to other clients, so this token may neither list nor remove them. Resolving a
 * path and announcing its own pin reveal and change nothing of theirs.
 */
export class KuboForPrefixToken extends KuboForClient {
  override async json(...call: Parameters<KuboForClient['json']>): Promise<unknown> {
    const [command] = call
    if (command !== 'dag/resolve' && command !== 'pin/update')
      throw kuboError(command === 'pin/ls' ? 'the CID is not pinned' : 'not pinned or pinned indirectly')
    return super.json(...call)
  }

  override async text(): Promise<string> {
    throw kuboError('not allowed with this token')
  }

  override async *lines(): AsyncGenerator<unknown, void, undefined> {}

  override async *linesForArguments(): AsyncGenerator<unknown, void, undefined> {}
}

/** The CID that an argument names. Kubo resolves paths, and its error is the one that the client gets. */
export async function resolveArgument(
  { kubo, resolveElsewhere, names, call, signal }: Pick<CommandContext, 'kubo' | 'resolveElsewhere' | 'names' | 'call' | 'signal'>,
  given: string
): Promise<Cid> {
  const bare = tryCid(given)
  if (bare !== undefined) return bare
  const argument = names.pathOf(given) ?? given
  const root = soleCidOf(argument)
  if (root !== undefined) return root
  const offline: Record<string, string> = call.isOffline ? { offline: 'true' } : {}
  const query = { arg: argument, ...offline }
  const failOver = (error: unknown) =>
    resolveElsewhere && isFault(error, 'kubo_unreachable') ? resolveElsewhere(new URLSearchParams(query), error) : Promise.reject(error)
  const answer = (await kubo.json('dag/resolve', query, signal).catch(failOver)) as { Cid?: { '/'?: string } } | undefined
  const cid = tryCid(answer?.Cid?.['/'] ?? '')
  if (cid === undefined) throw kuboError(`invalid path "${argument}"`)
  return cid
}

/** The option `name`. @throws ClusterError with Kubo's message if it is too long */
export function nameOptionOf(call: Call): string {
  const name = call.text('name') ?? ''
  const bytes = Buffer.byteLength(name)
  if (bytes > nameBytesMax) throw kuboError(`pin name is ${bytes} bytes (max ${nameBytesMax} bytes)`)
  return name
}

/** The pin in the cluster's pinset; `undefined` if there is none. */
export function pinOf({ api, signal }: Pick<CommandContext, 'api' | 'signal'>, cid: Cid): Promise<Pin | undefined> {
  return api.allocation(cid, { signal }).catch(ignoreNotPinned)
}

/** Whether this peer's Kubo has a pin that the peer has not made, and that the cluster lacks. */
export async function isManualPin({ api, signal }: Pick<CommandContext, 'api' | 'signal'>, cid: Cid): Promise<boolean> {
  const { manualPinPeers = [] } = await api.status(cid, { local: true, manual: true, signal })
  return manualPinPeers.length > 0
}

/**
 * What to append to Kubo's error about a missing pin, if this Kubo alone has that pin; otherwise empty. It ends as the error of `pin/ls`
 * does, because a client may match either end of that message.
 */
export async function manualPinRemedy(context: Pick<CommandContext, 'api' | 'signal'>, cid: Cid): Promise<string> {
  if (!(await isManualPin(context, cid))) return ''
  return `: run "ipfs pin add ${cid}" through this proxy first, because it is a manual pin of this Kubo, and in the cluster it is not pinned`
}

/** Waits until the pin has the copies that `waitFor` demands. */
export async function waitForPeers(
  { api, waitFor, heartbeats, signal }: Pick<CommandContext, 'api' | 'waitFor' | 'heartbeats' | 'signal'>,
  cid: Cid,
  onProgress?: (progress: FetchProgress) => void
): Promise<void> {
  if (waitFor === 'committed') return heartbeats?.allow()
  let hasMajority = false
  try {
    for await (const progress of api.follow(cid, { ...followOptionsOf(waitFor), isBlind: onProgress === undefined, signal })) {
      hasMajority = progress.hasMajority ?? false
      heartbeats?.onProgress(cid, progress)
      onProgress?.(progress)
    }
  } catch (error) {
    // The pin has succeeded by then, so a client that leaves must not cause a rollback.
    if (!(hasMajority && signal.aborted)) throw error
  }
}

/** Adds the prefix of Kubo's pin errors, which some tools look for. */
export function pinError(error: unknown): unknown {
  const message = messageOf(error)
  return isFault(error, 'pin_failed') && !message.startsWith('pin: ') ? kuboError(`pin: ${message}`) : error
}
