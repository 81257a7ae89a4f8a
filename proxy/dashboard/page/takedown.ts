/** The Takedown page: the deny rules, and whether each peer has removed their blocks. */
import type { DenyState, ListedDenyRule } from '../../../src/api/takedown.ts'
import { describePeerState } from '../../../src/client/takedown-steps.ts'
import { formatCount, formatDateTime, plural, sanitize, shortId } from '../../../src/status/format.ts'
import { actionButton, formDialog, pageHeader, type TableRow, table, toast } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import type { Page } from './page.ts'
import { shortList } from './short-list.ts'
import { Query } from './store.ts'
import { takedownDialog } from './takedown-dialog.ts'
import { trashHref } from './trash-filter.ts'

/** Each reading asks all peers, so it is frequent only in the first minute of a rule. */
const [quickPollMs, pollMs, recentMs] = [2_000, 20_000, 60_000]
const rulesMax = 2_000

export function takedownPage(): Page {
  const isRecent = ({ state, createdAt }: ListedDenyRule) => state !== 'removed' && Date.now() - createdAt < recentMs
  const query = new Query<readonly ListedDenyRule[]>({
    intervalMs: rules => (rules.some(isRecent) ? quickPollMs : pollMs),
    async read(signal) {
      const latest: ListedDenyRule[] = []
      for await (const rule of live.client.denyRules({ signal })) if (latest.push(rule) === rulesMax) break
      return latest
    }
  })
  const list = shortList<ListedDenyRule>({
    label: 'Find a rule by CID or reason',
    pageSize: 50,
    textOf: ({ cid, reason }) => `${cid} ${reason}`,
    draw: shown => table(['Content', 'Added', 'Blocks', ''], shown.map(rowOf), 'trash deny-rules')
  })
  const purpose = 'A denied CID is not served and cannot be pinned. All pins that contain it are removed, and its blocks are deleted.'
  return {
    draw() {
      // After a failure, an old "removed" must not stay on the page.
      const rules = query.failure === '' ? query.value : undefined
      return [
        pageHeader(titleOf(rules), purpose, actionButton('Take down…', takedownDialog, 'primary')),
        rules?.length === rulesMax && h('p.muted', 'Only the newest rules are shown. ', h('code', 'flotilla deny ls'), ' lists all.'),
        !!rules?.length && list(rules.toSorted((one, other) => Number(one.state === 'removed') - Number(other.state === 'removed')))
      ]
    }
  }
}

function titleOf(rules: readonly ListedDenyRule[] | undefined): string {
  if (rules === undefined) return 'Takedown'
  if (rules.length === 0) return 'Nothing is denied.'
  const part = (wanted: DenyState, text: string) => {
    const count = rules.filter(({ state }) => state === wanted).length
    return count > 0 && `${formatCount(count)} ${text}`
  }
  const denied = `${rules.length === rulesMax ? 'At least ' : ''}${plural(rules.length, 'CID')} denied`
  const parts = [denied, part('kept', 'still kept by a Kubo'), part('unknown', 'not confirmed'), part('pending', 'being removed')]
  return `${parts.filter(Boolean).join(', ')}.`
}

function rowOf(rule: ListedDenyRule): TableRow {
  const { cid, reason, createdAt, createdBy } = rule
  return {
    key: cid,
    cells: [
      [h('b', h('bdi', sanitize(reason, 500))), h('small', h('bdi.cid', cid))],
      [formatDateTime(createdAt), createdBy !== '' && h('small', 'by ', h('bdi', sanitize(createdBy, 64)))],
      blocksOf(rule),
      h(
        'div.toolbar',
        actionButton('Allow again…', () => allowDialog(rule), '', `Allow again… ${shortId(cid)}`)
      )
    ]
  }
}

function blocksOf({ state, peers }: ListedDenyRule): Child {
  if (state === 'removed') return peers.length === 1 ? 'removed' : `removed on all ${peers.length} peers`
  const left = peers.filter(peer => peer.state !== 'removed')
  return [
    left.map(peer =>
      h(
        peer.state === 'kept' ? 'p.alarm' : 'p',
        h('bdi', sanitize(peer.peerName, 40)),
        ': ',
        h('bdi', sanitize(describePeerState(peer), 900))
      )
    ),
    state === 'kept' && h('small', 'Remove that at the Kubo, with ', h('code', 'ipfs pin rm'), ' or ', h('code', 'ipfs files rm -r'), '.'),
    left.length < peers.length && h('small', `removed on ${plural(peers.length - left.length, 'peer')}`)
  ]
}

function allowDialog({ cid, createdAt }: ListedDenyRule): void {
  const submit = async (box: HTMLDialogElement) => {
    await live.client.removeDenyRule(cid)
    box.close()
    toast(`${shortId(cid)} is no longer denied.`)
  }
  const trash = h('a', { href: trashHref({ since: createdAt }) }, 'the trash')
  const content = [
    h('p', h('bdi.cid', cid), ' can then be pinned and served again.'),
    h('p.muted', 'Pins that were taken down stay in ', trash, '. Their blocks must be uploaded again, or come from another node.')
  ]
  formDialog('Remove the deny rule', { content, command: 'flotilla deny rm', submitLabel: 'Allow again', submit })
}
