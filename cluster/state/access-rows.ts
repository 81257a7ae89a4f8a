/** The agreed rows that grant or refuse access. What was revoked in them stays revoked when etcd is restored from an older backup. */
import type { MissingRow, Restrictions } from './state-machine.ts'
import { keyText, prefixRange } from './store/keys.ts'
import type { Rows } from './store/store.ts'
import { hasInvited, invitationPrefix, invitedNote, type PeerAdmission, readPeerAdmission, removalNote } from './tables/invitations.ts'
import { noteRows, writeNote } from './tables/notes.ts'
import type { Table } from './tables/table.ts'
import { agreedRowOf } from './tables/table-rows.ts'
import { tokenPrefix } from './tables/tokens.ts'

const corePrefixes = [tokenPrefix, invitationPrefix]

export function isAccessRow(key: Uint8Array, tables: readonly Table[]): boolean {
  const text = keyText(key)
  return (
    corePrefixes.some(prefix => text.startsWith(prefix)) || tables.some(table => isAboutAccess(table) && text.startsWith(table.row.prefix))
  )
}

/** The rows as etcd has them. */
export async function accessRowsOf(state: Pick<Rows, 'rows'>, tables: readonly Table[]) {
  const found: { readonly key: Uint8Array; readonly value: Uint8Array }[] = []
  for (const prefix of corePrefixes) for await (const [key, value] of state.rows(prefixRange(prefix))) found.push({ key, value })
  for (const table of tables.filter(isAboutAccess))
    for await (const row of state.rows(prefixRange(table.row.prefix))) found.push(agreedRowOf(table, row))
  return found
}

function isAboutAccess(table: Table): boolean {
  return table.afterEtcdRestore === 'put back the latest rows'
}

/** See `RowMachine.restrictionsFor`. */
export async function restrictionsFor(own: PeerAdmission, other: Pick<Rows, 'rows'>, index: number): Promise<Restrictions> {
  const restored = await readPeerAdmission(other)
  // An invitation that this peer does not know is from after the restore, and so is later than any removal that it knows.
  const later = [...restored.invitations.values()].filter(({ hash }) => !own.invitations.has(hash))
  const readmitted = new Set(later.map(({ peer, used }) => used && peer))
  const removed = [...own.removed].filter(([peer]) => !readmitted.has(peer))
  const notes = [
    ...(hasInvited(own) && !restored.isInvitedNoted ? [invitedNote(0)] : []),
    ...removed.flatMap(([peer, { at }]) => (restored.removed.has(peer) ? [] : removalNote(peer, at)))
  ]
  // They get the highest free indexes, because a restore may lower the revisions, and only a later invitation readmits a peer.
  const taken = new Set(await Array.fromAsync(noteRows(other), row => row.index))
  let free = index + 1
  const rows = notes.flatMap((note): MissingRow[] => {
    do free--
    while (taken.has(free))
    return free < 0 ? [] : [{ ...writeNote({ index: free, note }), changedAt: 0 }]
  })
  return { rows, removed: new Set(removed.map(([peer]) => peer)) }
}
