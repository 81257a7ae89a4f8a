/**
 * Kubo's lock between pins and garbage collection. Pins and uploads share it until they end. A collection waits for them, and all later
 * ones wait for the collection, even if its client has left.
 *
 * Kubo's set of pins has a mutex of its own, which each pin holds while it syncs the disk (boxo, `dspinner`). A call that needs both cannot
 * tell a collection from a slow disk, so there is a probe for each.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { emptyCid } from '../../src/blocks/cids.ts'
import { isFault } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Transport } from './transport.ts'

/** A running command that has the lock, or is about to take it. */
export interface LockUser {
  readonly id: number
  readonly command: string
  readonly args: readonly string[]
}

const loggedCommand = z.object({
  ID: z.number(),
  Active: z.boolean(),
  Command: z.string(),
  Args: z.array(z.string()).nullish(),
  Options: z.record(z.string(), z.unknown()).nullish()
})

/** While the lock is free, Kubo answers the probe within milliseconds. */
const probeMs = 1_000
/** A busy Kubo is slow at every call. So the probe gets this many times as long again as a heartbeat has taken. */
const busyFactor = 10
const graceMsMax = 20_000
const answerBytesMax = 1 << 16
const plainListMsMax = 120_000
const listMs = 10_000

type Calls = Pick<Transport, 'call' | 'bytes' | 'jsonIfAllowed'>
type LoggedCommand = z.infer<typeof loggedCommand>
type Outcome = 'waits' | 'passed' | 'refused'

export class PinLock {
  readonly #transport: Calls
  readonly #heartbeat: () => Promise<unknown>
  /** The probes that wait. They have no time limit, because an aborted call would stay in Kubo's queue. */
  readonly #probes = new Map<string, Promise<Outcome>>()
  #isLookingUp = false
  #isHeldBySearch = false

  constructor(transport: Calls, heartbeat: () => Promise<unknown>) {
    this.#transport = transport
    this.#heartbeat = heartbeat
  }

  /**
   * Whether the running {@link probeLookup} waits behind a `pin ls CID`, as {@link mayBeListing} has last seen. That search keeps the mutex
   * while it walks all pins, and waits for the network at a missing block. A lookup waits for it only behind a pin or an upload.
   */
  get isHeldBySearch(): boolean {
    return this.#isHeldBySearch
  }

  /** Whether Kubo answers, but pins have to wait, for either reason. It updates a pin to itself, which changes nothing. Never rejects. */
  async isBlocked(): Promise<boolean> {
    const path = `pin/update?arg=${emptyCid}&arg=${emptyCid}&fast-provide-root=false`
    return (await this.#probe('both', () => this.#transport.call({ path }))) === 'waits'
  }

  /**
   * Whether Kubo answers, but a collection has the lock or waits for it. Kubo's API does not report every collection, so this imports an
   * empty file, which fails as soon as it has the lock, and writes nothing. Never rejects.
   */
  async isCollecting(): Promise<boolean> {
    const outcome = await this.#probe('lock', () =>
      this.#transport.bytes('dag/import?pin-roots=true', { file: [], bytesMax: answerBytesMax })
    )
    return outcome === 'refused' ? this.isBlocked() : outcome === 'waits'
  }

  /** Returns once a pin can be looked up. A lookup waits for one write of the set of pins, however many are queued. Never rejects. */
  async probeLookup({ signal }: Abortable): Promise<void> {
    this.#isLookingUp = true
    await this.#transport.call({ path: `pin/ls?arg=${emptyCid}&type=recursive`, signal }).catch(() => {})
    this.#isLookingUp = false
    this.#isHeldBySearch = false
  }

  /**
   * Whether {@link probeLookup} may be waiting for a command that reads all pins, which keeps their mutex however sound the disk is. One
   * that began after the probe only waits too. A plain list keeps the mutex just while it copies the index, so it explains no long wait.
   */
  async mayBeListing(waitedMs: number, options: Abortable): Promise<boolean> {
    const running = await this.#running(options)
    const probe = running?.find(({ Command, Args }) => Command === 'pin/ls' && Args?.[0] === emptyCid)
    if (running === undefined || probe === undefined) return true
    const isPlainList = ({ Command, Args }: LoggedCommand): boolean => Command === 'pin/ls' && !Args?.length
    const earlier = running.filter(({ ID }) => ID < probe.ID)
    // The lookup may have ended while the commands were read.
    this.#isHeldBySearch = this.#isLookingUp && earlier.some(isSearch)
    return earlier.some(other => walksAllPins(other) || (isPlainList(other) && waitedMs < plainListMsMax))
  }

  /** The commands of all clients that can keep the lock for long. None if Kubo does not reveal them. */
  async users(options: Abortable): Promise<readonly LockUser[]> {
    const running = (await this.#running(options)) ?? []
    return running.filter(usesLock).map(({ ID, Command, Args }) => ({ id: ID, command: Command, args: Args ?? [] }))
  }

  async #running({ signal }: Abortable): Promise<readonly LoggedCommand[] | undefined> {
    const logged = await this.#transport.jsonIfAllowed('diag/cmds', z.array(loggedCommand), { ms: listMs, signal })
    return logged?.filter(({ Active }) => Active)
  }

  async #probe(name: string, call: () => Promise<unknown>): Promise<Outcome> {
    const probe = this.#probes.getOrInsertComputed(name, () => outcomeOf(call()).finally(() => this.#probes.delete(name)))
    const outcome = await Promise.race([probe, sleep<Outcome>(probeMs, 'waits', { ref: false })])
    if (outcome !== 'waits') return outcome
    const askedMs = performance.now()
    const [heartbeat] = await Promise.allSettled([this.#heartbeat()])
    if (heartbeat.status === 'rejected') return 'passed'
    const graceMs = Math.min(graceMsMax, busyFactor * (performance.now() - askedMs))
    return Promise.race([probe, sleep<Outcome>(graceMs, 'waits', { ref: false })])
  }
}

/** A probe is expected to fail, but only after it has had the lock. */
function outcomeOf(call: Promise<unknown>): Promise<Outcome> {
  return call.then(
    () => 'passed',
    error => (isFault(error, 'kubo_error') && [403, 404].includes(error.fault.status) ? 'refused' : 'passed')
  )
}

/** Every command that changes MFS takes the lock, `files/cp` even before it fetches its source (Kubo, `mfsPinLock`). */
function usesLock({ Command, Args, Options }: LoggedCommand): boolean {
  if (Command === 'add') return (Options?.pin !== false || Options['to-files'] !== undefined) && Options?.['only-hash'] !== true
  if (Command === 'dag/import') return Options?.['pin-roots'] !== false
  if (Command === 'pin/update') return Args?.[0] !== emptyCid
  return Command === 'pin/add' || /^files\/(?!(ls|read|stat)$)/.test(Command)
}

function walksAllPins({ Command, Options }: LoggedCommand): boolean {
  if (Command === 'pin/ls') return Options?.type !== 'recursive' && Options?.type !== 'direct'
  return ['pin/verify', 'block/rm', 'repo/gc'].includes(Command)
}

function isSearch(command: LoggedCommand): boolean {
  return command.Command === 'pin/ls' && (command.Args?.length ?? 0) > 0 && walksAllPins(command)
}
