/**
 * The reference model: what the docs promise about owners, limits, the trash, takedowns and names. It shares no code with the product.
 * Time is counted in hours since the start of a sequence.
 */
import type { Port } from '../../src/types.ts'

export const operator = 'boss'
export const customers = ['ann', 'bob', 'cyd'] as const
export const parties = [operator, ...customers] as const
export type Customer = (typeof customers)[number]
export type Party = (typeof parties)[number]

export const files = ['A', 'B', 'C', 'D', 'X'] as const
export type File = (typeof files)[number]
export const sizes: Readonly<Record<File, number>> = { A: 10_000, B: 20_000, C: 40_000, D: 80_000, X: 5 }
/** No Kubo can pin it, so its size may stay unknown. It is too small to matter for a limit. */
export const broken: File = 'X'

export const domains = ['one.example', 'two.example'] as const

/** The minimum and the maximum; -1 is every peer. */
export type Copies = readonly [number, number]
export const defaultCopies: Copies = [2, 2]
export const holdHours = 1.5
export const trashHours = 30 * 24

export interface Options {
  readonly name?: string | undefined
  readonly meta?: Readonly<Record<string, string>> | undefined
  readonly copies?: Copies | undefined
  readonly expires?: number | undefined
}

export interface Request {
  readonly file: File
  readonly owner: Party
  /** Who made it: the owner, or the operator with a name under the owner's prefix. */
  readonly by: Party
  /** The pin has its name, for the operator. The first request that the operator makes is the base request; its own takes precedence. */
  readonly isBase: boolean
  /** 0 for the owner's ordinary request, which pinning again replaces. Any other has a number of its own, which is negative for a version of a name. */
  readonly slot: number
  /** The order of creation. */
  readonly serial: number
  readonly name: string
  readonly meta: Readonly<Record<string, string>>
  readonly copies: Copies
  readonly expires?: number | undefined
}

export interface Site {
  readonly label: string
  readonly keep: number
  readonly domains: readonly string[]
  /** The newest first. A removed name has none. */
  readonly versions: readonly Version[]
  readonly current: Version | undefined
  readonly lastNumber: number
}

export interface Version {
  readonly number: number
  readonly file: File
  readonly by: Party
  /** That of its request. */
  readonly slot: number
}

export interface Remover {
  readonly who: Party
  /** None for a takedown. */
  readonly port?: Port
}

export interface Trashed {
  readonly request: Request
  /** `null`: it has expired. */
  readonly by: Remover | null
  readonly hour: number
}

export interface Limits {
  readonly pinsMax: number | null
  readonly bytesMax: number | null
  readonly copiesMax: number | null
}

export type Outcome = 'ok' | 'refused' | 'invalid' | 'not_pinned' | 'unauthorized' | 'pin_failed'

const unlimited: Limits = { pinsMax: null, bytesMax: null, copiesMax: null }

export class Reference {
  hour = 0
  requests: readonly Request[] = []
  /** The latest removal first. */
  trash: readonly Trashed[] = []
  readonly limits = { boss: unlimited, ann: unlimited, bob: unlimited, cyd: { pinsMax: 2, bytesMax: 112_500, copiesMax: 1 } as Limits }
  /** What the published list selects; `null` if there is none. */
  published: { readonly prefix?: string; readonly metadata?: Options['meta'] } | null = null
  /** The hours of the last backup and of the last complete one. A sequence begins with one. */
  backups = { last: 0, complete: 0, isComplete: true }
  /** By label, with the removed ones. */
  readonly sites = new Map<string, Site>()
  readonly denied = new Set<File>()
  /** Rows whose hold a takedown has ended, or prevented. */
  readonly released = new Set<Trashed>()
  #serial = 0
  readonly #successors: Map<File, Set<File>>

  /** @param successors the files that each file was updated to, also in earlier sequences, because the peers store that */
  constructor(successors: Map<File, Set<File>>) {
    this.#successors = successors
  }

