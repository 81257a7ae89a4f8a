/** `/add/leaves` tells a client how Kubo cuts files, and which of their blocks it need not send. */
import { z } from 'zod'
import { blockCidsJson, blockListLimit } from '../../../src/api/json/blocks.ts'
import { blockCid } from '../../../src/blocks/cids.ts'
import { wantedMax } from '../../../src/blocks/types.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { leafFormatJson } from '../../../src/sites/delta.ts'
import { parsePeerId } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { readLeafFormat } from '../../kubo/failover/import-settings.ts'
import { oneOf, parsed } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { refuseIgnoredFields } from '../ignored-fields.ts'
import { readJsonBody } from '../json-body.ts'
import { type RestRoute, route } from '../route.ts'

const formatOptions = lazy(() =>
  z.object({ 'cid-version': oneOf(['0', '1']).meta({ description: 'that of the upload', absent: 'the setting of Kubo' }) })
)

const knownOptions = lazy(() =>
  z.object({ peer: parsed(parsePeerId).meta({ description: 'the id of a member whose Kubo is asked too', absent: 'only this peer' }) })
)

export const leafRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/add/leaves',
    id: 'leaf_format',
    right: 'pin',
    summary: 'tells how an upload with `import-settings` cuts files into blocks',
    query: formatOptions,
    isStrict: true,
    answers: leafFormatJson,
    errors: { 409: 'Kubo hides its settings, or cuts files in a way that a client cannot predict' },
    async answer({ kubo, options, signal }) {
      const version = options['cid-version']
      const format = await readLeafFormat(kubo, version === undefined ? '' : `cid-version=${version}`, signal)
      if (format !== undefined) return leafFormatJson.write(format)
      throw new ClusterError({ code: 'conflict' }, 'the blocks of an upload cannot be predicted from the Import settings of Kubo')
    }
  }),
  route({
    method: 'POST',
    path: '/add/leaves',
    id: 'known_leaves',
    right: 'pin',
    summary: 'tells which blocks of files the cluster has, so that an upload can leave them out',
    query: knownOptions,
    isStrict: true,
    body: { type: 'application/json', description: `up to ${wantedMax} CIDs`, schema: blockCidsJson },
    answers: blockCidsJson,
    async answer({ blocks, options: { peer }, body, signal }) {
      const json = await readJsonBody(body, blockListLimit)
      refuseIgnoredFields(json, blockCidsJson, { parameters: ['peer'] })
      const cids = blockCidsJson.read(json, 'body')
      if (cids.length > wantedMax) throw invalid(`one call can ask for at most ${wantedMax} blocks`)
      const left = new Set(cids.map(blockCid))
      const known: Cid[] = []
      for (const member of new Set([peer, undefined])) {
        try {
          for await (const block of left.size > 0 ? blocks.findBlocks([...left], { peer: member, areLeaves: true, signal }) : [])
            if ('links' in block && left.delete(block.cid)) known.push(block.cid)
        } catch (error) {
          // The client sends what was not found, and its upload names any fault that matters.
          if (signal.aborted || !(error instanceof ClusterError)) throw error
        }
      }
      return blockCidsJson.write(known)
    }
  })
]
