/** The Access page: the tokens, and what each customer uses of their limits. */

import type { ListedToken } from '../../../src/api/customers.ts'
import { dayMs, durationInWords, formatCount, formatDateTime, plural, sanitize, timeAgo } from '../../../src/status/format.ts'
import { actionButton, asSentence, pageHeader, skeleton, type TableRow, table } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import type { Page } from './page.ts'
import { pageClient } from './page-client.ts'
import { shortList } from './short-list.ts'
import { Query, store } from './store.ts'
import { changeTokenDialog, removeCustomerDialog, revokeDialog, rightLabels, rotateDialog, tokenDialog } from './token-dialogs.ts'
import { isAtLimit, usageMeters } from './usage.ts'

const pollMs = 30_000
/** A token that nobody has used for this time is probably forgotten. */
const unusedMs = 180 * dayMs

export function accessPage(): Page {
  const tokens = new Query({ intervalMs: pollMs, read: signal => live.client.tokens({ signal }) })
  let allowsAnonymous = false
  const probeWithoutLogin = async () => {
    allowsAnonymous = (await pageClient().caller()).name === ''
    store.onChange()
  }
  // A protected peer refuses this request.
  probeWithoutLogin().catch(() => {})
  const list = shortList<ListedToken>({
    label: 'Find a token by name or prefix',
    pageSize: 50,
    textOf: ({ name, prefix }) => `${name} ${prefix}`,
    draw: shown => [warningsOf(shown), table(['Name', 'Rights', 'Usage', 'Expires', ''], shown.map(rowOf), 'tokens')]
  })
  const purpose =
    'A token gives a program or a person access through any peer. One with a prefix is a customer, who sees only their own pins.'
  return {
    draw: () => [
      pageHeader(titleOf(tokens.value), purpose, actionButton('New token', tokenDialog, 'primary')),
      h(
        allowsAnonymous ? 'p.notice' : 'p.muted',
        allowsAnonymous && h('b', 'This peer also accepts requests without a token, with full rights and no limits. '),
        'A port requires a token only if it has passwords, or if its peer sets ',
        h('code', 'flotilla.require_token'),
        '.'
      ),
      !!tokens.value?.length && list(tokens.value.toSorted((one, other) => urgencyOf(other) - urgencyOf(one)))
    ]
  }
}

/** Both tokens of an overlap have the same warning. */
function warningsOf(tokens: readonly ListedToken[]): Child {
  const texts = [...new Set(tokens.flatMap(({ warnings = [] }) => warnings))]
  const lines = texts.map(text => h('p', h('bdi', asSentence(sanitize(text, 600)))))
  return lines.length > 0 && h('div.notice.bad.stack', { 'data-key': 'warnings' }, lines)
}

/** Tokens that need attention come first, because a long list is cut. */
function urgencyOf(token: ListedToken): number {
  return token.isRemoving ? 3 : token.warnings?.length ? 2 : isAtLimit(token) ? 1 : 0
}

function titleOf(tokens: readonly ListedToken[] | undefined): Child {
  if (tokens === undefined) return skeleton(240)
  if (tokens.length === 0) return 'No tokens yet.'
  const unused = tokens.filter(({ lastUsedAt, createdAt }) => Date.now() - (lastUsedAt ?? createdAt) > unusedMs).length
  const full = tokens.filter(isAtLimit).length
  const parts = [
    plural(tokens.length, 'token'),
    full > 0 && `${formatCount(full)} at a limit`,
    unused > 0 && `${formatCount(unused)} unused for six months`
  ]
  return `${parts.filter(Boolean).join(', ')}.`
}

function rowOf(token: ListedToken): TableRow {
  const { name, may, prefix, createdAt, createdBy, expireAt, isExpired, lastUsedAt, copiesMax, graceUntil, isRemoving } = token
  const shownName = sanitize(name, 100)
  const action = (text: string, run: (token: ListedToken) => void, label = `${text} ${shownName}`) =>
    actionButton(text, () => run(token), '', label)
  const expiry = isExpired ? h('span.alarm', 'expired') : expireAt === null ? 'never' : `in ${durationInWords(expireAt - Date.now())}`
  const actions = isRemoving
    ? action('Finish removal…', removeCustomerDialog)
    : [
        action('Change…', changeTokenDialog),
        action('Rotate…', rotateDialog),
        prefix === '' ? action('Revoke…', revokeDialog, `Revoke… the token ${shownName}`) : action('Remove…', removeCustomerDialog)
      ]
  return {
    key: name,
    cells: [
      [
        h('b', h('bdi', shownName)),
        h('small', `created ${createdBy === '' ? '' : `by ${sanitize(createdBy, 60)}, `}${timeAgo(createdAt)}`),
        h('small', lastUsedAt === null ? 'no use seen' : `last used ${timeAgo(lastUsedAt)}`)
      ],
      [
        rightLabels[may],
        prefix !== '' && h('small', 'names that begin with ', h('code', sanitize(prefix, 60))),
        typeof copiesMax === 'number' && h('small', `at most ${plural(copiesMax, 'copy', 'copies')}`),
        !!token.warnings?.length && h('small.alarm', 'overlaps another prefix'),
        token.notes?.map(text => h('small', h('bdi', asSentence(sanitize(text, 600)))))
      ],
      prefix === '' ? h('span.muted', 'not counted') : usageMeters(token, `#/pins?${new URLSearchParams({ owner: name })}`),
      [
        isRemoving ? h('span.alarm', 'being removed') : expiry,
        typeof graceUntil === 'number' && h('small', `old secret: ${formatDateTime(graceUntil)}`)
      ],
      h('div.toolbar', actions)
    ]
  }
}
