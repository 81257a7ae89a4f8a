/** Tokens: who and what may use the cluster. */
import { type ListedToken, type Right, rights } from '../../../src/tokens.ts'
import { live } from './live.ts'
import { type Child, h } from './nodes.ts'
import { pageClient } from './own-address.ts'
import { type Page, repeated } from './page.ts'
import { attempt, button, changing, code, command, head, open, refusal, say, table } from './parts.ts'
import { bytes, count, many, plain, span, when } from './words.ts'

/** The last token that was made on this page, until it is closed. */
export let madeToken = ''

const lookMs = 30_000
const dayMs = 86_400_000
/** A token that nobody has used for this time is probably forgotten. */
const oldMs = 180 * dayMs

const words: Readonly<Record<Right, string>> = { read: 'look', pin: 'look and pin', administer: 'do everything' }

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
  let isOpen = false
  pageClient()
    .caller()
    .then(
      ({ name }) => {
        isOpen = name === ''
        live.onChange()
      },
      // Refused, as it should be.
      () => {}
    )
  const end = repeated(lookMs, read)
  const add = changing('New token', () => tokenDialog(() => void read()), 'primary')
  return {
    end,
    draw: () => [
      head(
        titleOf(tokens),
        failure || 'A token lets a program or a person use the cluster, on every peer. Ended here, it is worthless everywhere.',
        add
      ),
      h(
        'p',
        null,
        isOpen && h('b', null, 'This peer also answers callers without a token, who may do everything. '),
        'A port refuses callers without a token only if it has passwords, or if its peer has ',
        h('code', null, 'flotilla.require_token'),
        '.'
      ),
      tokens !== undefined &&
        tokens.length > 0 &&
        table(
          ['Name', 'May', 'Last used', 'Ends', ''],
          tokens.map(token => rowOf(token, () => void read()))
        )
    ]
  }
}

function titleOf(tokens: readonly ListedToken[] | undefined): Child {
  if (tokens === undefined) return 'Tokens'
  if (tokens.length === 0) return 'No tokens yet.'
  const old = tokens.filter(({ lastUsedAt, createdAt }) => Date.now() - (lastUsedAt ?? createdAt) > oldMs).length
  return `${many(tokens.length, 'token')}${old > 0 ? `, ${count(old)} not used for long` : ''}.`
}

function rowOf(token: ListedToken, onChange: () => void): { readonly key: string; readonly cells: readonly Child[] } {
  const { name, may, prefix, createdAt, createdBy, expireAt, isExpired, lastUsedAt } = token
  const end = async () => {
    if (!(await attempt(() => live.client.removeToken(name)))) return
    say(`“${plain(name, 60)}” is worthless now, on every peer. Programs that use it are refused.`)
    onChange()
  }
  return {
    key: name,
    cells: [
      [
        h('b', null, h('bdi', null, plain(name, 100))),
        h('small', null, `made ${createdBy === '' ? '' : `by ${plain(createdBy, 60)}, `}${when(createdAt)}`)
      ],
      [words[may], prefix !== '' && h('small', null, 'names that begin with ', h('code', null, plain(prefix, 60))), limitsOf(token)],
      lastUsedAt === null ? 'not yet' : when(lastUsedAt),
      isExpired ? 'has ended' : expireAt === null ? 'never' : `in ${span(expireAt - Date.now())}`,
      changing('End it', () => void end(), '', `End the token ${plain(name, 60)}`)
    ]
  }
}

function limitsOf({ pins, pinsMax, bytes: used, bytesMax }: ListedToken): Child {
  const parts = [
    pinsMax !== null && `${count(pins ?? 0)} of ${many(pinsMax, 'pin')}`,
    bytesMax !== null && `${bytes(used ?? 0)} of ${bytes(bytesMax)}`
  ]
  const shown = parts.filter(part => part !== false)
  return shown.length > 0 && h('small', null, shown.join(', '))
}

const times: readonly (readonly [text: string, ms: number])[] = [
  ['in 1 year', 365 * dayMs],
  ['in 1 month', 30 * dayMs],
  ['never', 0]
]

export function tokenDialog(onDone: () => void = () => {}): void {
  open('New token', box => {
    const name = h('input', { type: 'text', placeholder: 'Who or what uses it', required: true, autocomplete: 'off' })
    const may = h(
      'select',
      null,
      rights.map(right => h('option', { value: right, selected: right === 'pin' }, words[right]))
    )
    const ends = h(
      'select',
      null,
      times.map(([text, ms]) => h('option', { value: ms }, text))
    )
    const prefix = h('input', { type: 'text', placeholder: 'any', autocomplete: 'off' })
    const refused = refusal()
    const field = (label: string, input: HTMLElement) => h('label', null, h('span', null, label), input)
    const make = async () => {
      if (!name.reportValidity()) return
      const forMs = Number(ends.value)
      const options = { may: may.value as Right, ...(prefix.value !== '' && { prefix: prefix.value }), ...(forMs > 0 && { forMs }) } // its choices are rights
      let secret = ''
      if (!(await attempt(async () => (secret = (await live.client.addToken(name.value, options)).token.reveal()), refused.show))) return
      madeToken = secret
      onDone()
      box.firstElementChild?.replaceChildren(
        h('h2', null, `Token for ${plain(name.value, 60)}`),
        h('p.soft', null, 'It is shown only now. The lines on the page Connect have it until you close this page.'),
        code(secret),
        h(
          'div.end',
          null,
          button('Done', () => box.close(), 'primary')
        )
      )
    }
    return [
      h('h2', null, 'New token'),
      h('div.fields', null, field('Name', name), field('May', may), field('Ends', ends)),
      field('Only pins whose names begin with', prefix),
      refused.node,
      h(
        'div.end',
        null,
        command('flotilla token add'),
        button('Cancel', () => box.close()),
        button('Make it', () => void make(), 'primary')
      )
    ]
  })
}
