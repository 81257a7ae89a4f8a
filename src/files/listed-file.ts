/** An entry of a list of files, as `GET /files` and the commands print it. */
import { component } from '../api/descriptions.ts'
import { field, object, optional } from '../api/json/fields.ts'
import { choice, cid, count, nullable, text } from '../api/json/values.ts'
import type { Cid } from '../types.ts'

const types = ['file', 'folder', 'symlink', 'unreadable'] as const

export interface ListedFile {
  readonly path: string
  readonly type: (typeof types)[number]
  readonly cid: Cid
  readonly size: number | null
  readonly target?: string | undefined
  readonly reason?: string | undefined
}

export const listedFileJson = object<ListedFile>({
  path: field('path', text),
  type: field('type', choice(types, 'unreadable')),
  cid: field('cid', cid),
  size: field('size', nullable(count)),
  target: optional('target', text),
  reason: optional('reason', text)
})
component(listedFileJson, 'ListedFile', 'An entry of a folder.', {
  path: 'below the listed folder',
  size: 'bytes of a file; `null` for other types',
  target: 'of a symlink',
  reason: 'why the entry is unreadable'
})
