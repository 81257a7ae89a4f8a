/** `GET /names`, which serves two calls: the list of names, and one name. */
import type { ReadOptions } from '../../../src/api/call-options.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { type Name, nameJson } from '../../../src/api/names.ts'
import { invalid } from '../../../src/errors.ts'
import { sendLines } from '../../http/reply.ts'
import { lazy } from '../lazy-schema.ts'
import { consistencyOptions } from '../options/filters.ts'
import { flag, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const listOptions = lazy(() =>
  consistencyOptions().extend({
    name: text().meta({ description: 'only the name with this label or IPNS name', absent: 'all names' }),
    removed: flag().meta({ description: '`true`: also removed names, whose keys are kept', absent: '`false`' })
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
  })
]

async function* one(api: ClusterApi, label: string, options: ReadOptions): AsyncIterable<Name> {
  const name = await api.name(label, options)
  if (name !== null) yield name
}
