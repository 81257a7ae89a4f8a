/**
 * Adds the items of a saved state that the cluster lacks. What the cluster has always wins, and what it has had stays removed: a backup is
 * older than a revocation. Each item is agreed only if its name is still free, so a restore can be repeated, also by several at once.
 */

import {
  itemOfRow,
  type RestoredItem,
  type RestoreStateOptions,
  type SavedList,
  type SavedName,
  type SavedState,
  type SavedToken,
  savedPageMax
} from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { linkText, requirePublicationName } from '../../../src/api/followers.ts'
import { type DenyRule, denyRulesMax } from '../../../src/api/takedown.ts'
import { requireDeniable, requireReason } from '../../../src/deny-refusals.ts'
import { invalid, isFault } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { multihashOf } from '../../../src/text/codec.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import { decodeResult, encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { digestOf } from '../../state/tables/tokens.ts'
import type { Marks } from '../balance/marks.ts'
import { checkedToken, tokensMax } from '../customers/tokens.ts'
import { publicationTable } from '../followers/publication-table.ts'
import { publicationsMax } from '../followers/publisher/publisher.ts'
import { SigningKey } from '../ipns/keys.ts'
import type { Names } from '../names/names.ts'
import { denyRuleOf, denyTable } from '../takedown/deny-table.ts'
import type { Rules } from '../takedown/rules.ts'
import { originsMax } from './backup-table.ts'
import type { BackupLedger, LedgerParts } from './ledger.ts'
import { conflict, marginMs, type Outcome, present, RestoreCall, raised, restored, signerOf } from './restore-items.ts'
import { NameRestore } from './restore-name.ts'
import { prepareRow, type RowRestoreParts } from './saved-rows.ts'

export interface RestoreParts extends Omit<LedgerParts, 'pinset'>, Pick<RowRestoreParts, 'objectionToRow' | 'capabilities'> {
  readonly pinset: Pick<Pinset, 'tokens' | 'table' | 'tables' | 'count' | 'trashCounts'>
  readonly marks: Pick<Marks, 'since' | 'adopt'>
  readonly ledger: BackupLedger
  readonly rows: Pick<RowWriter, 'change'>
  readonly rules: Pick<Rules, 'preview'>
  readonly names: Pick<Names, 'restore'>
}

type Item = Pick<RestoredItem, 'kind' | 'name' | 'table'>

interface Step extends Item {
  readonly run: () => Promise<Outcome>
}

const stepsAtOnce = 16
/** How long a restore waits for the block index, which a peer builds only when it is needed. */
const indexWaitMs = 60_000

/** One call that restores a page of a saved state. */
export class Restoration {
  readonly #parts: RestoreParts
  readonly #call: RestoreCall
  /** Items that are being added, so that concurrent steps keep to the limits. */
  #adding = 0
  /** Set once a search has given up waiting for the block index. */
  #isIndexLate = false

  constructor(parts: RestoreParts, page: SavedState, options: RestoreStateOptions & Signed = {}) {
    this.#parts = parts
    this.#call = new RestoreCall(parts.ledger, page, options)
  }

