/** Selects the items of a page for one reader. A search or a prefix is compared with the name of every request of a pin. */
import type { Change, FeedFilter, PinItem } from '../../../src/api/feed.ts'
import type { Cid } from '../../../src/types.ts'
import { forgottenReset, type Page } from './page-builder.ts'
import { pinNamesOf } from './pin-log.ts'

export interface ItemFilter extends FeedFilter {
  /** Selects only changes of the requests under this prefix, and the copies of their pins. */
  readonly prefix?: string | undefined
}

/** Items that are selected by name have the name that matched. */
export function filteredItems(page: Page, { kinds, cids, search, prefix }: ItemFilter): readonly Change[] {
  const wanted = kinds && new Set<Change['kind']>(kinds)
  const listed = cids && new Set<Cid>(cids)
  const items = search || prefix !== undefined ? namedItems(page, { search, prefix }) : page.items
  return items.filter(change => {
    if (change.kind === 'reset') return wanted === undefined || change.lists.some(list => wanted.has(list === 'pins' ? 'pin' : 'copy'))
    if (wanted && !wanted.has(change.kind)) return false
    return listed === undefined || !('cid' in change) || listed.has(change.cid)
  })
}

function namedItems({ items, requests }: Page, { search = '', prefix }: Pick<ItemFilter, 'search' | 'prefix'>): readonly Change[] {
  const text = search.toLowerCase()
  const isOwn = (name: string | null) => name === null || name.startsWith(prefix ?? '')
  const matches = (name: string | null | undefined): name is string => name != null && isOwn(name) && name.toLowerCase().includes(text)
  /** The name of the pin if that matches, else that of a request. */
  const currentName = (cid: Cid) => {
    const pin = requests?.pins.get(cid)
    return matches(pin?.name) ? pin.name : pinNamesOf(pin).find(matches)
  }
  const pins = new Map<Cid, PinItem>()
  for (const item of prefix === undefined ? items : []) {
    if (item.kind !== 'pin') continue
    const name = matches(item.name) ? item.name : (currentName(item.cid) ?? (item.formerNames?.some(matches) ? item.name : undefined))
    if (name !== undefined) pins.set(item.cid, { ...item, name })
  }
  for (const [cid, names] of requests?.changed ?? []) {
    if (pins.has(cid) || !names.some(isOwn)) continue
    const pin = requests?.pins.get(cid) ?? null
    const current = currentName(cid)
    const former = names.find(matches)
    // An operator still sees the pin that has lost the matching request, as after a renaming.
    if (current === undefined && former !== undefined && pin !== null && prefix === undefined)
      pins.set(cid, { kind: 'pin', cid, name: pin.name, formerNames: [former], pin })
    else if (current !== undefined || former !== undefined) pins.set(cid, { kind: 'pin', cid, name: current ?? former ?? '', pin })
  }
  const rest = items.flatMap((item): Change | [] => {
    if (item.kind === 'pin' || item.kind === 'reset') return []
    if (item.kind !== 'copy') return item
    const name = matches(item.name) ? item.name : currentName(item.cid)
    return name === undefined ? [] : { ...item, name }
  })
  const resets = items.filter(item => item.kind === 'reset')
  return [...resets, ...(requests?.changed === null ? [forgottenReset] : []), ...pins.values(), ...rest]
}