  /** The requests that a party sees, the oldest first. */
  seenBy(who: Party, file?: File): readonly Request[] {
    return this.requests.filter(one => sees(who, one) && (file ?? one.file) === one.file).sort((one, other) => one.serial - other.serial)
  }

  ordinary(who: Party, file: File): Request | undefined {
    return this.requests.find(one => one.file === file && one.owner === who && one.slot === 0)
  }

  /** The request that gives a pin its name, for this party. */
  primary(who: Party, file: File): Request | undefined {
    const seen = this.seenBy(who, file)
    return seen.find(one => (who === operator ? one.isBase : one.slot === 0)) ?? seen.at(-1)
  }

  usage(who: Party, requests = this.requests): { readonly pins: number; readonly bytes: number } {
    const own = [...new Set(requests.filter(({ owner }) => owner === who).map(({ file }) => file))]
    return { pins: own.length, bytes: own.reduce((sum, file) => sum + sizes[file], 0) }
  }

  /**
   * @param how.kept what the request has where the options are silent, before the defaults
   * @param how.edited the request that is changed; it keeps its owner and its age
   * @param how.replaced a request that this one takes the place of
   */
  pin(
    who: Party,
    file: File,
    given: Options,
    {
      kept = {},
      edited,
      replaced,
      isService
    }: { kept?: Partial<Request>; edited?: Request; replaced?: Request | undefined; isService?: true } = {}
  ): Outcome {
    const { name = kept.name ?? '', meta = kept.meta ?? {}, expires = kept.expires } = given
    if (this.hasExpired({ expires })) return 'invalid'
    const isListed = (request?: Request) => this.sites.values().some(({ versions }) => versions.some(({ slot }) => slot === request?.slot))
    if (isListed(edited) || (isService && isListed(replaced))) return 'refused'
    if (this.denied.has(file)) return 'refused'
    const copies = this.#capped(who, given.copies ?? kept.copies ?? defaultCopies)
    if (given.copies !== undefined && String(copies) !== String(given.copies)) return 'refused'
    const { owner, slot, serial } = edited ?? { owner: ownerOf(who, name), serial: ++this.#serial, slot: isService ? this.#serial : 0 }
    const made = { by: edited?.by ?? who, isBase: edited?.isBase ?? (who === operator && slot === 0) }
    const request = { file, owner, ...made, slot, serial, name: underPrefix(owner, name), meta, copies, expires }
    const from = (replaced ?? kept).file
    if (!this.#hasRoom(who, request, from)) return 'refused'
    if (replaced?.file === file) this.requests = this.requests.filter(one => one !== replaced)
    this.#put(request)
    if (from !== undefined && from !== file) this.#link(from, file)
    return 'ok'
  }

  /** An upload ends at the quota, or at what is left of it plus the largest pin, which it may repeat or replace. */
  mayUpload(who: Party, file: File): boolean {
    const largest = Math.max(0, ...this.seenBy(who).map(one => sizes[one.file]))
    return sizes[file] <= (this.limits[who].bytesMax ?? Infinity) - this.usage(who).bytes + largest
  }

  /** A plain unpin removes only the caller's ordinary request. */
  unpin(file: File, by: Remover): Outcome {
    return this.remove([this.ordinary(by.who, file) ?? []].flat(), by)
  }

  /** A current version stays, unless it is taken down. The pinning service removes no version, and nothing of another owner. */
  remove(gone: readonly Request[], by: Remover | null): Outcome {
    if (by?.port && gone.some(({ slot }) => this.sites.values().some(({ current }) => current?.slot === slot))) return 'refused'
    if (by?.port === 'pinning' && gone.some(({ slot, owner }) => slot < 0 || owner !== by.who)) return 'refused'
    this.requests = this.requests.filter(one => !gone.includes(one))
    this.trash = [...gone.map(request => ({ request, by, hour: this.hour })), ...this.trash]
    return gone.length === 0 ? 'not_pinned' : 'ok'
  }

  restore(who: Party, row: Trashed, { withExpired = false }): 'restored' | 'exists' | 'expired' | 'failed' {
    const { request } = row
    const hasExpired = this.hasExpired(request)
    if (hasExpired && !withExpired) return 'expired'
    if (this.#counterpart(request)) return 'exists'
    if (this.denied.has(request.file) || !this.#hasRoom(who, request)) return 'failed'
    this.#put({ ...request, copies: this.#capped(who, request.copies), expires: hasExpired ? undefined : request.expires })
    this.purge([row])
    return 'restored'
  }

  sitesOf(who: Party): readonly Site[] {
    const own = [...this.sites.values()].filter(({ label, current }) => current && label.startsWith(prefixOf(who)))
    return own.sort((one, other) => (one.label < other.label ? -1 : 1))
  }

  requestOf(version: Version): Request | undefined {
    return this.requests.find(({ slot }) => slot === version.slot)
  }

  /** A new name keeps two versions. */
  deploy(who: Party, label: string, file: File, domain?: string): Outcome {
    const old = this.sites.get(label) ?? { label, keep: 2, domains: [], versions: [], current: undefined, lastNumber: 0 }
    const isBound = domain === undefined || old.domains.includes(domain)
    if (!isBound && who !== operator) return 'unauthorized'
    if (this.denied.has(file) || (!isBound && this.sites.values().some(({ domains }) => domains.includes(domain)))) return 'refused'
    const serial = ++this.#serial
    const current = old.current?.file === file ? old.current : { number: old.lastNumber + 1, file, by: who, slot: -serial }
    const versions = kept([...new Set([current, old.current ?? current, ...old.versions])], old.keep)
    const made = { file, owner: ownerOf(who, label), by: who, isBase: false, slot: current.slot, serial, name: label, meta: {} }
    const request = { ...(this.requestOf(current) ?? made), copies: this.#capped(who, defaultCopies) }
    if (!this.#hasRoom(who, request, old.versions.find(one => versions.every(other => other.file !== one.file))?.file)) return 'refused'
    if (file === broken) return 'pin_failed'
    this.#put(request)
    const domains = isBound ? old.domains : [...old.domains, domain]
    return this.#setSite(who, { ...old, domains, versions, current, lastNumber: Math.max(old.lastNumber, current.number) })
  }

  rollBack(who: Party, site: Site, to?: number): Outcome {
    const current = site.versions.find(({ number }) => (to === undefined ? number < (site.current?.number ?? 0) : number === to))
    return current && this.requestOf(current) ? this.#setSite(who, { ...site, current }) : 'refused'
  }

  setKeep(who: Party, site: Site, keep: number): Outcome {
    return this.#setSite(who, { ...site, keep, versions: kept([...new Set([site.current ?? [], site.versions].flat())], keep) })
  }

  removeSite(who: Party, site: Site): Outcome {
    return this.#setSite(who, { ...site, domains: [], versions: [], current: undefined })
  }

  deny(file: File): void {
    this.denied.add(file)
    this.remove(this.seenBy(operator, file), { who: operator })
    for (const row of this.trash) if (row.request.file === file) this.released.add(row)
  }

  purge(rows: readonly Trashed[]): void {
    this.trash = this.trash.filter(row => !rows.includes(row))
  }

  /** An import removes nothing. By default it overwrites only the operator's ordinary requests and older ones, and shortens no expiry. */
  import(backup: readonly Request[], existing: 'replace' | 'replace-all' | 'keep'): void {
    const baseFirst = backup.toSorted((one, other) => Number(other.isBase) - Number(one.isBase))
    for (const request of baseFirst.filter(one => !this.hasExpired(one) && !this.denied.has(one.file))) {
      const present = this.#counterpart(request)
      if (present === undefined || existing === 'replace-all') this.#put(request)
      else if (existing === 'replace' && ((present.owner === operator && present.slot === 0) || present.serial < request.serial))
        this.#put({ ...request, expires: present.expires && request.expires && Math.max(present.expires, request.expires) })
    }
  }

  advance(hours: number): void {
    this.hour += hours
    this.purge(this.trash.filter(({ hour }) => this.hour - hour > trashHours))
    this.remove(
      this.requests.filter(one => this.hasExpired(one)),
      null
    )
  }

  /** A Kubo keeps the old content of an update until the later versions have their copies. */
  isAwaitingSuccessor(file: File): boolean {
    const later = new Set(this.#successors.get(file))
    for (const version of later) for (const next of this.#successors.get(version) ?? []) later.add(next)
    return later.has(broken) && this.seenBy(operator, broken).length > 0
  }

  /** An earlier replacement of the same file may also wait for the new one (`tracker/versions/version-links.ts`). */
  #link(from: File, to: File): void {
    for (const old of [from, ...(this.#successors.get(from) ?? [])]) this.#successors.set(old, new Set(this.#successors.get(old)).add(to))
  }

  hasExpired({ expires }: Options): boolean {
    return expires !== undefined && expires <= this.hour
  }

  #setSite(who: Party, site: Site): Outcome {
    const dropped = this.sites.get(site.label)?.versions.filter(version => !site.versions.includes(version)) ?? []
    this.sites.set(site.label, site)
    this.remove(
      dropped.flatMap(version => this.requestOf(version) ?? []),
      { who, port: 'rest' }
    )
    return 'ok'
  }

  #counterpart({ file, owner, slot }: Request): Request | undefined {
    return this.requests.find(one => one.file === file && one.owner === owner && one.slot === slot)
  }

  #put(request: Request): void {
    const old = this.#counterpart(request)
    const base = this.requests.find(one => one.file === request.file && one.isBase)
    const isBase = old?.isBase ?? (request.isBase && (base === undefined || request.owner === operator))
    const demoted = (one: Request): Request => ({ ...one, isBase: false })
    const others = this.requests.filter(one => one !== old).map(one => (isBase && one === base ? demoted(one) : one))
    this.requests = [...others, request.isBase && !isBase ? demoted(request) : { ...request, isBase }]
  }

  /** Limits hold for the calls of a customer, and only against a file that it does not have yet. An update is checked without the old file. */
  #hasRoom(who: Party, request: Request, from?: File): boolean {
    if (this.seenBy(who, request.file).length > 0) return true
    const { pins, bytes } = this.usage(who, [...this.requests.filter(one => one.file !== from), request])
    return pins <= (this.limits[who].pinsMax ?? pins) && bytes <= (this.limits[who].bytesMax ?? bytes)
  }

  #capped(who: Party, [min, max]: Copies): Copies {
    const cap = this.limits[who].copiesMax
    return cap === null ? [min, max] : min === -1 ? [cap, cap] : [Math.min(min, cap), Math.min(max, cap)]
  }
}

export function sees(who: Party, { owner }: Request): boolean {
  return who === operator || who === owner
}

export function prefixOf(who: Party): string {
  return who === operator ? '' : `${who}/`
}

export function mostCopies(requests: readonly Request[]): Copies {
  const most = (at: 0 | 1) => Math.max(...requests.map(({ copies }) => copies[at]))
  return requests.some(({ copies }) => copies[0] === -1) ? [-1, -1] : [most(0), most(1)]
}

export function isVersion(request: Pick<Request, 'slot'> | undefined): boolean {
  return request !== undefined && request.slot < 0
}

/** @param versions the most wanted first */
function kept(versions: readonly Version[], keep: number): readonly Version[] {
  return versions.slice(0, keep).sort((one, other) => other.number - one.number)
}

function ownerOf(who: Party, name: string): Party {
  return who === operator ? (customers.find(customer => name.startsWith(prefixOf(customer))) ?? who) : who
}

function underPrefix(who: Party, name: string): string {
  return name.startsWith(prefixOf(who)) ? name : `${prefixOf(who)}${name}`
}