  async run(): Promise<readonly RestoredItem[]> {
    const { consensus, ledger, marks, requireState, emit } = this.#parts
    const { isTrial, completes = [], author, signal } = this.#call.options
    const steps = this.#steps()
    requireState()
    await consensus.readBarrier({ signal })
    const { marksSince } = this.#call.page
    if (!isTrial && marksSince !== undefined) await marks.adopt(marksSince, { signal })
    if (!isTrial) await this.#raiseListSequence()
    const items: RestoredItem[] = []
    try {
      // Names are restored one by one: on etcd, those that claim an id or a domain conflict with each other.
      for await (const some of batches(steps, this.#call.page.names.length > 0 ? 1 : stepsAtOnce)) {
        const settled = await Promise.allSettled(some.map(async ({ run, ...item }) => items.push({ ...item, ...(await run()) })))
        for (const one of settled) if (one.status === 'rejected') throw one.reason
      }
    } finally {
      const names = items.filter(({ status }) => status === 'restored').map(item => `${nounOf(item)} ${item.name}`)
      const more = names.length > 5 ? ` and ${names.length - 5} more` : ''
      if (names.length > 0 && !isTrial) emit('state restored', `restored from a backup: ${names.slice(0, 5).join(', ')}${more}`, { author })
    }
    if (!isTrial) for (const kind of new Set(completes)) await ledger.complete(kind, this.#call.page, { signal })
    return items.sort((one, other) => (`${one.kind} ${one.name}` < `${other.kind} ${other.name}` ? -1 : 1))
  }

  /** Checks the whole page. @throws ClusterError `invalid` */
  #steps(): readonly Step[] {
    const { origins, takenAt, marksSince = 0, prefix, tokens, denyRules, lists, names, rows = [] } = this.#call.page
    if (
      origins.length === 0 ||
      origins.length > originsMax ||
      Math.min(takenAt, marksSince) < 0 ||
      [prefix, ...origins].some(text => text.length > 200)
    )
      throw invalid('this is no saved state: it needs its origins and its time')
    if ([tokens, denyRules, lists, names, rows].some(items => items.length > savedPageMax))
      throw invalid(`a page has at most ${savedPageMax} items of each kind`)
    return [
      ...denyRules.map(rule => stepOf({ kind: 'deny_rule', name: rule.cid }, () => this.#rule(rule))),
      ...tokens.map(token => stepOf({ kind: 'token', name: token.name }, () => this.#token(token))),
      ...names.map(name => stepOf({ kind: 'name', name: name.label }, () => this.#name(name))),
      ...rows.map(row => stepOf(itemOfRow(row), () => prepareRow(this.#parts, this.#call, row))),
      ...lists.map(list => stepOf({ kind: 'list', name: list.name }, () => this.#list(list)))
    ]
  }

  #name(saved: SavedName): Step['run'] {
    const restore = new NameRestore(this.#parts, this.#call, saved)
    return () => restore.run()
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
      if (own !== undefined && (own.createdAt === token.createdAt || this.#call.isReplaced(own, token)))
        return {
          status: 'superseded',
          detail: `has ${own.hash === token.hash ? 'other settings' : 'another secret'} here, and stays as it is`
        }
      if (own !== undefined)
        return conflict(`is another one here, so the saved secret does not work: remove it, and restore again with --bring-back-removed`)
      return (
        this.#call.removal('token', token) ?? (await this.#add(operation, { count: pinset.tokens.byName.size, most: tokensMax })) ?? run()
      )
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
      const removal = this.#call.removal('deny_rule', rule)
      if (removal) return removal
      const harm = pinset.count + pinset.trashCounts.held === 0 ? undefined : await this.#harmOf(rule)
      if (harm !== undefined) return conflict(`was left out, because ${harm}: "flotilla deny add ${rule.cid}" adds it`)
      return (await this.#add(operation, { count: pinset.table(denyTable).size, most: denyRulesMax })) ?? present
    }
  }

  /** Why a rule might take something away from this cluster. */
  async #harmOf({ cid }: DenyRule): Promise<string | undefined> {
    const options = { waitMs: this.#isIndexLate ? 0 : indexWaitMs, signal: this.#call.options.signal }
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
        const isReplaced = this.#call.isReplaced(own, options)
        const detail = `has another key here. For the old link: "flotilla publish rm ${name}", and restore again with --bring-back-removed`
        return { status: isReplaced ? 'superseded' : 'conflict', detail }
      }
      const outcome =
        this.#call.removal('list', { createdAt: options.createdAt }) ??
        (await this.#add(operation, { count: pinset.table(publicationTable).size, most: publicationsMax }))
      if (outcome !== restored || key !== undefined) return outcome ?? run()
      const link = this.#call.options.isTrial ? '' : ` ${linkText({ ipns: id, addresses })}`
      return { status: 'restored', detail: `gets a new key, so its followers need the new link${link}` }
    }
    return run
  }

  /** Followers accept no lower sequence number than they have seen, and the saved cluster went on to sign up to one list a second. */
  async #raiseListSequence(): Promise<void> {
    const { pinset, ledger, nowMs } = this.#parts
    const { lists, takenAt } = this.#call.page
    if (lists.every(({ name }) => pinset.table(publicationTable).has(name))) return
    const restoredAt = nowMs()
    const saved = Math.max(...lists.map(({ sequence }) => sequence ?? 0))
    const skipped = Math.max(Math.ceil((restoredAt - takenAt) / 1_000), Math.floor(restoredAt / 1_000) - saved, 0)
    const least = raised(saved, skipped + marginMs / 1_000)
    await ledger.change(row => ({ ...row, lists: { restoredAt, sequence: Math.max(least, row.lists?.sequence ?? 0) } }), this.#call.options)
  }

  /** @returns `undefined` if its name was taken meanwhile */
  async #add(operation: Uint8Array, { count, most }: { readonly count: number; readonly most: number }): Promise<Outcome | undefined> {
    const { isTrial, signal } = this.#call.options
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

/** @throws ClusterError `invalid` of `prepare`, with the name of the item */
function stepOf(item: Item, prepare: () => Step['run']): Step {
  try {
    return { ...item, run: prepare() }
  } catch (error) {
    throw isFault(error, 'invalid') ? invalid(`the saved ${nounOf(item)} ${item.name.slice(0, 100)}: ${error.message}`) : error
  }
}

function nounOf({ kind, table }: Item): string {
  return table === undefined ? kind.replace('_', ' ') : 'row'
}
