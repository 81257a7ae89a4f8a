/**
 * Decides who answers a read, so that it takes no space here: this peer's Kubo if it has a copy, otherwise a holder. If no holder answers,
 * this Kubo fetches the content, as long as it has room.
 */
import type { FailoverApi } from '../../../src/api/proxy-failover.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Gate } from '../access/gate.ts'
import type { Ports } from '../access/origins.ts'
import { CommandAnswer } from '../commands/command-answer.ts'
import type { CommandRunner } from '../commands/command-runner.ts'
import type { MemberRelay } from '../failover/member-relay.ts'
import type { MemberResponse } from '../failover/member-response.ts'
import { relayableCall } from '../failover/relayed-request.ts'
import type { FinalDecision, Serve } from '../http/connection.ts'
import { type RequestHead, withTarget } from '../http/head.ts'
import { changedQuery, splitTarget } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { type ContentRead, offlineOptions } from './content-read.ts'
import { HolderRead, ownKubo, type Source } from './holder-read.ts'
import { askOwnKubo } from './own-kubo.ts'
import { ReadTimeout } from './read-timeout.ts'

interface ReadRouterParts {
  readonly cluster: Pick<FailoverApi, 'hasCopies' | 'holdersForRead' | 'admitRead'>
  readonly relay: Pick<MemberRelay, 'askHolder'>
  readonly upstream: Pick<Upstream, 'connect' | 'host'>
}

/** A client that has passed the proxy's own checks. */
interface ReadClient {
  readonly runner: Pick<CommandRunner, 'gate' | 'pass'>
  readonly ports: Ports
  readonly address: string
  readonly hasToken: boolean
  /** Another member has relayed the call. */
  readonly isMember: boolean
  /** Aborts when the client leaves. */
  readonly signal: AbortSignal
}

export class ReadRouter {
  readonly #parts: ReadRouterParts

  constructor(parts: ReadRouterParts) {
    this.#parts = parts
  }

  /** @param head with the cluster's names resolved */
  async decide(head: RequestHead, read: ContentRead, client: ReadClient): Promise<FinalDecision> {
    const { cluster } = this.#parts
    const { runner, ports } = client
    if (await cluster.hasCopies(read.paths)) return runner.pass(head, ports)
    const serve = await this.#askHolders(head, read, client)
    if (serve !== undefined) return { kind: 'serve', serve }
    try {
      const permit = await cluster.admitRead(read.paths, read)
      return { ...runner.pass(permit?.mustBeOffline ? offline(head) : head, ports), permit }
    } catch (error) {
      if (!isFault(error, 'refused')) throw error
      return { kind: 'serve', serve: refusal(error, await accessOf(head, read, client), client) }
    }
  }

  async #askHolders(head: RequestHead, read: ContentRead, client: ReadClient): Promise<Serve | undefined> {
    const { cluster, relay, upstream } = this.#parts
    if (client.isMember || !read.isForAnyKubo || relayableCall(head) === undefined) return undefined
    const timeout = new ReadTimeout(read.timeoutMs)
    const findHolders = async (signal: AbortSignal): Promise<readonly PeerId[]> => {
      using limit = new AbortScope([signal], { ms: timeout.silenceMs })
      return await cluster.holdersForRead(read.paths, { canBeContinued: read.continuation !== 'none', signal: limit.signal })
    }
    const holders = await findHolders(client.signal)
    const access = holders.length > 0 ? await accessOf(head, read, client) : undefined
    // This Kubo refuses such a client itself, in its own words.
    if (access === undefined || access.refusal !== null) return undefined
    const { address, hasToken, runner, ports } = client
    const ask = async (source: Source, target: string, signal: AbortSignal): Promise<MemberResponse | undefined> => {
      if (source !== ownKubo) return relay.askHolder(source, withTarget(head, target), { address, hasToken, signal })
      const permit = await cluster.admitRead(read.paths, read)
      // A full Kubo would only report the first block that it lacks, and that must not end the wait for a holder.
      if (permit?.mustBeOffline) return void permit[Symbol.dispose]()
      return askOwnKubo(upstream, { passedHead: runner.pass(head, ports).head, target, permit, signal })
    }
    return new HolderRead({ ask, findHolders }, { holders, target: head.target, read, timeout, cors: access.cors }).begin(client.signal)
  }
}

type Access = Awaited<ReturnType<Gate['check']>>

/** `undefined` if Kubo cannot be asked. */
function accessOf({ headers }: RequestHead, { command }: ContentRead, { runner, ports }: ReadClient): Promise<Access | undefined> {
  return runner.gate.check(command, headers, ports).catch(() => undefined)
}

/** As with Kubo, an unauthorized client learns only that it is unauthorized. */
function refusal(error: ClusterError, access: Access | undefined, { isMember }: ReadClient): Serve {
  // The status of this fault makes a member of any release ask the next one.
  const failure = isMember ? new ClusterError({ code: 'kubo_unreachable' }, error.message) : error
  return async ({ response }) => {
    if (access?.refusal) response.send(access.refusal.status, access.refusal.headers, access.refusal.body)
    else new CommandAnswer(response, { format: 'json', isStream: false, headers: access?.cors ?? [] }).fail(failure)
  }
}

function offline(head: RequestHead): RequestHead {
  const { path, query } = splitTarget(head.target)
  return withTarget(head, `${path}?${changedQuery(query, offlineOptions, [['offline', 'true']])}`)
}
