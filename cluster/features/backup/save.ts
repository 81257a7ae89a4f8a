/** Reads the agreed state beside the pins for a backup. */

import { type SavedList, type SavedName, type SavedPage, type SaveStateOptions, savedPages, stateUnder } from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { Secret } from '../../../src/secret.ts'
import type { Pinset } from '../../state/pinset.ts'
import { removingHash } from '../../state/tokens.ts'
import { type AgreedPublication, publicationTable } from '../followers/publication-table.ts'
import { SigningKey } from '../ipns/keys.ts'
import { type AgreedName, nameTable } from '../names/name-table.ts'
import { denyTable } from '../takedown/deny-table.ts'
import type { Ledger, LedgerParts } from './ledger.ts'

export interface SaveParts extends Pick<LedgerParts, 'consensus' | 'nowMs' | 'emit'> {
  readonly pinset: Pick<Pinset, 'tokens' | 'table'>
  readonly ledger: Pick<Ledger, 'origins' | 'continues'>
}

export async function* saveState(
  { consensus, pinset, ledger, nowMs, emit }: SaveParts,
  { prefix = '', withKeys = false, author, signal }: SaveStateOptions & Signed = {}
): AsyncIterable<SavedPage> {
  const origins = await ledger.origins({ signal })
  await consensus.readBarrier({ signal })
  const continues = ledger.continues()
  // Without an `await`, so that all of it is of one moment.
  const state = stateUnder(
    {
      ...{ origins, takenAt: nowMs(), prefix: '', ...(continues.length > 0 && { continues }) },
      tokens: [...pinset.tokens.byName.values()].filter(({ hash }) => hash !== removingHash),
      denyRules: [...pinset.table(denyTable).values()],
      lists: [...pinset.table(publicationTable).values()].map(publication => savedList(publication, withKeys)),
      names: [...pinset.table(nameTable).rows.values()].map(name => savedName(name, withKeys))
    },
    prefix
  )
  if (withKeys && state.lists.length + state.names.length > 0) emit('keys exported', 'private keys were read for a backup', { author })
  const slicer = new TimeSlicer()
  for (const page of savedPages(state)) {
    signal?.throwIfAborted()
    yield page
    if (slicer.isOver) await slicer.next()
  }
}

function savedList({ seed, list, ...options }: AgreedPublication, withKey: boolean): SavedList {
  return { ...options, ipns: new SigningKey(seed).ipnsName, sequence: list?.sequence ?? null, ...(withKey && { key: new Secret(seed) }) }
}

function savedName({ id, key, record: _record, revision: _revision, ...name }: AgreedName, withKey: boolean): SavedName {
  return { ...name, ipns: id ?? '', ...(withKey && key && { key }) }
}
