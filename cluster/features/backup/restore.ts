/**
 * Adds the items of a saved state that the cluster lacks. What the cluster has always wins, and what it has had stays removed: a backup is
 * older than a revocation. Each item is agreed only if its name is still free, so a restore can be repeated, also by several at once.
 */

import {
  type RestoredItem,
  type RestoreStateOptions,
  type SavedKind,
  type SavedList,
  type SavedName,
  type SavedSigner,
  type SavedState,
  type SavedToken,
  savedPageMax
} from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { linkText, requirePublicationName } from '../../../src/api/followers.ts'
import { currentVersion, parseDomain, pathOfVersion } from '../../../src/api/names.ts'
import { type DenyRule, denyRulesMax } from '../../../src/api/takedown.ts'
import { ClusterError, invalid, isFault, tryParse } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { Secret } from '../../../src/secret.ts'
import { multihashOf } from '../../../src/text/codec.ts'
import { decodeResult, encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { digestOf } from '../../state/tokens.ts'
import { checkedToken, tokensMax } from '../customers/tokens.ts'
import { publicationTable } from '../followers/publication-table.ts'
import { publicationsMax } from '../followers/publisher/publisher.ts'
import { SigningKey } from '../ipns/keys.ts'
import { nameTable } from '../names/name-table.ts'
import type { Names } from '../names/names.ts'
import { denyRuleOf, denyTable } from '../takedown/deny-table.ts'
import { requireDeniable, requireReason } from '../takedown/refusals.ts'
import type { Rules } from '../takedown/rules.ts'
import { backupTable, originsMax } from './backup-table.ts'
import type { Ledger, LedgerParts } from './ledger.ts'

export interface RestoreParts extends Omit<LedgerParts, 'pinset'> {
  readonly pinset: Pick<Pinset, 'tokens' | 'table' | 'count' | 'trashCounts'>
  readonly ledger: Ledger
  readonly rules: Pick<Rules, 'preview'>
  readonly names: Pick<Names, 'restore'>
}

/** `detail` completes a sentence that begins with the item, such as "The token acme". */
type Outcome = Pick<RestoredItem, 'status' | 'detail'>

interface Step {
  readonly kind: SavedKind
  readonly name: string
  readonly run: () => Promise<Outcome>
}

const restored: Outcome = { status: 'restored', detail: '' }
const present: Outcome = { status: 'present', detail: '' }
const removed: Outcome = {
  status: 'superseded',
  detail: 'was left out, because it was removed from this cluster or left out before: --bring-back-removed restores it'
}
const perhapsRemoved = conflict(
  'was left out, because too many prefixes were restored to know whether it was removed since: --bring-back-removed restores it'
)
const stepsAtOnce = 16
/** For the block index, which a peer builds only when it is needed. */
const indexWaitMs = 60_000
/** Added to the time since the backup, in case the clock of the saved cluster was ahead. */
const marginMs = 3_600_000
/** A restore skips no further, so that numbers are left for later records. */
const sequenceMax = Number.MAX_SAFE_INTEGER - 2 ** 32

/** One call. */
export class Restoration {
  readonly #parts: RestoreParts
  readonly #page: SavedState
  readonly #options: RestoreStateOptions & Signed
  /** Items that are being added, so that concurrent steps keep to the limits. */
  #adding = 0
  /** Set once a search has given up waiting for the block index. */
  #isIndexLate = false

  constructor(parts: RestoreParts, page: SavedState, options: RestoreStateOptions & Signed = {}) {
    this.#parts = parts
    this.#page = page
    this.#options = options
  }

  async run(): Promise<readonly RestoredItem[]> {
    const { consensus, capabilities, ledger, requireState, emit } = this.#parts
    const { isTrial, completes = [], author, signal } = this.#options
    const steps = this.#steps()
    requireState()
    await consensus.readBarrier({ signal })
    capabilities.require(backupTable, 'tokens, deny rules, published pinsets and names can be restored')
    if (!isTrial) await this.#raiseListSequence()
    const items: RestoredItem[] = []
    try {
      // Names one by one: on etcd, those that claim an id or a domain conflict with each other.
      for await (const some of batches(steps, this.#page.names.length > 0 ? 1 : stepsAtOnce)) {
        const settled = await Promise.allSettled(some.map(async ({ run, ...item }) => items.push({ ...item, ...(await run()) })))
        for (const one of settled) if (one.status === 'rejected') throw one.reason
      }
    } finally {
      const names = items.filter(({ status }) => status === 'restored').map(({ kind, name }) => `${kind.replace('_', ' ')} ${name}`)
      const more = names.length > 5 ? ` and ${names.length - 5} more` : ''
      if (names.length > 0 && !isTrial) emit('state restored', `restored from a backup: ${names.slice(0, 5).join(', ')}${more}`, { author })
    }
    if (!isTrial) for (const kind of new Set(completes)) await ledger.complete(kind, this.#page, { signal })
    return items.sort((one, other) => (`${one.kind} ${one.name}` < `${other.kind} ${other.name}` ? -1 : 1))
  }

  /** Checks the whole page. @throws ClusterError `invalid` */
  #steps(): readonly Step[] {
    const { origins, takenAt, prefix, tokens, denyRules, lists, names } = this.#page
    if (origins.length === 0 || origins.length > originsMax || takenAt < 0 || [prefix, ...origins].some(text => text.length > 200))
      throw invalid('this is no saved state: it needs its origins and its time')
    if ([tokens, denyRules, lists, names].some(items => items.length > savedPageMax))
      throw invalid(`a page has at most ${savedPageMax} items of each kind`)
    const step = (kind: SavedKind, name: string, prepare: () => Step['run']): Step => {
      try {
        return { kind, name, run: prepare() }
      } catch (error) {
        throw isFault(error, 'invalid') ? invalid(`the saved ${kind.replace('_', ' ')} ${name.slice(0, 100)}: ${error.message}`) : error
      }
    }
    return [
      ...denyRules.map(rule => step('deny_rule', rule.cid, () => this.#rule(rule))),
      ...tokens.map(token => step('token', token.name, () => this.#token(token))),
      ...names.map(name => step('name', name.label, () => this.#name(name))),
      ...lists.map(list => step('list', list.name, () => this.#list(list)))
    ]
  }

  #token(token: SavedToken): Step['run'] {
    const { pinset } = this.#parts
    const operation = encodeOperation({
      type: 'token',
      change: { verb: 'swap', name: token.name, basedOn: null, token: checkedToken(token) }
    })
    const run = async (): Promise<Outcome> => {
      const own = pinset.tokens.byName.get(token.name)
      if (own !== undefined && digestOf(own) === digestOf(token)) return present
      if (own !== undefined && (own.createdAt === token.createdAt || this.#isReplaced(own, token)))
        return {
          status: 'superseded',
          detail: `has ${own.hash === token.hash ? 'other settings' : 'another secret'} here, and stays as it is`
        }
      if (own !== undefined)
        return conflict(`is another one here, so the saved secret does not work: remove it, and restore again with --bring-back-removed`)
      return this.#removal('token', token) ?? (await this.#add(operation, { count: pinset.tokens.byName.size, most: tokensMax })) ?? run()
    }
    return run
  }

  #rule(rule: DenyRule): Step['run'] {
    const { pinset } = this.#parts
    requireDeniable(rule.cid)
    requireReason(rule.reason)
    if (rule.createdBy.length > 200 || !rule.createdBy.isWellFormed()) throw invalid('its author is not valid')
    const operation = encodeOperation(tableOperation(denyTable, { multihash: multihashOf(rule.cid), rule }))
    return async () => {
      if (denyRuleOf(pinset, rule.cid) !== undefined) return present
      const removal = this.#removal('deny_rule', rule)
      if (removal) return removal
      const harm = pinset.count + pinset.trashCounts.held === 0 ? undefined : await this.#harmOf(rule)
      if (harm !== undefined) return conflict(`was left out, because ${harm}: "flotilla deny add ${rule.cid}" adds it`)
      return (await this.#add(operation, { count: pinset.table(denyTable).size, most: denyRulesMax })) ?? present
    }
  }

  /** Why a rule might take something away from this cluster. */
  async #harmOf({ cid }: DenyRule): Promise<string | undefined> {
    const options = { waitMs: this.#isIndexLate ? 0 : indexWaitMs, signal: this.#options.signal }
    for await (const { found, unindexed, unsearched, done } of this.#parts.rules.preview(cid, options)) {
      if (found > 0) return 'it would take down pins of this cluster'
      if (done && unindexed === 0 && unsearched.length === 0) return undefined
    }
    this.#isIndexLate = true
    return 'not all pins of this cluster could be searched for it'
  }

  #list({ key, ipns, sequence: _, ...options }: SavedList): Step['run'] {
    const { pinset } = this.#parts
    const { name, addresses } = options
    requirePublicationName(name)
    const { secret: seed, id } = signerOf({ key, ipns })
    const operation = encodeOperation(tableOperation(publicationTable, { verb: 'add', publication: { ...options, seed, list: null } }))
    const run = async (): Promise<Outcome> => {
      const own = pinset.table(publicationTable).get(name)
      if (own !== undefined && new SigningKey(own.seed).ipnsName === ipns) return present
      if (own !== undefined && key === undefined && own.createdAt === options.createdAt) return present
      if (own !== undefined) {
        const isReplaced = this.#isReplaced(own, options)
        const detail = `has another key here. For the old link: "flotilla publish rm ${name}", and restore again with --bring-back-removed`
        return { status: isReplaced ? 'superseded' : 'conflict', detail }
      }
      const outcome =
        this.#removal('list', { createdAt: options.createdAt }) ??
        (await this.#add(operation, { count: pinset.table(publicationTable).size, most: publicationsMax }))
      if (outcome !== restored || key !== undefined) return outcome ?? run()
      const link = this.#options.isTrial ? '' : ` ${linkText({ ipns: id, addresses })}`
      return { status: 'restored', detail: `gets a new key, so its followers need the new link${link}` }
    }
    return run
  }

  #name({ key, ipns, sequence, ...saved }: SavedName): Step['run'] {
    const { pinset, names, nowMs } = this.#parts
    const { label, domains, tracking, createdAt, removedAt } = saved
    if (/\p{Cc}/u.test(label) || !label.isWellFormed() || domains.some(domain => parseDomain(domain) !== domain))
      throw invalid('its label or a domain is not valid')
    if ((ipns === '') !== (tracking !== null)) throw invalid('it needs either a key or a source')
    if (saved.versions.some(({ number }) => number > saved.lastNumber) || (saved.current !== null && !currentVersion(saved)))
      throw invalid('its versions are not valid')
    const signer = tracking ? undefined : signerOf({ key, ipns })
    // The saved cluster went on to sign records, on average far fewer than one a millisecond.
    const skipped = Math.max(0, nowMs() - this.#page.takenAt) + marginMs
    const name = {
      ...saved,
      id: signer?.id ?? null,
      key: signer ? new Secret(signer.secret) : null,
      sequence: key ? raised(sequence ?? 0, skipped) : null
    }
    encodeOperation(tableOperation(nameTable, { label, basedOn: 0, name: { ...name, record: null, revision: 0 } }))
    return async () => {
      const own = pinset.table(nameTable).anyByLabel(label)
      const isSame = own && (own.id === (ipns || null) || (key === undefined && own.createdAt === createdAt))
      if (own && !isSame) {
        const isReplaced = this.#isReplaced(own, saved)
        const detail = `has another key or source here. For the saved one: "flotilla name rm --delete-key ${label}", and restore again with --bring-back-removed`
        return { status: isReplaced ? 'superseded' : 'conflict', detail }
      }
      const isRevived = own !== undefined && own.removedAt !== null && removedAt === null
      if (isRevived && !this.#options.withRemoved) return removed
      const removal = own ? undefined : this.#removal('name', { prefix: label, createdAt })
      if (removal) return removal
      // A name that was imported from its key file may have fallen behind even the backup.
      const isBehind = key !== undefined && (own?.sequence ?? -1) < (sequence ?? -1)
      const [served, version] = [own && currentVersion(own), currentVersion(saved)]
      const command = version && `"flotilla name set ${label} ${pathOfVersion(version)}"`
      let kept = present
      if (own && !served && own.removedAt === null && own.versions.length > 0 && !version) kept = conflict('has no current version here')
      else if (version && !served) kept = conflict(`has no current version here: ${command} serves the saved one`)
      else if (version && served && pathOfVersion(served) !== pathOfVersion(version))
        kept = { status: 'superseded', detail: `stays at its present version: ${command} goes back` }
      if (own && !isRevived && !isBehind && (served || !version)) return kept
      try {
        const wanted = own ? { ...name, id: own.id, key: own.key, sequence: isBehind ? name.sequence : own.sequence } : name
        const { result, leftOutDomains } = await names.restore(wanted, { ...this.#options, revives: isRevived })
        const details = [
          ...(signer && !key && !own ? [`gets a new key, so its IPNS name changes${this.#options.isTrial ? '' : ` to ${signer.id}`}`] : []),
          ...(leftOutDomains.length > 0 ? [`comes without ${leftOutDomains.join(' and ')}, which another name has here`] : [])
        ]
        if (result === 'served') return restored
        return result === 'created' ? { status: leftOutDomains.length > 0 ? 'conflict' : 'restored', detail: details.join(', and ') } : kept
      } catch (error) {
        if (!(error instanceof ClusterError && ['refused', 'not_enough_peers'].includes(error.fault.code))) throw error
        return conflict(`was left out: ${error.message}`)
      }
    }
  }

  /** Followers accept no lower sequence number than they have seen, and the saved cluster went on to sign up to one list a second. */
  async #raiseListSequence(): Promise<void> {
    const { pinset, ledger, nowMs } = this.#parts
    const { lists, takenAt } = this.#page
    if (lists.every(({ name }) => pinset.table(publicationTable).has(name))) return
    const restoredAt = nowMs()
    const saved = Math.max(...lists.map(({ sequence }) => sequence ?? 0))
    const skipped = Math.max(Math.ceil((restoredAt - takenAt) / 1_000), Math.floor(restoredAt / 1_000) - saved, 0)
    const least = raised(saved, skipped + marginMs / 1_000)
    await ledger.change(row => ({ ...row, lists: { restoredAt, sequence: Math.max(least, row.lists?.sequence ?? 0) } }), this.#options)
  }

  /** Whether the saved cluster itself has put another item in the place of the saved one. */
  #isReplaced(own: { readonly createdAt: number }, saved: { readonly createdAt: number }): boolean {
    return own.createdAt !== saved.createdAt && this.#parts.ledger.isOrigin(this.#page)
  }

  /** @returns `undefined` if the item, which the cluster lacks, is to be added */
  #removal(kind: SavedKind, item: Parameters<Ledger['hasHad']>[1]): Outcome | undefined {
    const hasHad = !this.#options.withRemoved && this.#parts.ledger.hasHad(kind, item, this.#page)
    if (hasHad === undefined) return perhapsRemoved
    return hasHad ? removed : undefined
  }

  /** @returns `undefined` if its name was taken meanwhile */
  async #add(operation: Uint8Array, { count, most }: { readonly count: number; readonly most: number }): Promise<Outcome | undefined> {
    const { isTrial, signal } = this.#options
    if (count + this.#adding >= most) return conflict(`was left out, because this cluster has ${most} of them, and no more are possible`)
    if (isTrial) return restored
    this.#adding++
    try {
      const { result } = await this.#parts.consensus.propose(operation, { signal })
      return decodeResult(result).status === 'done' ? restored : undefined
    } finally {
      this.#adding--
    }
  }
}

/** The saved key, or a new one. @throws ClusterError `invalid` */
function signerOf({ key, ipns }: Pick<SavedSigner, 'key' | 'ipns'>): { readonly secret: Uint8Array; readonly id: string } {
  const secret = key?.reveal() ?? SigningKey.newSeed()
  const id = tryParse(() => new SigningKey(secret).ipnsName)
  if (id === undefined || (key !== undefined && id !== ipns)) throw invalid('its key is damaged')
  return { secret, id }
}

function raised(sequence: number, skipped: number): number {
  return Math.max(sequence, Math.min(sequence + skipped, sequenceMax))
}

function conflict(detail: string): Outcome {
  return { status: 'conflict', detail }
}
