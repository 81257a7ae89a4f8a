/** Restores and purges requests in the trash. One such call runs at a time, and goes on while another page is open. */

import type { RestoreOptions } from '../../../src/api/trash.ts'
import { messageOf } from '../../../src/errors.ts'
import { formatCount, plural, sanitize } from '../../../src/status/format.ts'
import { asSentence, button, formDialog, labelledChoice, toast, tryChange } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import { describeOwners, ownersAmong } from './owners.ts'
import { pinLink } from './pin-links.ts'
import { RestoreTally } from './restore-tally.ts'
import { store } from './store.ts'
import { describeFilter, type PageFilter } from './trash-filter.ts'

export interface TrashTarget {
  readonly filter: PageFilter
  /** Later removals are left out: the user has not seen them. */
  readonly latestMs: number
  readonly onDone: () => void
}

interface Run {
  /** Absent for a purge. */
  readonly tally?: RestoreTally
  purged: number
  readonly stop: AbortController
  isDone: boolean
  /** Why it ended early; empty if it did not. */
  failure: string
}

/** A dialog counts up to this many requests. */
const countedMax = 2_000
const redrawMs = 250

let run: Run | undefined

export function restoreDialog(target: TrashTarget): void {
  const withExpired = h('input', { type: 'checkbox' })
  const submit = async (box: HTMLDialogElement) => {
    box.close()
    void restore({ ...boundedFilter(target), withExpired: withExpired.checked }).then(target.onDone)
  }
  const content = [
    summaryOf(target),
    h('p.muted', 'Each comes back with its owner, name and options. The result says whose content is gone.'),
    h('div.choices', labelledChoice(withExpired, 'Also those whose expiry has passed', 'They come back without an expiry.'))
  ]
  formDialog('Restore from the trash', { content, command: 'flotilla trash restore', submitLabel: 'Restore', submit })
}

export function emptyDialog(target: TrashTarget): void {
  const purge = async (current: Run) => {
    for await (const purged of live.client.emptyTrash({ ...boundedFilter(target), signal: current.stop.signal })) current.purged = purged
  }
  const submit = async (box: HTMLDialogElement) => {
    box.close()
    void start({}, purge).then(target.onDone)
  }
  const warning = 'They can never be restored. Content that is held only for them is lost when Kubo next collects garbage.'
  const content = [summaryOf(target), h('p.alarm', warning)]
  formDialog('Empty the trash', { content, command: 'flotilla trash empty', submitLabel: 'Delete for good', kind: 'danger', submit })
}

export function restore(options: RestoreOptions & PageFilter): Promise<void> {
  const tally = new RestoreTally()
  return start({ tally }, async ({ stop }) => {
    for await (const outcome of live.client.restoreTrash({ ...options, signal: stop.signal })) tally.add(outcome)
  })
}

/** The progress of the running call, or the result of the last one until it is closed. */
export function trashReport(): Child {
  if (run === undefined) return null
  const { tally, stop, isDone, failure } = run
  const close = () => {
    run = undefined
    store.onChange()
  }
  const gone = tally?.gone.map(({ cid, name, owner }) =>
    h('li', pinLink(cid, name), owner !== '' && h('small', ` of ${sanitize(owner, 60)}`))
  )
  const more = (tally?.counts.gone ?? 0) - (gone?.length ?? 0)
  return h(
    failure !== '' || tally?.counts.gone || tally?.counts.failed ? 'section.notice.bad' : 'section.notice',
    { 'data-key': 'report', 'aria-label': 'Result' },
    h(
      'div.section-header',
      h('h2', { role: 'status', 'aria-busy': String(!isDone) }, titleOf(run)),
      isDone ? button('Close', close) : button('Stop', () => stop.abort(new Error('it was stopped')))
    ),
    failure !== '' && h('p', `${failure} A few more may have been changed. The rest is still in the trash.`),
    tally?.sentences().map(text => h('p', text)),
    !!gone?.length && [
      h('h3', 'Without content'),
      h(
        'ul.gone',
        gone,
        more > 0 && h('li', `and ${formatCount(more)} more: `, h('a', { href: '#/pins?state=arriving' }, 'pins without a copy'))
      )
    ]
  )
}

function titleOf({ tally, purged, isDone }: Run): string {
  const count = `${plural(tally?.restored ?? purged, 'request')} ${tally ? 'restored' : 'deleted for good'}`
  return isDone ? `${count}.` : `${count} so far…`
}

async function start(kind: Pick<Run, 'tally'>, work: (run: Run) => Promise<void>): Promise<void> {
  if (run?.isDone === false) return toast('Another change of the trash is running. Wait for it, or stop it.')
  const current: Run = { ...kind, purged: 0, stop: new AbortController(), isDone: false, failure: '' }
  run = current
  store.onChange()
  document.getElementById('main')?.scrollTo(0, 0)
  const timer = setInterval(() => store.onChange(), redrawMs)
  await tryChange(
    () => work(current),
    text => (current.failure = sanitize(text, 600))
  )
  clearInterval(timer)
  current.isDone = true
  store.onChange()
  if (!location.hash.startsWith('#/trash')) toast(`${titleOf(current)} The Trash page has the details.`, undefined, { isLasting: true })
}

function boundedFilter({ filter, latestMs }: TrashTarget): PageFilter {
  return { ...filter, until: Math.min(filter.until ?? latestMs, latestMs) }
}

/** Says what is affected, and adds how many and whose requests that are when they have been read. */
function summaryOf(target: TrashTarget): HTMLElement {
  const filter = describeFilter(target.filter)
  const counted = h('b', { role: 'status' }, 'Counting…')
  const count = async () => {
    const found = await Array.fromAsync(live.client.trash({ ...boundedFilter(target), limit: countedMax + 1 }))
    const whose = live.isRestricted || found.length === 0 ? '' : ` of ${describeOwners(ownersAmong(found))}`
    return found.length > countedMax
      ? `More than ${plural(countedMax, 'request')}${whose && `, the latest${whose}`}.`
      : `${plural(found.length, 'request')}${whose}.`
  }
  void count()
    .catch(error => `They could not be counted: ${asSentence(sanitize(messageOf(error)))}`)
    .then(text => (counted.textContent = text))
  return h('p', filter === '' ? 'Everything in the trash. ' : `Everything in the trash ${filter}. `, counted)
}
