/** Names and their versions as JSON of the REST API, and their settings as a query. */

import { Secret } from '../../secret.ts'
import { latin1Bytes } from '../../text/bytes.ts'
import type { IpfsPath } from '../../types.ts'
import {
  type Name,
  type NameKey,
  type NameProgress,
  type NameSettings,
  type NameVersion,
  type SetNameOptions,
  type Tracking,
  versionStates
} from '../names.ts'
import { type Codec, converted, field, object } from './fields.ts'
import { durationText, queryOf } from './options.ts'
import { pinProgressJson } from './pins.ts'
import { choice, cid, count, flag, integer, list, nullable, orEmpty, parsed, text, texts, time } from './values.ts'

export const nameVersionJson = object<NameVersion>({
  number: field('number', count),
  cid: field('cid', cid),
  path: field('path', text),
  message: field('message', text),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  state: field('state', choice(versionStates, 'unpinned'))
})

export const trackingJson = object<Tracking>({
  source: field(
    'source',
    parsed(path => path as IpfsPath)
  ), // the peer has checked it
  bytesMax: field('max_bytes', count)
})

export const nameJson = object<Name>({
  label: field('label', text),
  id: field('id', orEmpty(text)),
  domains: field('domains', texts),
  keep: field('keep', count),
  current: field('current', nullable(count)),
  versions: field('versions', list(nameVersionJson)),
  sequence: field('sequence', nullable(count)),
  validUntil: field('valid_until', orEmpty(time)),
  ttlMs: field('ttl_ms', nullable(count)),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  tracking: field('tracking', nullable(trackingJson)),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  removedAt: field('removed', orEmpty(time))
})

export const nameProgressJson = object<NameProgress>({
  copies: field('copies', nullable(pinProgressJson)),
  name: field('name', nullable(nameJson)),
  isNewVersion: field('new_version', flag),
  done: field('done', flag)
})

export const checkedNameJson = converted(object<{ readonly name: Name | null }>({ name: field('name', nullable(nameJson)) }), {
  read: ({ name }) => name,
  write: (name: Name | null) => ({ name })
})

const base64Key: Codec<NameKey> = {
  ...parsed(text => new Secret<Uint8Array>(latin1Bytes(atob(text)))),
  write: key => btoa(String.fromCharCode(...key.reveal()))
}

export const nameKeyJson = converted(object<{ readonly key: NameKey }>({ key: field('key', base64Key) }), {
  read: ({ key }) => key,
  write: (key: NameKey) => ({ key })
})

/** The label is in the query, because a reverse proxy may decode its slashes in a path. */
export function writeNameOptions(
  name: string,
  options: NameSettings & SetNameOptions,
  more: Parameters<typeof queryOf>[0] = {}
): URLSearchParams {
  const query = queryOf({
    keep: options.keep,
    domains: options.domains,
    'replication-min': options.replicationMin,
    'replication-max': options.replicationMax,
    ttl: durationText(options.ttlMs),
    lifetime: durationText(options.lifetimeMs),
    message: options.message,
    sequence: options.sequence,
    staging: options.staging,
    'must-exist': options.mustExist,
    ...more
  })
  // An empty one is refused by the peer, and must not be left out.
  query.set('name', name)
  return query
}
