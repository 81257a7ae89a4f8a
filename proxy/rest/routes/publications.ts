/** Routes for published pinsets. */

import { z } from 'zod'
import { metadataIn, outsideCopiesJson, publicationJson } from '../../../src/api/followers.ts'
import { list as listOf } from '../../../src/api/json/values.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { lazy } from '../lazy-schema.ts'
import { flag, list, parsed, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const publishOptions = lazy(() =>
  z.object({
    prefix: text().meta({ description: 'publishes only pins whose names begin with it', absent: 'all pins' }),
    metadata: parsed(metadataIn).meta({
      description: 'publishes only pins with these metadata, a JSON object with texts',
      absent: 'all pins'
    }),
    names: flag().meta({ description: 'whether the list has the names of the pins; old lists stay readable for ever', absent: '`false`' }),
    addresses: list(address => address).meta({
      description: 'where followers reach the gateway ports of the cluster, such as `https://archive.example`',
      absent: 'the addresses of the peers with an open gateway port'
    })
  })
)

export const publicationRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/publications',
    right: 'read',
    id: 'publications',
    summary: 'lists the published pinsets, and what their followers hold',
    answers: listOf(publicationJson),
    answer: async ({ api, signal }) => (await api.publications({ signal })).map(publicationJson.write)
  }),
  route({
    method: 'POST',
    path: '/publications/:name',
    right: 'administer',
    id: 'publish',
    summary: 'publishes pins, so that followers can hold copies',
    query: publishOptions,
    answers: publicationJson,
    errors: { 409: 'no peer has a port for followers, or a member has a version without published pinsets' },
    answer: async ({ api, params, options, signal }) => {
      const { prefix, metadata, names: hasNames, addresses } = options
      return publicationJson.write(await api.publish(params.name ?? '', { prefix, metadata, hasNames, addresses, signal }))
    }
  }),
  route({
    method: 'DELETE',
    path: '/publications/:name',
    right: 'administer',
    id: 'unpublish',
    summary: 'ends a published pinset; all pins stay',
    errors: { 409: 'no such pinset is published' },
    answer: ({ api, params, signal }) => api.unpublish(params.name ?? '', { signal })
  }),
  route({
    method: 'GET',
    path: '/publications/copies/:cid',
    right: 'read',
    id: 'outside_copies',
    summary: 'shows how many followers hold a pin',
    answers: outsideCopiesJson,
    answer: async ({ api, params, signal }) => outsideCopiesJson.write(await api.outsideCopies(parseCid(params.cid ?? ''), { signal }))
  })
]
