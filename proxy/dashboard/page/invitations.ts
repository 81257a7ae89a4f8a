/** Creates, lists and revokes invitations for new peers. */

import { durationInWords, formatDateTime, sanitize, shortId, timeAgo } from '../../../src/status/format.ts'
import type { ListedInvitation, MadeInvitation } from '../../../src/types.ts'
import { actionButton, codeBlock, resultDialog, table, toast, tryChange } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'

/** Creates an invitation and shows it, once. */
export async function invite(): Promise<void> {
  let invitation: MadeInvitation | undefined
  if (!(await tryChange(async () => (invitation = await live.client.invite({ withLine: true })))) || invitation === undefined) return
  const { line, expireAt } = invitation
  const validity = `It admits one peer until ${formatDateTime(expireAt)}.`
  const content = [
    h('p.muted', 'On the new machine, with Kubo and flotilla installed, run this:'),
    codeBlock('flotilla init --join -'),
    line !== undefined && [
      h(
        'p.muted',
        `Paste this line at its prompt. ${validity} Treat it as a password: it contains the cluster secret, and is shown only once.`
      ),
      codeBlock(line.reveal())
    ],
    h('p.muted', 'Then start the new peer, which joins by itself:'),
    codeBlock('flotilla daemon')
  ]
  resultDialog('Invite a peer', content, 'flotilla peers add')
}

export function invitationList(invitations: readonly ListedInvitation[]): Child {
  const pending = invitations.filter(({ state }) => state === 'open')
  if (pending.length === 0) return null
  const revoke = async (id: string) => {
    if (await tryChange(() => live.client.revokeInvitation(id))) toast('The invitation is revoked.')
  }
  const rows = pending.map(({ id, createdAt, expireAt, madeBy, peer }) => ({
    key: id,
    cells: [
      h('code', shortId(id)),
      `by ${sanitize(live.nameOf(madeBy), 60)}, ${timeAgo(createdAt)}`,
      peer === null ? 'any peer, once' : h('code', shortId(peer)),
      `in ${durationInWords(expireAt - Date.now())}`,
      actionButton('Revoke', () => void revoke(id), '', `Revoke invitation ${shortId(id)}`)
    ]
  }))
  return h('section', h('h2', 'Open invitations'), table(['ID', 'Created', 'For', 'Expires', ''], rows))
}
