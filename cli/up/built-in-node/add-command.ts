/** The command `add`. Options that would change the CIDs in a way that this node does not know are refused. */
import type { CID } from 'multiformats/cid'
import { type Added, addFile, addFolder, type Folder, insertEntry } from './adding.ts'
import { formPartsOf } from './multipart.ts'
import type { NodeParts } from './node-parts.ts'
import { checkedName } from './pin-commands.ts'
import type { Call, Command } from './rpc.ts'
import { unsupported } from './rpc-error.ts'

const off = ['false']

export function addCommand(parts: NodeParts): Command {
  return {
    options: {
      'cid-version': ['0', '1'],
      'raw-leaves': 'flag',
      'wrap-with-directory': 'flag',
      pin: 'flag',
      'pin-name': 'text',
      progress: 'flag',
      chunker: ['size-262144', 'default'],
      hash: ['sha2-256'],
      'max-file-links': ['174'],
      'max-directory-links': ['0'],
      'max-hamt-fanout': ['256'],
      trickle: off,
      nocopy: off,
      // The ipfs program always sends these two defaults, and acts on the other three itself.
      'empty-dirs': ['true'],
      'inline-limit': ['32'],
      quiet: 'flag',
      quieter: 'flag',
      recursive: 'flag'
    },
    run: call => add(parts, call)
  }
}

/** Yields a line for each file and folder. A root is pinned before its line. */
async function* add({ store }: NodeParts, call: Call): AsyncGenerator {
  const name = checkedName(call.text('pin-name'))
  const version = call.text('cid-version') === '1' ? 1 : 0
  const settings = {
    version,
    hasRawLeaves: call.flag('raw-leaves', version === 1),
    put: (cid: CID, bytes: Uint8Array) => store.put(cid, bytes)
  } as const
  let isWrapped = call.flag('wrap-with-directory', false)
  const isRoot = (path: string) => (isWrapped ? path === '' : !path.includes('/'))
  const lineOf = async (path: string, { cid, cumulativeSize }: Added) => {
    if (isRoot(path) && call.flag('pin', true)) await store.pin(cid, { mode: 'recursive', name })
    return { Name: path, Hash: String(cid), Size: String(cumulativeSize) }
  }
  const all: Folder = new Map()
  using _blocks = store.hold()
  for await (const { name: path, type, body } of formPartsOf(call.request)) {
    if (type === 'application/symlink') throw unsupported('a symbolic link')
    if (type === 'application/x-directory') {
      // A folder without a name contains everything that follows.
      if (path === '') isWrapped = true
      else insertEntry(all, path, new Map())
      continue
    }
    const added = await addFile(body, settings)
    const named = path || String(added.cid)
    insertEntry(all, named, added)
    if (call.flag('progress', false)) yield { Name: path, Bytes: added.size }
    yield await lineOf(named, added)
  }
  const folders: readonly (readonly [string, Folder | Added])[] = isWrapped ? [['', all]] : [...all]
  for (const [top, entry] of folders)
    if (entry instanceof Map) for await (const folder of addFolder(entry, top, settings)) yield await lineOf(folder.path, folder)
}
