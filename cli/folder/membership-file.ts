/** `membership.json` says that this identity has been a member of a cluster. It lies outside `data`, so it outlasts the loss of that folder. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { startPeer } from '../../cluster/peer.ts'
import { objectOf } from '../../src/api/json/fields.ts'
import { multiaddr, text, textList } from '../../src/api/json/values.ts'
import { readIfExists, syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'

type MembershipRecord = NonNullable<Parameters<typeof startPeer>[1]['joining']['membership']>

export async function openMembershipFile(folder: string, self: PeerId): Promise<MembershipRecord> {
  const file = join(folder, 'membership.json')
  let saved = await readIfExists(file)
  return {
    file,
    addresses: saved === undefined ? undefined : addressesIn(saved, self),
    async save(addresses) {
      const content = `${JSON.stringify({ id: self, addresses }, null, 2)}\n`
      if (content === saved) return
      await writeAtomically(file, content)
      await syncFolder(folder)
      saved = content
    },
    remove: () => rm(file, { force: true })
  }
}

/** `undefined` for the file of an earlier identity. A file that cannot be read still shows that there was a cluster. */
function addressesIn(content: string, self: PeerId): readonly Multiaddr[] | undefined {
  try {
    const from = objectOf(JSON.parse(content), 'membership')
    return text.read(from.id, 'id') === self ? textList(multiaddr).read(from.addresses, 'addresses') : undefined
  } catch {
    return []
  }
}
