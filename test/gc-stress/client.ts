/** One of the concurrent programs: whom it calls, what it chooses to work on, and how its calls change the ledger. */
import type { Random } from '../sim/random.ts'
import type { Auditor } from './auditor.ts'
import type { Cluster, Member } from './cluster.ts'
import { type Content, partsOf } from './contents.ts'
import type { Debt, Ledger } from './ledger.ts'

/** What all clients share. */
export interface World {
  readonly cluster: Cluster
  readonly ledger: Ledger
  readonly auditor: Auditor
  /** The pins that exist or may exist, the oldest first. */
  readonly pins: Map<Content, Pin>
  /** The latest removals. */
  readonly trash: Content[]
  /** Roots whose pin a call is changing. After a failure the change may still be applied, so such a root stays here. */
  readonly changing: Set<Content>
  readonly folders: Folder[]
  /** The roots of uploads of many files, which are pinned or may be, and are not owed. */
  readonly batches: (readonly Content[])[]
  /** The pins that cannot be completed. */
  readonly badPins: Map<Content, Debt | undefined>
  readonly manualPins: Map<Content, ManualPin>
  /** A name that is new in this run. */
  newName(prefix: string): string
}

export interface Pin {
  readonly root: Content
  readonly isCustomers: boolean
  readonly debt: Debt | undefined
  /** At the pinning service. */
  readonly requestId: string | undefined
  /** A restore brings back the requests of all owners. */
  readonly isRestored?: boolean
}

/** A pin that was made directly in a Kubo. Without a debt, it may or may not exist. */
export interface ManualPin {
  readonly member: Member
  readonly debt: Debt | undefined
  /** No call for it is running. */
  readonly isIdle?: boolean
}

/** A folder in MFS. One step at a time uses it. */
export interface Folder {
  readonly member: Member
  readonly path: string
  readonly entries: Map<Content, Debt>
  /** For the block of the folder itself, from when a client has asked for its CID until it changes. */
  shown: Debt | undefined
  isBusy: boolean
}

export interface Step {
  readonly name: string
  /** A member gets few, many or none of the steps of a family. */
  readonly family: 'upload' | 'upload without a pin' | 'mfs' | 'link' | 'pin' | 'removal' | 'restore' | 'burst' | 'bad pin' | 'manual pin'
  readonly isForCustomers: boolean
  /** @returns false if there was nothing to work on @throws CallError */
  run(client: Client): Promise<boolean>
}

export class CallError extends Error {}

export function ignoreCallError(error: unknown): void {
  if (!(error instanceof CallError)) throw error
}

/** It only ends a call that hangs. */
const callMs = 120_000
/** Calls wait for ever for lost content. The run has failed by then, and goes on only to find more. */
const callAfterLossMs = 15_000

export class Client {
  readonly world: World
  readonly random: Random
  member: Member
  isCustomer = false
  /** The name of the running step. */
  step = ''
  /** What it has worked on last. Like a real program, it tends to go on with that. */
  focus: Content | undefined

  constructor(world: World, random: Random, member: Member) {
    this.world = world
    this.random = random
    this.member = member
  }

  /** Prefers what is related to the focus, and then what is late in the list. */
  choose<T>(choices: readonly T[], contentOf: (choice: T) => Content): T | undefined {
    const near = this.focus && this.random.chance(0.7) ? partsOf(this.focus) : []
    const related = choices.filter(choice => near.includes(contentOf(choice)))
    return this.random.any(related) ?? this.random.any(this.random.chance(0.6) ? choices.slice(-6) : choices)
  }

  /** Content that is owed with all that it links to. */
  chooseOwed(fits: (content: Content) => boolean): Content | undefined {
    const { ledger } = this.world
    const roots = [...new Set(ledger.debts.values().map(({ root }) => root))].filter(root => fits(root) && ledger.isOwed(root))
    return this.choose(roots, root => root)
  }

  /** Reads debts that are about to end, but not always, because the delay may hide a race. */
  async mayCheck(debts: readonly (Debt | undefined)[]): Promise<void> {
    if (this.random.chance(0.8)) for (const debt of debts) await this.world.auditor.check(debt)
  }

  /** Runs `call`, and writes its start and its outcome into the history of `root`. */
  async record<T>(root: Content, call: () => Promise<T>): Promise<T> {
    const { ledger } = this.world
    const text = `${this.step} of ${root.name} at ${this.member.name}${this.isCustomer ? ' by the customer' : ''}`
    this.focus = root
    ledger.note(root, `${text} begins`)
    try {
      const result = await call()
      ledger.note(root, `${text} is confirmed`)
      return result
    } catch (error) {
      ledger.note(root, `${text} has failed: ${error}`)
      throw error
    }
  }

