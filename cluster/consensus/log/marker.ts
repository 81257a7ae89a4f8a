/**
 * The applied position of the state: two rows of the state itself, written in the batch that changes it. So every copy of the state, also
 * a snapshot for another peer, contains its last applied entry and the members as of that entry.
 */

import { z } from 'zod'
import { uint } from '../../net/endpoint.ts'
import type { Configuration, Entry, Snapshot } from '../../raft/types.ts'
import type { KeySpaces } from '../../state/store/key-spaces.ts'
import { key } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import { configurationBytes, encodeConfiguration } from '../codec.ts'

const appliedKey = key('p/applied')
const configurationKey = key('p/configuration')
const position = z.tuple([uint, uint])
const indexed = z.tuple([uint, configurationBytes])

/** The rows to write with the changes of `entries`. */
export function markerWrites(entries: readonly Entry[]): WriteOp[] {
  const last = entries.at(-1)
  const change = entries.findLast(entry => entry.type === 'configuration')
  const writes: WriteOp[] = []
  if (last) writes.push(appliedWrite(last))
  if (change) writes.push(configurationWrite(change.index, change.configuration))
  return writes
}

export function appliedWrite({ index, term }: Pick<Entry, 'index' | 'term'>): WriteOp {
  return { type: 'put', key: appliedKey, value: seal([index, term]) }
}

/** The row for the configuration of entry `index`; 0 for the founding one. */
export function configurationWrite(index: number, configuration: Configuration): WriteOp {
  return { type: 'put', key: configurationKey, value: seal([index, encodeConfiguration(configuration)]) }
}

/** The first rows of a state, before anything is applied. */
export function foundingState(state: KeySpaces, founding: Configuration): readonly WriteOp[] {
  return state.current.writes([configurationWrite(0, founding)])
}

/** @throws Error if the rows are missing or damaged */
export async function readMarker(state: Rows): Promise<Snapshot> {
  const [applied, members] = await Promise.all([state.get(appliedKey), state.get(configurationKey)])
  if (members === undefined) throw new Error('the state does not say who the members are')
  const [index, term] = applied === undefined ? [0, 0] : position.parse(unseal(applied))
  const [at, configuration] = indexed.parse(unseal(members))
  return { index, term, configuration: { index: at, configuration } }
}
