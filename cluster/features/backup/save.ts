/** Reads the agreed state beside the pins for a backup. */

import {
  emptied,
  type SavedList,
  type SavedName,
  type SavedPage,
  type SavedState,
  type SaveStateOptions,
  savedPages,
  stateUnder
} from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { Secret } from '../../../src/secret.ts'
import type { Pinset } from '../../state/pinset.ts'
import { isGeneric } from '../../state/tables/generic-table.ts'
import type { Table } from '../../state/tables/table.ts'
import { removingHash } from '../../state/tables/tokens.ts'
import type { Marks } from '../balance/marks.ts'
import { type AgreedPublication, publicationTable } from '../followers/publication-table.ts'
import { SigningKey } from '../ipns/keys.ts'
import { type AgreedName, nameTable } from '../names/name-table.ts'
import { denyTable } from '../takedown/deny-table.ts'
import type { BackupLedger, LedgerParts } from './ledger.ts'
import { savedRows } from './saved-rows.ts'

export interface SaveParts extends Pick<LedgerParts, 'consensus' | 'nowMs' | 'requireState' | 'emit'> {
  readonly pinset: Pick<Pinset, 'tokens' | 'table' | 'tables'>
  readonly marks: Pick<Marks, 'since'>
  readonly ledger: Pick<BackupLedger, 'agreeOnOrigin' | 'origins' | 'continues'>
  /** Whether this member has a stored state, and reaches no majority. */
  readonly isCutOff: () => boolean
}

export async function* saveState(
  { consensus, pinset, ledger, marks, nowMs, requireState, isCutOff, emit }: SaveParts,
  { prefix = '', withKeys = false, allowsUnconfirmed, author, signal }: SaveStateOptions & Signed = {}
): AsyncIterable<SavedPage> {
  if (!(allowsUnconfirmed && isCutOff())) requireState()
  if (!allowsUnconfirmed) {
    await ledger.agreeOnOrigin({ signal })
    await consensus.readBarrier({ signal })
  }
  const origins = ledger.origins()
  const continues = ledger.continues()
  const head = emptied({ origins, continues: continues.length > 0 ? continues : undefined, takenAt: nowMs(), prefix: '' })
  const state = stateUnder({ ...head, marksSince: marks.since, ...savedItems(pinset, withKeys) }, prefix)
  if (withKeys && state.lists.length + state.names.length > 0) emit('keys exported', 'private keys were read for a backup', { author })
  const slicer = new TimeSlicer()
  for (const page of savedPages(state)) {
    signal?.throwIfAborted()
    yield page
    if (slicer.isOver) await slicer.next()
  }
}

/** Reads the items without waiting for anything, so all items are of one moment. */
function savedItems(pinset: SaveParts['pinset'], withKeys: boolean): Partial<SavedState> {
  // The tables of 0.3.0 have sections of their own in the format.
  const sections = new Map<Table, () => Partial<SavedState>>([
    [denyTable, () => ({ denyRules: [...pinset.table(denyTable).values()] })],
    [publicationTable, () => ({ lists: Array.from(pinset.table(publicationTable).values(), one => savedList(one, withKeys)) })],
    [nameTable, () => ({ names: Array.from(pinset.table(nameTable).rows.values(), name => savedName(name, withKeys)) })]
  ])
  const tokens = [...pinset.tokens.byName.values()].filter(({ hash }) => hash !== removingHash)
  const items: Partial<SavedState> = { tokens, rows: savedRows(pinset) }
  for (const table of pinset.tables) {
    if (!table.isInBackup || isGeneric(table)) continue
    const section = sections.get(table)
    if (section === undefined) throw new Error(`a backup has no section for the table ${table.name}`)
    Object.assign(items, section())
  }
  return items
}

function savedList({ seed, list, ...options }: AgreedPublication, withKey: boolean): SavedList {
  return { ...options, ipns: new SigningKey(seed).ipnsName, sequence: list?.sequence ?? null, ...(withKey && { key: new Secret(seed) }) }
}

function savedName({ id, key, record: _record, revision: _revision, ...name }: AgreedName, withKey: boolean): SavedName {
  return { ...name, ipns: id ?? '', ...(withKey && key && { key }) }
}
