/** Routes for names. A label may have slashes, which a reverse proxy may decode in a path, so it travels in the query. Keys travel in bodies. */
import { z } from 'zod'
import type { ReadOptions } from '../../../src/api/call-options.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import {
  checkedNameJson,
  defaultKeep,
  keyFileBytesMax,
  type Name,
  type NameSettings,
  nameJson,
  nameKeyJson,
  nameProgressJson,
  parseDomain,
  type SetNameOptions
} from '../../../src/api/names.ts'
import { invalid } from '../../../src/errors.ts'
import { Secret } from '../../../src/secret.ts'
import { isPath, parseDuration, parseTarget } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { boundedBody } from '../json-body.ts'
import { lazy, type OutputOf } from '../lazy-schema.ts'
import { consistencyOptions } from '../options/filters.ts'
import { count, flag, list, parsed, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const unchanged = 'it stays'

const nameOptions = lazy(() => z.object({ name: text().meta({ description: 'a label, or the IPNS name', examples: ['books'] }) }))

const listOptions = lazy(() =>
  consistencyOptions().extend({
    name: text().meta({ description: 'only the name with this label or IPNS name', absent: 'all names' }),
    removed: flag().meta({ description: '`true`: also removed names, whose keys are kept', absent: '`false`' })
  })
)

const settingsOptions = lazy(() =>
  nameOptions().extend({
    keep: count().meta({ description: 'how many versions stay pinned', absent: `${unchanged}; at first ${defaultKeep}` }),
    domains: list(parseDomain).meta({ description: 'domains to add, comma-separated; only for administrators' }),
    'replication-min': copies().meta({
      description: "copies of each new version; -1 for every peer, 0 for the configuration's",
      absent: unchanged
    }),
    'replication-max': copies().meta({ description: 'the most copies, likewise', absent: unchanged }),
    ttl: parsed(parseDuration).meta({ description: 'how long resolvers may cache a record', absent: unchanged, examples: ['1m'] })
  })
)

const checkOptions = lazy(() =>
  settingsOptions().extend({
    message: text().meta({ description: 'a note on the version' }),
    sequence: count({ digitsMax: 16 }).meta({ description: 'of the new record', absent: 'the next' }),
    lifetime: parsed(parseDuration).meta({ description: 'how long the new record is valid', absent: '30 days', examples: ['720h'] }),
    'must-exist': flag().meta({ description: '`true`: fails instead of creating the name', absent: '`false`' })
  })
)

const setOptions = lazy(() =>
  checkOptions().extend({
    target: parsed(parseTarget).meta({ description: 'a CID, or a path such as `/ipfs/<cid>/docs`' }),
    staging: text().meta({ description: 'as given to `POST /add`; that temporary request is removed' })
  })
)

const rollBackOptions = lazy(() =>
  nameOptions().extend({ to: count().meta({ description: 'the number of a version', absent: 'the one before the current' }) })
)

const editOptions = lazy(() =>
  settingsOptions().extend({ 'remove-domains': list(parseDomain).meta({ description: 'domains to remove; only for administrators' }) })
)

const removeOptions = lazy(() =>
  nameOptions().extend({ 'delete-key': flag().meta({ description: '`true`: also deletes the key, for good', absent: 'the key is kept' }) })
)

const importOptions = lazy(() =>
  settingsOptions().extend({
    sequence: count({ digitsMax: 16 }).meta({ description: 'the last number that the key has signed', absent: 'it is looked up' })
  })
)

const trackOptions = lazy(() =>
  settingsOptions()
    .omit({ ttl: true })
    .extend({
      source: parsed(parseTarget).meta({ description: '`/ipns/` with a key or a DNSLink domain', examples: ['/ipns/books.example'] }),
      'max-bytes': count({ digitsMax: 16 }).meta({ description: 'larger versions are not pinned', absent: `${unchanged}; at first 10 GB` })
    })
)

const missing = { 409: 'there is no such name' }
const taken = { 409: 'the label or a domain is taken, or a member has a version without names' }
const keyLimit = { bytesMax: keyFileBytesMax, tooLong: 'the body is too long for a key: expected the file of "ipfs key export"' }

export const nameRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/names',
    id: 'names',
    right: 'read',
    summary: 'lists the names, with their versions',
    query: listOptions,
    isStrict: true,
    answers: nameJson,
    isStream: true,
    answer({ api, options: { name, removed }, consistency, signal }, reply) {
      if (name !== undefined && removed) throw invalid('parameter removed is for the whole list: leave out name')
      const names = name === undefined ? api.names({ withRemoved: removed, consistency, signal }) : one(api, name, { consistency, signal })
      return sendLines(reply, names, nameJson.write)
    }
  }),
  route({
    method: 'POST',
    path: '/names/set',
    id: 'set_name',
    right: 'pin',
    summary: 'pins content, waits for its copies, and makes it the current version of a name',
    query: setOptions,
    isStrict: true,
    answers: nameProgressJson,
    isStream: true,
    errors: { 409: `${taken[409]}; or fewer peers than the minimum can take the pin` },
    answer({ api, options, signal }, reply) {
      const call = { ...setOptionsOf(options), staging: options.staging, signal }
      return sendLines(reply, api.setName(required(options, 'name'), required(options, 'target'), call), nameProgressJson.write)
    }
  }),
  route({
    method: 'POST',
    path: '/names/check',
    id: 'check_name',
    right: 'pin',
    summary: 'checks whether a name could be set, and changes nothing',
    query: checkOptions,
    isStrict: true,
    answers: checkedNameJson,
    errors: taken,
    answer: async ({ api, options, signal }) =>
      checkedNameJson.write(await api.checkName(required(options, 'name'), { ...setOptionsOf(options), signal }))
  }),
  route({
    method: 'POST',
    path: '/names/rollback',
    id: 'roll_back_name',
    right: 'pin',
    summary: 'makes a kept version the current one',
    query: rollBackOptions,
    isStrict: true,
    answers: nameJson,
    errors: { 409: 'there is no such name or version, or the version is no longer pinned' },
    answer: async ({ api, options, signal }) =>
      nameJson.write(await api.rollBackName(required(options, 'name'), { to: options.to, signal }))
  }),
  route({
    method: 'POST',
    path: '/names/edit',
    id: 'change_name',
    right: 'pin',
    summary: 'changes the domains and the settings of a name',
    query: editOptions,
    isStrict: true,
    answers: nameJson,
    errors: { 409: `${missing[409]}, or a domain is taken` },
    async answer({ api, options, signal }) {
      const edit = { ...settingsOf(options), withoutDomains: options['remove-domains'], signal }
      return nameJson.write(await api.changeName(required(options, 'name'), edit))
    }
  }),
  route({
    method: 'DELETE',
    path: '/names',
    id: 'remove_name',
    right: 'pin',
    summary: 'stops serving a name, and moves its versions into the trash',
    query: removeOptions,
    isStrict: true,
    answers: nameJson,
    errors: missing,
    answer: async ({ api, options, signal }) =>
      nameJson.write(await api.removeName(required(options, 'name'), { forgetsKey: options['delete-key'], signal }))
  }),
  route({
    method: 'POST',
    path: '/names/import',
    id: 'import_name',
    right: 'pin',
    summary: 'creates a name with an existing key',
    query: importOptions,
    isStrict: true,
    body: {
      type: 'application/octet-stream',
      description: 'the file of `ipfs key export`',
      schema: () => z.string().meta({ contentMediaType: 'application/octet-stream' })
    },
    answers: nameJson,
    errors: taken,
    async answer({ api, options, body, signal }) {
      const key = new Secret<Uint8Array>(await boundedBody(body, keyLimit))
      const call = { ...settingsOf(options), sequence: options.sequence, signal }
      return nameJson.write(await api.importName(required(options, 'name'), key, call))
    }
  }),
  route({
    // Not `GET`, so that no cache keeps the answer, and no link leads to it.
    method: 'POST',
    path: '/names/export',
    id: 'export_name',
    right: 'pin',
    summary: 'gives the private key of a name to an administrator, or to the customer who owns it',
    query: nameOptions,
    isStrict: true,
    answers: nameKeyJson,
    errors: { 409: `${missing[409]}, or it has no key` },
    answer: async ({ api, options, signal }) => nameKeyJson.write(await api.exportName(required(options, 'name'), { signal }))
  }),
  route({
    method: 'POST',
    path: '/names/track',
    id: 'track_name',
    right: 'administer',
    summary: 'pins each new version of a name of somebody else',
    query: trackOptions,
    isStrict: true,
    answers: nameJson,
    errors: taken,
    async answer({ api, options, signal }) {
      const source = required(options, 'source')
      if (!isPath(source)) throw invalid('parameter source invalid: a CID never changes, expected /ipns/ with a key or a domain')
      const call = { ...settingsOf(options), bytesMax: options['max-bytes'], signal }
      return nameJson.write(await api.trackName(required(options, 'name'), source, call))
    }
  })
]

/** Unlike in the options of a pin, 0 is a value: it goes back to the default. */
function copies() {
  const read = (text: string) => {
    if (!/^(-1|\d{1,9})$/.test(text)) throw invalid('expected a whole number, -1 for every peer')
    return Number(text)
  }
  return parsed(read, { type: 'integer', minimum: -1, maximum: 999_999_999 })
}

function required<Options, Key extends keyof Options & string>(options: Options, key: Key): NonNullable<Options[Key]> {
  const value = options[key]
  if (value == null) throw invalid(`parameter ${key} is missing`)
  return value
}

function settingsOf(options: OutputOf<typeof settingsOptions>): NameSettings {
  const { keep, domains, ttl: ttlMs } = options
  return { keep, domains, replicationMin: options['replication-min'], replicationMax: options['replication-max'], ttlMs }
}

function setOptionsOf(options: OutputOf<typeof checkOptions>): SetNameOptions {
  const { message, sequence, lifetime: lifetimeMs } = options
  return { ...settingsOf(options), message, sequence, lifetimeMs, mustExist: options['must-exist'] }
}

async function* one(api: ClusterApi, label: string, options: ReadOptions): AsyncIterable<Name> {
  const name = await api.name(label, options)
  if (name !== null) yield name
}
