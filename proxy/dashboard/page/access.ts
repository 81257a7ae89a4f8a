/** The Access page: lists, creates and revokes tokens. */
import { type ListedToken, type Right, rights } from '../../../src/tokens.ts'
import {
  actionButton,
  button,
  codeBlock,
  dialogFooter,
  errorLine,
  field,
  openDialog,
  pageHeader,
  select,
  type TableRow,
  table,
  toast,
  tryChange
} from './components.ts'
import { type Child, h } from './dom.ts'
import { dayMs, formatBytes, formatCount, formatDuration, plural, sanitize, timeAgo } from './format.ts'
import { live } from './live.ts'
import { type Page, poll } from './page.ts'
import { pageClient } from './page-client.ts'

/** The token that was last created in this tab, for the Connect page. */
export let createdToken = ''

const pollMs = 30_000
/** A token that nobody has used for this time is probably forgotten. */
const unusedMs = 180 * dayMs

const rightLabels: Readonly<Record<Right, string>> = { read: 'read', pin: 'read and pin', administer: 'administer' }

export function accessPage(): Page {
  let tokens: readonly ListedToken[] | undefined
  let failure = ''
  const read = async () => {
    try {
      tokens = await live.client.tokens()
      failure = ''
    } catch (error) {
      failure = (error as Error).message
    }
    live.onChange()
  }
  let allowsAnonymous = false
  const probeWithoutLogin = async () => {
    allowsAnonymous = (await pageClient().caller()).name === ''
    live.onChange()
  }
  // A protected peer refuses this request.
  probeWithoutLogin().catch(() => {})
  const end = poll(pollMs, read)
  const row = (token: ListedToken) => rowOf(token, () => void read())
  const add = actionButton('New token', () => tokenDialog(() => void read()), 'primary')
  return {
    end,
    draw: () => [
      pageHeader(titleOf(tokens), failure || 'A token gives a program or a person access to the cluster, through any peer.', add),
      h(
        'p',
        allowsAnonymous && h('b', 'This peer also accepts requests without a token, with full rights. '),
        'A port requires a token only if it has passwords, or if its peer sets ',
        h('code', 'flotilla.require_token'),
        '.'
      ),
      tokens !== undefined && tokens.length > 0 && table(['Name', 'Rights', 'Last used', 'Expires', ''], tokens.map(row))
    ]
  }
}

function titleOf(tokens: readonly ListedToken[] | undefined): Child {
  if (tokens === undefined) return 'Tokens'
  if (tokens.length === 0) return 'No tokens yet.'
  const unused = tokens.filter(({ lastUsedAt, createdAt }) => Date.now() - (lastUsedAt ?? createdAt) > unusedMs).length
  return `${plural(tokens.length, 'token')}${unused > 0 ? `, ${formatCount(unused)} unused for six months` : ''}.`
}

function rowOf(token: ListedToken, onChange: () => void): TableRow {
  const { name, may, prefix, createdAt, createdBy, expireAt, isExpired, lastUsedAt } = token
  const revoke = async () => {
    if (!(await tryChange(() => live.client.removeToken(name)))) return
    toast(`“${sanitize(name, 60)}” is revoked on every peer.`)
    onChange()
  }
  return {
    key: name,
    cells: [
      [
        h('b', h('bdi', sanitize(name, 100))),
        h('small', `created ${createdBy === '' ? '' : `by ${sanitize(createdBy, 60)}, `}${timeAgo(createdAt)}`)
      ],
      [rightLabels[may], prefix !== '' && h('small', 'names that begin with ', h('code', sanitize(prefix, 60))), limitsOf(token)],
      lastUsedAt === null ? 'not yet' : timeAgo(lastUsedAt),
      isExpired ? 'expired' : expireAt === null ? 'never' : `in ${formatDuration(expireAt - Date.now())}`,
      actionButton('Revoke', () => void revoke(), '', `Revoke the token ${sanitize(name, 60)}`)
    ]
  }
}

function limitsOf({ pins, pinsMax, bytes: used, bytesMax }: ListedToken): Child {
  const parts = [
    pinsMax !== null && `${formatCount(pins ?? 0)} of ${plural(pinsMax, 'pin')}`,
    bytesMax !== null && `${formatBytes(used ?? 0)} of ${formatBytes(bytesMax)}`
  ]
  const shown = parts.filter(part => part !== false)
  return shown.length > 0 && h('small', shown.join(', '))
}

const lifetimes = [
  [365 * dayMs, 'in 1 year'],
  [30 * dayMs, 'in 1 month'],
  [0, 'never']
] as const

export function tokenDialog(onDone: () => void = () => {}): void {
  openDialog('New token', box => {
    const name = h('input', { type: 'text', placeholder: 'Who or what uses it', required: true, autocomplete: 'off' })
    const choices = rights.map(right => [right, rightLabels[right]] as const)
    const may = select(choices, 'pin')
    const lifetime = select(lifetimes)
    const prefix = h('input', { type: 'text', placeholder: 'any', autocomplete: 'off' })
    const formError = errorLine()
    const create = async () => {
      if (!name.reportValidity()) return
      const forMs = Number(lifetime.value)
      const options = { may: may.value as Right, ...(prefix.value !== '' && { prefix: prefix.value }), ...(forMs > 0 && { forMs }) } // its choices are rights
      let secret = ''
      if (!(await tryChange(async () => (secret = (await live.client.addToken(name.value, options)).token.reveal()), formError.show)))
        return
      createdToken = secret
      onDone()
      const done = button('Done', () => box.close(), 'primary')
      box.firstElementChild?.replaceChildren(
        h('h2', `Token for ${sanitize(name.value, 60)}`),
        h('p.muted', 'It is shown only once. The examples on the Connect page include it until you close this tab.'),
        codeBlock(secret),
        h('div.dialog-footer', done)
      )
    }
    const submit = button('Create', () => void create(), 'primary')
    return [
      h('div.fields', field('Name', name), field('Rights', may), field('Expires', lifetime)),
      field('Only pins whose names begin with', prefix),
      formError.node,
      dialogFooter(box, 'flotilla token add', submit)
    ]
  })
}
