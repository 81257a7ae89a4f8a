/** The list of a pin's requests, on its page. */

import { isVersion } from '../../../src/pin-requests.ts'
import { formatDateTime, plural, sanitize } from '../../../src/status/format.ts'
import type { OwnedRequest, Pin } from '../../../src/types.ts'
import { actionButton, section, type TableRow, table } from './components.ts'
import { type Child, h } from './dom.ts'
import { live, may } from './live.ts'
import { isOwn, ownerLabel, ownersAmong } from './owners.ts'
import { changeDialog } from './pin-changes.ts'
import { shortList } from './short-list.ts'
import { unpin } from './unpin.ts'

/** Entries of a request's metadata that are shown before the rest is folded away. */
const metadataMax = 4

/** @returns a function that draws the section. It remembers the search among many requests */
export function requestsSection(): (pin: Pin, requests: readonly OwnedRequest[]) => Child {
  let rowOf: (request: OwnedRequest) => TableRow
  let columns: readonly string[]
  const list = shortList<OwnedRequest>({
    label: 'Find a request by owner or name',
    pageSize: 20,
    textOf: ({ owner, name }) => `${owner} ${name}`,
    draw: shown => table(columns, shown.map(rowOf), 'requests')
  })
  return (pin, requests) => {
    // The buttons of the page act on an only request, if it is the user's own.
    const hasActions = may('pin') && (requests.length > 1 || !requests.every(one => isOwn(one) || isVersion({ key: one.id })))
    const actionsOf = (request: OwnedRequest) => {
      const label = sanitize(request.name, 60) || 'without a name'
      const remove = () => void unpin([pin], { request })
      return h(
        'div.toolbar',
        actionButton('Change…', () => changeDialog(pin, { request, requests }), '', `Change… the request ${label}`),
        actionButton('Remove', remove, '', `Remove the request ${label}`)
      )
    }
    columns = ['Name', ...(live.isRestricted ? [] : ['Owner']), 'Copies', 'Expires', 'Added', ...(hasActions ? [''] : [])]
    rowOf = request => ({ key: request.id, cells: [...cellsOf(request), ...(hasActions ? [actionsOf(request)] : [])] })
    const { count } = ownersAmong(requests)
    const title = `${plural(requests.length, 'request')}${count > 1 && !live.isRestricted ? ` of ${plural(count, 'owner')}` : ''}`
    const rule = requests.length > 1 && h('small', 'The pin stays while it has one, with the most copies that any asks for')
    return section(title, rule, list(requests))
  }
}

function cellsOf(request: OwnedRequest): readonly Child[] {
  const { owner, name, metadata, expireAt, createdAt, createdBy } = request
  return [
    [name === '' ? h('span.muted', 'No name') : h('b', h('bdi', sanitize(name))), metadataOf(metadata)],
    ...(live.isRestricted ? [] : [ownerLabel(owner)]),
    describeCopies(request),
    expireAt === null ? 'never' : formatDateTime(expireAt),
    [formatDateTime(createdAt), createdBy !== '' && createdBy !== owner && h('small', `by ${sanitize(createdBy, 60)}`)]
  ]
}

function metadataOf(metadata: OwnedRequest['metadata']): Child {
  const lines = Object.entries(metadata).map(([key, value]) =>
    h('small', h('bdi', sanitize(key, 60)), ': ', h('bdi', sanitize(value, 1_000)))
  )
  const rest = lines.slice(metadataMax)
  // The memo keeps it open when the page is redrawn.
  const folded = h('details', { 'data-memo': rest.map(line => line.textContent).join() }, h('summary', `${rest.length} more`), rest)
  return [lines.slice(0, metadataMax), rest.length > 0 && folded]
}

export function describeCopies({ replicationMin: min, replicationMax: max }: Pick<Pin, 'replicationMin' | 'replicationMax'>): string {
  if (max === -1) return min > 0 ? `on every peer, at least ${min}` : 'on every peer'
  return min === max ? String(max) : `${min} to ${max}`
}
