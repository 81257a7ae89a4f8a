/**
 * Decides who answers a read, so that it takes no space here: this peer's Kubo if it has a copy, otherwise a holder. If no holder answers,
 * this Kubo fetches the content, as long as it has room.
 */
import type { FailoverApi } from '../../../src/api/proxy-failover.ts'
import type { ReadPermit } from '../../../src/api/read-permits.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import type { HttpCall } from '../../../src/runtime/http-call.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Gate } from '../access/gate.ts'
import type { Ports } from '../access/origins.ts'
import { CommandAnswer } from '../commands/command-answer.ts'
import type { CommandRunner } from '../commands/command-runner.ts'
import type { MemberRelay } from '../failover/member-relay.ts'
import { relayableCall } from '../failover/relayed-request.ts'
import type { Exchange } from '../http/exchange.ts'
import { headerOf, type RequestHead } from '../http/head.ts'
import { changedQuery, splitTarget } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { type ContentRead, offlineOptions } from './content-read.ts'
import { HolderRead, ownKubo, type Source } from './holder-read.ts'
import { ReadTimeout } from './read-timeout.ts'

interface ReadRouterParts {
  readonly cluster: Pick<FailoverApi, 'hasCopies' | 'holdersForRead' | 'admitRead'>
  readonly relay: Pick<MemberRelay, 'askHolder'>
  readonly upstream: Pick<Upstream, 'send' | 'host'>
}

/** A client that has passed the proxy's own checks. */
interface ReadClient {
  readonly runner: Pick<CommandRunner, 'gate' | 'translate'>
  readonly ports: Ports
  readonly address: string
  readonly hasToken: boolean
  /** Another member has relayed the call. */
  readonly isMember: boolean
  readonly exchange: Exchange
}

/** A read that is left to this peer's Kubo. */
export interface OwnRead {
  readonly head: RequestHead
  /** It is needed if Kubo may have to fetch. The caller disposes of it. */
  readonly permit?: ReadPermit | undefined
}

export class ReadRouter {
  readonly #parts: ReadRouterParts

  constructor(parts: ReadRouterParts) {
    this.#parts = parts
  }

  /**
   * Has a holder answer the read, or refuses it, unless it is for this peer's Kubo.
   * @param head with the cluster's names resolved
   * @returns `undefined` if the client has its response
   */
  async route(head: RequestHead, read: ContentRead, client: ReadClient): Promise<OwnRead | undefined> {
    const { cluster } = this.#parts
    if (await cluster.hasCopies(read.paths)) return { head }
    if (await this.#askHolders(head, read, client)) return undefined
    try {
      const permit = await cluster.admitRead(read.paths, read)
      return { head: permit?.mustBeOffline ? offline(head) : head, permit }
    } catch (error) {
      if (!isFault(error, 'refused')) throw error
      return void refuse(error, await accessOf(head, read, client), client)
    }
  }

  /** @returns whether the client has its response */
  async #askHolders(head: RequestHead, read: ContentRead, client: ReadClient): Promise<boolean> {
    const { cluster, relay } = this.#parts
    if (client.isMember || !read.isForAnyKubo || relayableCall(head) === undefined) return false
    const timeout = new ReadTimeout(read.timeoutMs)
    const findHolders = async (signal: AbortSignal): Promise<readonly PeerId[]> => {
      using limit = new AbortScope([signal], { ms: timeout.silenceMs })
      return await cluster.holdersForRead(read.paths, { canBeContinued: read.continuation !== 'none', signal: limit.signal })
    }
    const holders = await findHolders(client.exchange.signal)
    const access = holders.length > 0 ? await accessOf(head, read, client) : undefined
    // This Kubo refuses such a client itself, in its own words.
    if (access === undefined || access.refusal !== null) return false
    const { address, hasToken, runner, ports } = client
    const ask = (source: Source, target: string, signal: AbortSignal): Promise<HttpCall | undefined> =>
      source === ownKubo
        ? this.#askOwnKubo(runner.translate({ ...head, target }, ports).head, read, signal)
        : relay.askHolder(source, { ...head, target }, { address, hasToken, signal })
    return new HolderRead({ ask, findHolders }, { holders, target: head.target, read, timeout, cors: access.cors }).serve(client.exchange)
  }

  /** @param signal ends the call and its permit. It must abort also after a complete answer */
  async #askOwnKubo({ target, headers }: RequestHead, read: ContentRead, signal: AbortSignal): Promise<HttpCall | undefined> {
    const { cluster, upstream } = this.#parts
    const permit = await cluster.admitRead(read.paths, read)
    // A full Kubo would only report the first block that it lacks, and that must not end the wait for a holder.
    if (permit?.mustBeOffline || signal.aborted) return void permit?.[Symbol.dispose]()
    signal.addEventListener('abort', () => permit?.[Symbol.dispose]())
    // Of the client's headers only the secret is sent, because the others may name an origin.
    const secret = headerOf(headers, 'authorization')
    const sent = ['Host', upstream.host ?? 'kubo', ...(secret === undefined ? [] : ['Authorization', secret])]
    const call = upstream.send({ method: 'POST', path: target, headers: sent }, signal)
    permit?.signal.addEventListener('abort', () => call.abort(permit.signal.reason))
    return call
  }
}

type Access = Awaited<ReturnType<Gate['check']>>

/** `undefined` if Kubo cannot be asked. */
function accessOf({ headers }: RequestHead, { command }: ContentRead, { runner, ports }: ReadClient): Promise<Access | undefined> {
  return runner.gate.check(command, headers, ports).catch(() => undefined)
}

/** As with Kubo, an unauthorized client learns only that it is unauthorized. */
function refuse(error: ClusterError, access: Access | undefined, { exchange: { response }, isMember }: ReadClient): void {
  // The status of this fault makes a member ask the next one.
  const failure = isMember ? new ClusterError({ code: 'kubo_unreachable' }, error.message) : error
  if (access?.refusal) response.send(access.refusal.status, access.refusal.headers, access.refusal.body)
  else new CommandAnswer(response, { format: 'json', isStream: false, headers: access?.cors ?? [] }).fail(failure)
}

function offline(head: RequestHead): RequestHead {
  const { path, query } = splitTarget(head.target)
  return { ...head, target: `${path}?${changedQuery(query, offlineOptions, [['offline', 'true']])}` }
}
