/** The saved state and the reports of backups as JSON: of the REST API, and in a snapshot of a backup. */

import { invalid } from '../../errors.ts'
import { Secret } from '../../secret.ts'
import { latin1Bytes } from '../../text/bytes.ts'
import type { BackupReport, BackupStatus } from '../../types.ts'
import {
  type RestoredItem,
  restoredStatuses,
  type SavedList,
  type SavedName,
  type SavedPage,
  type SavedSigner,
  type SavedState,
  type SavedToken,
  savedKinds
} from '../backup.ts'
import { rights } from '../rights.ts'
import { denyRuleJson } from './deny.ts'
import { type Codec, field, object, optional, wrongType } from './fields.ts'
import { nameJson, nameVersionJson } from './names.ts'
import { choice, flag, integer, list, nullable, number, parsed, storedText, text, textMap, texts, time } from './values.ts'

const whole: Codec<number> = {
  ...integer,
  read(json, name) {
    if (integer.read(json, name) < 0) throw wrongType(name, 'a number from 0 on')
    return integer.read(json, name)
  }
}

const hash = parsed(given => {
  if (!/^[0-9a-f]{64}$/.test(given)) throw invalid('expected 64 hexadecimal digits')
  return given
})

/** Base64. The error does not quote it. */
export const privateKeyJson: Codec<Secret<Uint8Array>> = {
  schema: text.schema,
  write: key => btoa(String.fromCharCode(...key.reveal())),
  read(json, name) {
    const given = text.read(json, name)
    if (given.length > 16_384 || given.length % 4 !== 0 || !/^[\w+/]+={0,2}$/.test(given) || given.includes('_'))
      throw wrongType(name, 'a key in base64')
    return new Secret(latin1Bytes(atob(given)))
  }
}

export const savedTokenJson = object<SavedToken>({
  name: field('name', storedText),
  hash: field('hash', hash),
  may: field('may', choice(rights, 'read')),
  prefix: field('prefix', storedText),
  expireAt: field('expires', nullable(time)),
  pinsMax: field('max_pins', nullable(whole)),
  bytesMax: field('max_bytes', nullable(whole)),
  copiesMax: optional('max_copies', whole),
  createdAt: field('created', time),
  createdBy: field('created_by', storedText),
  previous: optional('previous', object<NonNullable<SavedToken['previous']>>({ hash: field('hash', hash), until: field('until', time) }))
})

const signerJson = object<SavedSigner>({
  ipns: field('ipns', text),
  sequence: field('sequence', nullable(whole)),
  key: optional('key', privateKeyJson)
})

export const savedListJson = object<SavedList>({
  name: field('name', storedText),
  prefix: field('prefix', storedText),
  metadata: field('metadata', textMap),
  hasNames: field('names', flag),
  addresses: field('addresses', texts),
  createdAt: field('created', time),
  createdBy: field('created_by', storedText),
  ...signerJson.fields
})

const { id: _id, validUntil: _validUntil, ...nameFields } = nameJson.fields
const { state: _state, ...versionFields } = nameVersionJson.fields

export const savedNameJson = object<SavedName>({
  ...nameFields,
  versions: field('versions', list(object<SavedName['versions'][number]>(versionFields))),
  lastNumber: field('last_number', whole),
  ...signerJson.fields
})

export const savedStateJson = object<SavedState>({
  origins: field('origins', list(storedText)),
  continues: optional('continues', list(storedText)),
  takenAt: field('taken', time),
  prefix: field('prefix', storedText),
  tokens: field('tokens', list(savedTokenJson)),
  denyRules: field('deny_rules', list(denyRuleJson)),
  lists: field('lists', list(savedListJson)),
  names: field('names', list(savedNameJson))
})

export const savedPageJson = object<SavedPage>({ ...savedStateJson.fields, done: field('done', flag) })

export const restoredItemJson = object<RestoredItem>({
  kind: field('kind', choice(savedKinds, 'name')),
  name: field('name', text),
  status: field('status', choice(restoredStatuses, 'conflict')),
  detail: field('detail', text)
})

const runFields = {
  durationMs: field('duration_ms', whole),
  isComplete: field('is_complete', flag),
  pins: field('pins', whole),
  missingPins: field('missing_pins', whole),
  target: field('target', storedText)
}

export const backupReportJson = object<BackupReport>({ scope: field('scope', choice(['whole', 'limited'], 'limited')), ...runFields })

export const backupStatusJson = object<BackupStatus>({
  completeAt: field('complete_at', nullable(time)),
  ageMs: field('age_ms', nullable(number)),
  last: field('last', nullable(object<NonNullable<BackupStatus['last']>>({ endedAt: field('ended', time), ...runFields }))),
  dueAt: field('due', nullable(time))
})
