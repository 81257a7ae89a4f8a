/** The progress of an import as JSON. ipfs-cluster does not have it. */
import { parseCid } from '../text/codec.ts'
import type { ImportProgress } from '../types.ts'
import { asItIs, flagField, listField, numberField, objectOf } from './fields.ts'
import type { importProgressJson } from './schemas/content.ts'
import type { Described } from './schemas/made.ts'

/** A line of the answer to `POST /state/import`. */
export function importProgressToJson({
  pins,
  added,
  replaced,
  unchanged,
  expired,
  expiredFirst,
  unknownFields,
  done
}: ImportProgress): Described<typeof importProgressJson> {
  return {
    pins,
    added,
    replaced,
    unchanged,
    ...(expired && { expired, expired_first: expiredFirst }),
    ...(unknownFields && { unknown_fields: unknownFields }),
    done
  }
}

/** @throws ClusterError `invalid` */
export function importProgressFromJson(value: unknown): ImportProgress {
  const from = objectOf(value, 'progress')
  const expired = numberField(from, 'expired')
  const unknownFields = listField(from, 'unknown_fields', asItIs)
  return {
    pins: numberField(from, 'pins'),
    added: numberField(from, 'added'),
    replaced: numberField(from, 'replaced'),
    unchanged: numberField(from, 'unchanged'),
    ...(expired > 0 && { expired, expiredFirst: listField(from, 'expired_first', parseCid) }),
    ...(unknownFields.length > 0 && { unknownFields }),
    done: flagField(from, 'done')
  }
}
