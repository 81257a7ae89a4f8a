/** `GET /files/:cid`. The peer lists a folder, because only the first block of each entry tells its type, and that may be the whole file. */
import { z } from 'zod'
import { clusterSource } from '../../../src/files/cluster-source.ts'
import { listedFileJson } from '../../../src/files/listed-file.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { flag, text } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { type RestRoute, route } from '../route.ts'

const options = lazy(() =>
  z.object({
    path: text().meta({ description: 'a file or a folder below the CID', absent: 'the CID itself' }),
    recursive: flag().meta({ description: '`true`: also the entries of subfolders', absent: '`false`' })
  })
)

export const filesRoute: RestRoute = route({
  method: 'GET',
  path: '/files/:cid',
  id: 'list_files',
  right: 'read',
  summary: 'lists the entries of a folder in a pin, from whichever members have it',
  query: options,
  isStrict: true,
  answers: listedFileJson,
  isStream: true,
  errors: { 404: 'the token has a prefix, and has not pinned the CID', 409: 'there is no such file or folder, or it cannot be read' },
  async answer({ api, params, options: { path = '', recursive = false }, signal }, reply) {
    const root = parseCid(params.cid ?? '')
    // Most peers never list a folder, so they need not load the exporter.
    const { FileTree, resolveEntry } = await import('../../../src/files/file-tree.ts')
    const source = clusterSource(api, root)
    const link = await resolveEntry(source, root, path.split('/').filter(Boolean), { signal })
    return sendLines(reply, new FileTree(source, { ahead: 'entries', signal }).list(link, { recursive }), listedFileJson.write)
  }
})
