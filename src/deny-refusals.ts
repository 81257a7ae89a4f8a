/** What cannot be denied in a cluster, or erased from a backup. */
import { denyReasonMax } from './api/takedown.ts'
import { emptyFolderCid } from './blocks/cids.ts'
import { invalid } from './errors.ts'
import { multihashOf } from './text/codec.ts'
import type { Cid } from './types.ts'

/** Blocks without content, which countless unrelated pins share. */
const emptyBlocks: ReadonlyMap<string, string> = new Map(
  Object.entries({
    bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku: 'the empty file',
    QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH: 'the empty file',
    [emptyFolderCid]: 'the empty folder'
  }).map(([cid, name]) => [hexOf(cid as Cid), name]) // canonical texts
)

/** @throws ClusterError `invalid` */
export function requireDeniable(cid: Cid): void {
  if (multihashOf(cid)[0] === 0)
    throw invalid('an inline CID carries its content itself, so no Kubo can remove it: deny the file or the folder that links to it')
  const name = emptyBlocks.get(hexOf(cid))
  if (name !== undefined) throw invalid(`${cid} is ${name}, which many unrelated pins contain: deny the folder that links to it`)
}

/** @throws ClusterError `invalid` */
export function requireReason(reason: string): void {
  if (reason.trim() === '') throw invalid('a deny rule needs a reason, such as the number of the complaint')
  if (reason.length > denyReasonMax) throw invalid(`the reason has ${reason.length} characters: at most ${denyReasonMax} are allowed`)
  if (!reason.isWellFormed()) throw invalid('the reason is not valid Unicode')
}

function hexOf(cid: Cid): string {
  return Buffer.from(multihashOf(cid)).toString('hex')
}
