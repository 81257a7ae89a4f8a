/** `GET /names`, which serves two calls: the list of names, and one name; and the files of a version. */
import { z } from 'zod'
import type { ReadOptions } from '../../../src/api/call-options.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { type Name, nameJson } from '../../../src/api/names.ts'
import { invalid } from '../../../src/errors.ts'
import { type VersionFile, versionFileJson } from '../../../src/sites/delta.ts'
import { sendLines } from '../../http/reply.ts'
import { consistencyOptions } from '../../options/filters.ts'
import { count, flag, text } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { BaseVersion } from '../base-version.ts'
import { type RestRoute, route } from '../route.ts'

const listOptions = lazy(() =>
  consistencyOptions().extend({
    name: text().meta({ description: 'only the name with this label or IPNS name', absent: 'all names' }),
    removed: flag().meta({ description: '`true`: also removed names, whose keys are kept', absent: '`false`' })
  })
)

const filesOptions = lazy(() =>
  z.object({
    name: text().meta({ description: 'a label, or the IPNS name' }),
    version: count().meta({ description: 'the number of a pinned version' })
  })
)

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
    method: 'GET',
    path: '/names/files',
    id: 'version_files',
    right: 'pin',
    summary: 'lists the files of a version with their blocks, so that a deploy can leave these out',
    query: filesOptions,
    required: ['name', 'version'],
    isStrict: true,
    answers: versionFileJson,
    isStream: true,
    errors: { 409: 'the version is not kept, was not made by a deploy, is too large, or cannot be read' },
    async answer({ api, blocks, options: { name, version }, signal }, reply) {
      if (name === undefined || version === undefined) throw invalid('the parameters name and version are required: give both')
      return sendLines(reply, filesOf(await BaseVersion.open({ api, blocks }, name, version, { signal })), versionFileJson.write)
    }
  })
]

async function* filesOf(version: BaseVersion): AsyncIterable<VersionFile> {
  yield* await version.files()
}

async function* one(api: ClusterApi, label: string, options: ReadOptions): AsyncIterable<Name> {
  const name = await api.name(label, options)
  if (name !== null) yield name
}
