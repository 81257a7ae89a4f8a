/** The saved state and the reports of `MemoryCluster`: it keeps what it is given, without the rules of a real cluster. */

import {
  emptied,
  joinedPages,
  type RestoredItem,
  type RestoreStateOptions,
  type SavedPage,
  type SavedState,
  type SaveStateOptions,
  savedPages,
  stateUnder
} from '../../src/api/backup.ts'
import type { BackupReport } from '../../src/types.ts'

export class MemoryBackups {
  state: SavedState = emptied({ origins: ['memory'], takenAt: 1_700_000_000_000, prefix: '' })
  readonly reports: BackupReport[] = []
  withinMs: number | null | undefined

  save({ prefix = '', withKeys }: SaveStateOptions): readonly SavedPage[] {
    const state = stateUnder(this.state, prefix)
    const without = <Item>(item: Item) => ({ ...item, key: undefined })
    return [...savedPages(withKeys ? state : { ...state, lists: state.lists.map(without), names: state.names.map(without) })]
  }

  restore(page: SavedState, { isTrial }: RestoreStateOptions): readonly RestoredItem[] {
    if (!isTrial) this.state = joinedPages(this.state, [page])
    const restored = (kind: RestoredItem['kind'], name: string): RestoredItem => ({ kind, name, status: 'restored', detail: '' })
    return [
      ...page.denyRules.map(({ cid }) => restored('deny_rule', cid)),
      ...page.tokens.map(({ name }) => restored('token', name)),
      ...page.lists.map(({ name }) => restored('list', name)),
      ...page.names.map(({ label }) => restored('name', label))
    ]
  }
}
