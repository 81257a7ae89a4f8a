/** Shows the beginning of a list that is in memory. A long one gets a search field, and a button for more. */

import { formatCount } from '../../../src/status/format.ts'
import { button } from './components.ts'
import { type Child, h } from './dom.ts'
import { store } from './store.ts'

interface ShortListOptions<Item> {
  /** Of the search field. */
  readonly label: string
  readonly pageSize: number
  /** The text in which an item is searched. */
  readonly textOf: (item: Item) => string
  readonly draw: (shown: readonly Item[]) => Child
}

/** @returns a function that draws the items. It remembers the search and the length */
export function shortList<Item>({ label, pageSize, textOf, draw }: ShortListOptions<Item>): (items: readonly Item[]) => Child {
  let search = ''
  let shownMax = pageSize
  const oninput = ({ target }: Event) => {
    search = (target as HTMLInputElement).value.trim().toLowerCase() // the search field
    shownMax = pageSize
    store.onChange()
  }
  const more = () => {
    shownMax += 5 * pageSize
    store.onChange()
  }
  return items => {
    const found = search === '' ? items : items.filter(item => textOf(item).toLowerCase().includes(search))
    const shown = found.slice(0, shownMax)
    const isLong = items.length > pageSize || search !== ''
    const input = h('input', { type: 'search', placeholder: label, 'aria-label': label, autocomplete: 'off', oninput })
    const count = found.length === 0 ? 'None found' : `${formatCount(shown.length)} of ${formatCount(found.length)} shown`
    return h(
      'div.stack',
      { 'data-key': label },
      isLong && h('div.search', { 'data-key': 'search' }, input),
      shown.length > 0 && draw(shown),
      isLong &&
        h(
          'div.toolbar',
          { 'data-key': 'more' },
          h('small', { role: 'status' }, count),
          found.length > shownMax && button('Show more', more)
        )
    )
  }
}
