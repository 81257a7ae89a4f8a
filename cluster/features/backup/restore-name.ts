/** Restores one saved name. */
import type { SavedName } from '../../../src/api/backup.ts'
import { currentVersion, parseDomain, pathOfVersion } from '../../../src/api/names.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { Secret } from '../../../src/secret.ts'
import { encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type AgreedName, nameTable } from '../names/name-table.ts'
import type { Names } from '../names/names.ts'
import { conflict, marginMs, type Outcome, present, type RestoreCall, raised, removed, restored, signerOf } from './restore-items.ts'

export interface NameRestoreParts {
  readonly pinset: Pick<Pinset, 'table'>
  readonly names: Pick<Names, 'restore'>
  readonly nowMs: () => number
}

type WantedName = Omit<AgreedName, 'record' | 'revision'>

export class NameRestore {
  readonly #parts: NameRestoreParts
  readonly #call: RestoreCall
  readonly #saved: SavedName
  /** The name as a cluster that lacks it will get it. */
  readonly #wanted: WantedName

  /** @throws ClusterError `invalid` */
  constructor(parts: NameRestoreParts, call: RestoreCall, saved: SavedName) {
    this.#parts = parts
    this.#call = call
    this.#saved = saved
    requireValid(saved)
    this.#wanted = wantedName(saved, Math.max(0, parts.nowMs() - call.page.takenAt))
  }

  async run(): Promise<Outcome> {
    const { label, createdAt } = this.#saved
    const own = this.#parts.pinset.table(nameTable).anyByLabel(label)
    if (own !== undefined) return isSameName(own, this.#saved) ? this.#update(own) : this.#otherName(own)
    return this.#call.removal('name', { prefix: label, createdAt }) ?? this.#write(this.#wanted, { own, revives: false })
  }

  #otherName(own: AgreedName): Outcome {
    const detail = `has another key or source here. For the saved one: "flotilla name rm --delete-key ${own.label}", and restore again with --bring-back-removed`
    return { status: this.#call.isReplaced(own, this.#saved) ? 'superseded' : 'conflict', detail }
  }

  async #update(own: AgreedName): Promise<Outcome> {
    const saved = this.#saved
    const revives = own.removedAt !== null && saved.removedAt === null
    if (revives && !this.#call.options.withRemoved) return removed
    // A name that was imported from its key file may have fallen behind even the backup.
    const isBehind = saved.key !== undefined && (own.sequence ?? -1) < (saved.sequence ?? -1)
    const lacksVersion = currentVersion(saved) !== undefined && currentVersion(own) === undefined
    if (!revives && !isBehind && !lacksVersion) return keptOutcome(own, saved)
    const sequence = isBehind ? this.#wanted.sequence : own.sequence
    return this.#write({ ...this.#wanted, id: own.id, key: own.key, sequence }, { own, revives })
  }

  async #write(name: WantedName, { own, revives }: { readonly own: AgreedName | undefined; readonly revives: boolean }): Promise<Outcome> {
    try {
      const { result, leftOutDomains } = await this.#parts.names.restore(name, { ...this.#call.options, revives })
      if (result === 'served') return restored
      return result === 'created' ? this.#createdOutcome(own, leftOutDomains) : keptOutcome(own, this.#saved)
    } catch (error) {
      if (!(error instanceof ClusterError && ['refused', 'not_enough_peers'].includes(error.fault.code))) throw error
      return conflict(`was left out: ${error.message}`)
    }
  }

  #createdOutcome(own: AgreedName | undefined, leftOutDomains: readonly string[]): Outcome {
    const { id } = this.#wanted
    const details: string[] = []
    if (id !== null && this.#saved.key === undefined && own === undefined)
      details.push(`gets a new key, so its IPNS name changes${this.#call.options.isTrial ? '' : ` to ${id}`}`)
    if (leftOutDomains.length > 0) details.push(`comes without ${leftOutDomains.join(' and ')}, which another name has here`)
    return { status: leftOutDomains.length > 0 ? 'conflict' : 'restored', detail: details.join(', and ') }
  }
}

function requireValid(saved: SavedName): void {
  const { label, domains, ipns, tracking } = saved
  if (/\p{Cc}/u.test(label) || !label.isWellFormed() || domains.some(domain => parseDomain(domain) !== domain))
    throw invalid('its label or a domain is not valid')
  if ((ipns === '') !== (tracking !== null)) throw invalid('it needs either a key or a source')
  if (saved.versions.some(({ number }) => number > saved.lastNumber) || (saved.current !== null && !currentVersion(saved)))
    throw invalid('its versions are not valid')
}

function wantedName({ key, ipns, sequence, ...saved }: SavedName, backupAgeMs: number): WantedName {
  const signer = saved.tracking ? undefined : signerOf({ key, ipns })
  const name: WantedName = {
    ...saved,
    id: signer?.id ?? null,
    key: signer ? new Secret(signer.secret) : null,
    // The saved cluster went on to sign records, on average far fewer than one a millisecond.
    sequence: key ? raised(sequence ?? 0, backupAgeMs + marginMs) : null
  }
  // Encoding checks the limits of the format, before anything of the page is restored.
  encodeOperation(tableOperation(nameTable, { label: name.label, basedOn: 0, name: { ...name, record: null, revision: 0 } }))
  return name
}

/** A name that was restored without its key has another one, but the same time of creation. */
function isSameName(own: AgreedName, { ipns, key, createdAt }: SavedName): boolean {
  return own.id === (ipns || null) || (key === undefined && own.createdAt === createdAt)
}

/** The outcome if the name goes on serving what it does now. */
function keptOutcome(own: AgreedName | undefined, saved: SavedName): Outcome {
  const served = own && currentVersion(own)
  const version = currentVersion(saved)
  if (version === undefined) {
    const isEmptied = served === undefined && own?.removedAt === null && own.versions.length > 0
    return isEmptied ? conflict('has no current version here') : present
  }
  const command = `"flotilla name set ${saved.label} ${pathOfVersion(version)}"`
  if (served === undefined) return conflict(`has no current version here: ${command} serves the saved one`)
  if (pathOfVersion(served) === pathOfVersion(version)) return present
  return { status: 'superseded', detail: `stays at its present version: ${command} goes back` }
}
