/** Many changes of pins as lines of JSON, and their outcomes. */
import { invalid, messageOf } from '../errors.ts'
import { parseCid, parseDuration, parseMultiaddr, parsePeerId } from '../text/codec.ts'
import { formatTime } from '../text/time.ts'
import { typedCid } from '../text/typed-cid.ts'
import type { ChangeOutcome, PinOptions, WishedChange } from '../types.ts'
import {
  flagField,
  instantOf,
  type Json,
  lastingTextField,
  listField,
  objectOf,
  parsedField,
  requiredField,
  textField,
  textsField,
  wholeField
} from './fields.ts'

const optionNames = [
  'name',
  'metadata',
  'mode',
  'replication_factor_min',
  'replication_factor_max',
  'expire_at',
  'expire_in',
  'user_allocations',
  'origins'
]

/** Never throws: a line that cannot be read is a change that says why. */
export function changeOfLine(line: string): WishedChange {
  try {
    return changeOf(objectOf(JSON.parse(line), 'line'))
  } catch (error) {
    return unreadableChange(line, error instanceof SyntaxError ? `the line is not JSON: ${messageOf(error)}` : messageOf(error))
  }
}

/** As {@link changeOfLine}, for an item of a list. */
export function changeOfDocument(value: unknown): WishedChange {
  try {
    return changeOf(objectOf(value, 'change'))
  } catch (error) {
    return unreadableChange(JSON.stringify(value), messageOf(error))
  }
}

/** @param text from which the outcome takes what was asked for */
export function unreadableChange(text: string, error: string): WishedChange {
  return { cid: null, options: /"unpin"\s*:/.test(text) ? null : {}, error }
}

function changeOf(from: Json): WishedChange {
  if ((from.pin === undefined) === (from.unpin === undefined)) throw invalid('a change has one of the fields "pin" and "unpin", with a CID')
  const isPin = from.pin !== undefined
  const strange = Object.keys(from).find(key => !(isPin ? ['pin', ...optionNames] : ['unpin']).includes(key))
  if (strange !== undefined) throw invalid(`the field "${strange}" is not one of ${isPin ? optionNames.join(', ') : 'a removal'}`)
  return { cid: requiredField(from, isPin ? 'pin' : 'unpin', typedCid), options: isPin ? optionsOf(from) : null }
}

function optionsOf(from: Json): PinOptions {
  const mode = textField(from, 'mode')
  if (mode !== '' && mode !== 'recursive' && mode !== 'direct') throw invalid('the field "mode" is not recursive or direct')
  const [name, metadata] = [lastingTextField(from, 'name'), textsField(from, 'metadata')]
  const [min, max] = [wholeField(from, 'replication_factor_min'), wholeField(from, 'replication_factor_max')]
  const [expireAt, expireInMs] = [parsedField(from, 'expire_at', instantOf), parsedField(from, 'expire_in', parseDuration)]
  const [peers, origins] = [listField(from, 'user_allocations', parsePeerId), listField(from, 'origins', parseMultiaddr)]
  return {
    ...(name !== '' && { name }),
    ...(mode === 'direct' && { mode }),
    ...(Object.keys(metadata).length > 0 && { metadata }),
    ...(min !== 0 && { replicationMin: min }),
    ...(max !== 0 && { replicationMax: max }),
    ...(expireAt !== null && { expireAt }),
    ...(expireInMs !== null && { expireInMs }),
    ...(peers.length > 0 && { userAllocations: peers }),
    ...(origins.length > 0 && { origins })
  }
}

export function changeToJson({ cid, options }: WishedChange): Json {
  if (options === null) return { unpin: cid }
  const { name, mode, metadata, replicationMin, replicationMax, expireAt, expireInMs, userAllocations, origins } = options
  return {
    pin: cid,
    name,
    mode,
    metadata,
    replication_factor_min: replicationMin,
    replication_factor_max: replicationMax,
    expire_at: expireAt == null ? undefined : formatTime(expireAt),
    expire_in: expireInMs === undefined ? undefined : `${Math.round(expireInMs)}ms`,
    user_allocations: userAllocations,
    origins
  }
}

export function outcomeToJson({ cid, change, isDone, isRepeated, fault, error }: ChangeOutcome): Json {
  return { [change]: cid, done: isDone, repeated: isRepeated, fault, error }
}

/** @throws ClusterError `invalid` */
export function outcomeFromJson(value: unknown): ChangeOutcome {
  const from = objectOf(value, 'outcome')
  const change = from.unpin === undefined ? 'pin' : 'unpin'
  return {
    cid: parsedField(from, change, parseCid),
    change,
    isDone: flagField(from, 'done'),
    isRepeated: flagField(from, 'repeated'),
    fault: textField(from, 'fault') || null,
    error: textField(from, 'error')
  }
}
