/** Sizes of the Kubo repositories, and results of garbage collection, as JSON. */
import type { Collected, RepositorySize } from '../../types.ts'
import { component } from '../descriptions.ts'
import { type Described, field, object } from './fields.ts'
import { cid, nullable, parsed, peerId, text, withJsonForm } from './values.ts'

/** Decimal text, because sizes can be as large as 2^64 - 1. */
const size = parsed(BigInt, ({ z }) => z.string().regex(/^\d+$/))

/** A line of `GET /ipfs/repositories`. */
const sizesJson = object<RepositorySize>({
  peer: field('peer', peerId),
  repoBytes: field('repo_bytes', size),
  maxBytes: field('max_bytes', size),
  objects: field('objects', size),
  error: field('error', text)
})
export const repositorySizeJson: typeof sizesJson = {
  ...sizesJson,
  read: (json, name) => withJsonForm(sizesJson.read(json, name), withSizesAsText)
}

/** `JSON.stringify` refuses a bigint. */
function withSizesAsText({ repoBytes, maxBytes, objects, ...rest }: RepositorySize): object {
  return { ...rest, repoBytes: `${repoBytes}`, maxBytes: `${maxBytes}`, objects: `${objects}` }
}

component(repositorySizeJson, 'RepositorySize', 'The size of a Kubo repository. Numbers are text, because they can be very large.', {
  max_bytes: '2^64 - 1 is no limit',
  objects: '0 if they were not counted',
  error: 'why the sizes are missing'
})

/** A line of `POST /ipfs/garbage`. */
export const collectedJson = object<Collected>({
  peer: field('peer', peerId),
  cid: field('cid', nullable(cid)),
  error: field('error', text)
})
component(collectedJson, 'Collected', 'A block that was removed, or without a `cid` an error.')

/** `POST /ipfs/gc` of ipfs-cluster, which `proxy/rest/garbage.ts` streams. */
export const collectionJson: Described = {
  schema(tools) {
    const { z } = tools
    const keys = z.array(z.object({ key: cid.schema(tools).nullable(), error: z.string().optional() }))
    const peer = z.object({ peer: peerId.schema(tools), peername: z.string(), keys, error: z.string().optional() })
    return z
      .object({ peer_map: z.record(z.string(), peer) })
      .meta({ id: 'Collection', description: 'The blocks that each peer has removed.' })
  }
}