  /**
   * Runs a call that pins `root`. The pin is agreed at some time during the call, so it is owed if all that the call does not bring was owed
   * throughout, or if a restore calls it present. A pin that may have waited for a Kubo that is back by now is not owed: see `nemesis.ts`.
   */
  async pin(
    root: Content,
    call: () => Promise<{ readonly requestId?: string; readonly isPresent?: boolean } | string>,
    { sent = [] }: { readonly sent?: readonly Content[] } = {}
  ): Promise<void> {
    const { cluster, ledger, pins, changing } = this.world
    const [parts, beganAt] = [partsOf(root), Date.now()]
    using needed = ledger.use(parts.filter(part => !sent.includes(part)))
    let pin: Pin = { root, isCustomers: false, debt: undefined, requestId: undefined }
    changing.add(root)
    await this.mayCheck(ledger.unpinnedDebtsIn(root))
    for (const part of parts) ledger.of(part).pinners++
    try {
      const answer = await this.record(root, call)
      const { requestId, isPresent } = typeof answer === 'string' ? {} : answer
      const hasWaited = cluster.members.some(({ kuboUpSince }) => kuboUpSince > beganAt && kuboUpSince <= Date.now())
      const isOwed = sent.length === parts.length || (!hasWaited && (isPresent || needed.wereOwed()))
      const debt = isOwed ? ledger.begin({ reason: isPresent ? 'restored' : 'pinned', root, parts }) : undefined
      pin = { root, isCustomers: this.isCustomer, debt, requestId, isRestored: isPresent !== undefined }
      changing.delete(root)
    } finally {
      pins.set(root, pin)
      for (const debt of ledger.unpinnedDebtsIn(root)) ledger.end(debt)
      for (const part of parts) ledger.of(part).pinners--
    }
  }

  /** Runs a call that removes a pin. */
  async unpin({ root, debt }: Pin, call: () => Promise<unknown>): Promise<void> {
    const { ledger, pins, changing, trash } = this.world
    const wasInDoubt = changing.has(root)
    changing.add(root)
    pins.delete(root)
    await this.mayCheck([debt])
    ledger.end(debt)
    try {
      await this.record(root, call)
    } catch (error) {
      // The removal is repeated later, unless this was the repetition.
      if (!wasInDoubt) pins.set(root, { root, isCustomers: false, debt: undefined, requestId: undefined })
      throw error
    }
    if (wasInDoubt) return
    changing.delete(root)
    if (trash.push(root) > 30) trash.shift()
  }

  canPin(root: Content): boolean {
    return !this.world.pins.has(root) && !this.world.changing.has(root)
  }

  /** Calls port 9095. @param expected a text without which the answer is no confirmation, since `fetch` hides errors in trailers */
  ipfs(path: string, expected = '', body?: FormData): Promise<string> {
    return this.#call(`${this.member.daemon.proxy}/api/v0/${path}`, { method: 'POST', body: body ?? null }, expected)
  }

  /** Calls the Kubo of the member directly. */
  kubo(path: string, expected = '', body?: FormData): Promise<string> {
    return this.#call(`${this.member.kubo.url}/api/v0/${path}`, { method: 'POST', body: body ?? null }, expected)
  }

  /** Calls port 9094. */
  rest(method: string, path: string, expected = '', body?: FormData | string): Promise<string> {
    return this.#call(`${this.member.restUrl}/${path}`, { method, body: body ?? null }, expected)
  }

  /** Calls port 9097. */
  service(method: string, path: string, body?: object): Promise<string> {
    return this.#call(`${this.member.daemon.pinning}/${path}`, { method, body: body ? JSON.stringify(body) : null }, '')
  }

  async #call(url: string, request: RequestInit, expected: string): Promise<string> {
    const headers = {
      ...(this.isCustomer && { authorization: `Bearer ${this.world.cluster.customerToken}` }),
      ...(typeof request.body === 'string' && { 'content-type': 'application/json' })
    }
    const fail = (cause: unknown): never => {
      throw new CallError(String(cause), { cause })
    }
    const abort = new AbortController()
    const beganAt = Date.now()
    using _watching = setInterval(() => {
      const limitMs = this.world.auditor.losses.length > 0 ? callAfterLossMs : callMs
      if (Date.now() - beganAt > limitMs) abort.abort(new Error(`no answer in ${limitMs} ms`))
    }, 1_000)
    const answer = await fetch(url, { ...request, headers, signal: abort.signal }).catch(fail)
    const text = await answer.text().catch(fail)
    if (!answer.ok || !text.includes(expected) || /"Type":"error"|"PinErrorMsg":"[^"]/.test(text))
      fail(`${answer.status} ${text.trim().slice(-300)}`)
    return text
  }
}
