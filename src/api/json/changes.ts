/** The lines of `POST /pins/changes`, a batch of pins and unpins, and their outcomes. */
import { invalid, messageOf } from '../../errors.ts'
import { parseDuration } from '../../text/codec.ts'
import { typedCid } from '../../text/typed-cid.ts'
import type { ChangeOutcome, PinOptions, WishedChange } from '../../types.ts'
import { component } from '../descriptions.ts'
import { type Codec, describedObject, field, type Json, object, objectOf, optional } from './fields.ts'
import {
  choice,
  cid,
  flag,
  integer,
  multiaddr,
  nullable,
  parsed,
  peerId,
  storedText,
  text,
  textList,
  textMap,
  timeOrNever
} from './values.ts'

const duration: Codec<number | null> = {
  ...nullable(parsed(parseDuration)),
  write: ms => `${Math.round(Number(ms))}ms`,
  schema: text.schema
}

const optionsJson = object<Omit<PinOptions, 'pinUpdate' | 'expireInMs'> & { readonly expireInMs?: number | null }>({
  name: optional('name', storedText),
  mode: optional('mode', choice(['recursive', 'direct'], 'recursive')),
  metadata: optional('metadata', textMap),
  replicationMin: optional('replication_factor_min', integer),
  replicationMax: optional('replication_factor_max', integer),
  expireAt: optional('expire_at', timeOrNever),
  expireInMs: optional('expire_in', duration),
  userAllocations: optional('user_allocations', textList(peerId)),
  origins: optional('origins', textList(multiaddr))
})
const { name, metadata, ...otherOptions } = optionsJson.fields
const optionFields = [name, metadata, ...Object.values(otherOptions)]
const optionNames = optionFields.map(({ name }) => name)

export const requestedChangeJson = describedObject([
  optional('pin', cid),
  optional('unpin', cid),
  optional('request', text),
  ...optionFields
])
component(requestedChangeJson, 'WishedChange', 'One of many changes.', {
  expire_in: 'time until the pin expires, such as `48h30m`',
  pin: 'the CID to pin; each line has this or `unpin`',
  unpin: 'the CID whose pin is removed',
  request: 'the id of the one request that is changed or removed'
})

const resultJson = object<Omit<ChangeOutcome, 'cid' | 'change'>>({
  isDone: field('done', flag),
  isRepeated: field('repeated', flag),
  fault: field('fault', nullable(text)),
  error: field('error', text)
})

/** The name of the field with the CID is the kind of the change. */
export const outcomeJson: Codec<ChangeOutcome, Json> = {
  ...describedObject([optional('pin', nullable(cid)), optional('unpin', nullable(cid)), ...Object.values(resultJson.fields)]),
  read(json, name) {
    const from = objectOf(json, name)
    const change = from.unpin === undefined ? 'pin' : 'unpin'
    return { cid: nullable(cid).read(from[change], change), change, ...resultJson.read(from, name) }
  },
  write: ({ cid, change, isDone, isRepeated, fault, error }) => ({ [change]: cid, done: isDone, repeated: isRepeated, fault, error })
}
component(outcomeJson, 'ChangeOutcome', 'What became of one of many changes.', {
  repeated: 'an earlier call with the same key has made the change',
  fault: 'the kind of the error',
  error: 'why the change was not made',
  pin: '`null` if the line could not be read'
})

export function requestedChangeToJson({ cid, options, request }: WishedChange): Json {
  const one = request !== undefined && { request }
  return options === null ? { unpin: cid, ...one } : { pin: cid, ...one, ...optionsJson.write(options) }
}

/** Never throws: a line that cannot be read becomes a change with an error. */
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

/** @param text the input, which shows whether a pin or an unpin was meant */
export function unreadableChange(text: string, error: string): WishedChange {
  return { cid: null, options: /"unpin"\s*:/.test(text) ? null : {}, error }
}

function changeOf(from: Json): WishedChange {
  if ((from.pin === undefined) === (from.unpin === undefined)) throw invalid('a change has one of the fields "pin" and "unpin", with a CID')
  const kind = from.pin === undefined ? 'unpin' : 'pin'
  const unknown = Object.keys(from).find(key => key !== kind && key !== 'request' && !(kind === 'pin' && optionNames.includes(key)))
  if (unknown !== undefined) throw invalid(`the field "${unknown}" is not one of ${kind === 'pin' ? optionNames.join(', ') : 'a removal'}`)
  const change = { cid: parsed(typedCid).read(from[kind], kind), options: kind === 'pin' ? optionsOf(from) : null }
  // An empty id is an error: without one, a removal is for all requests.
  return from.request === undefined ? change : { ...change, request: parsed(id => id).read(from.request, 'request') }
}

/** Leaves out empty options, so that the defaults apply. */
function optionsOf(from: Json): PinOptions {
  if (!['', 'recursive', 'direct'].includes(text.read(from.mode, 'mode'))) throw invalid('the field "mode" is not recursive or direct')
  const { name, mode, metadata, replicationMin, replicationMax, expireAt, expireInMs, userAllocations, origins } = optionsJson.read(
    from,
    'change'
  )
  return {
    ...(name && { name }),
    ...(mode === 'direct' && { mode }),
    ...(metadata && Object.keys(metadata).length > 0 && { metadata }),
    ...(replicationMin && { replicationMin }),
    ...(replicationMax && { replicationMax }),
    ...(expireAt != null && { expireAt }),
    ...(expireInMs != null && { expireInMs }),
    ...(userAllocations?.length && { userAllocations }),
    ...(origins?.length && { origins })
  }
}
