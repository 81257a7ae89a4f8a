/** The progress of an import as JSON. ipfs-cluster does not have it. */
import type { ImportProgress } from '../../types.ts'
import { component } from '../descriptions.ts'
import { field, object, optional } from './fields.ts'
import { cid, count, flag, textList, texts } from './values.ts'

/** A line of the response to `POST /state/import`. */
export const importProgressJson = object<ImportProgress>({
  pins: field('pins', count),
  added: field('added', count),
  replaced: field('replaced', count),
  unchanged: field('unchanged', count),
  extended: optional('extended', count),
  keptExpiry: optional('kept_expiry', count),
  expired: optional('expired', count),
  expiredFirst: optional('expired_first', textList(cid)),
  unknownFields: optional('unknown_fields', texts),
  done: field('done', flag)
})
component(importProgressJson, 'ImportProgress', undefined, {
  pins: 'pins that are agreed so far: the sum of the next three',
  extended: 'those among `replaced` that only got more requests, such as that of another owner',
  kept_expiry: 'pins that keep a later expiry than that of a line with only some fields: `existing=replace-all` shortens it',
  expired: 'pins that were left out, because they have ended',
  expired_first: 'the first three of them',
  unknown_fields: 'fields of the pins that this version does not know, and has left out'
})
