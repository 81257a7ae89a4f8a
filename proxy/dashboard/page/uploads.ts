/**
 * The uploads, new pins and deploys of this tab: their queue, and the panel that shows them above every page. Each ends as added or as
 * failed, and a failure stays until it is closed.
 */
import { messageOf } from '../../../src/errors.ts'
import { formatCount, plural, sanitize } from '../../../src/status/format.ts'
import type { Cid, ShownPin } from '../../../src/types.ts'
import { asSentence, button, confirmDialog, copyButton } from './components.ts'
import { type Child, h } from './dom.ts'
import { gatewayLink } from './gateway-links.ts'
import { live } from './live.ts'
import { summarizePin } from './pin-summary.ts'
import { Query, store } from './store.ts'

interface Job {
  readonly title: string
  /** What was left out of it. */
  readonly note?: string
  /** @param show reports the progress, from 0 to 1 */
  run(signal: AbortSignal, show: (text: string, done: number) => void): Promise<Outcome>
}

export interface Outcome {
  readonly cid?: Cid
  /** Default: "Added". */
  readonly text?: string
  /** Something that the user has to decide. It keeps the row in view, like a failure. */
  question?: (() => Child) | undefined
}

/** In the order of the panel. */
const states = ['failed', 'running', 'waiting', 'added'] as const

interface Upload {
  readonly key: number
  readonly job: Job
  readonly stop: AbortController
  state: (typeof states)[number]
  /** The progress, or why it has failed. */
  text: string
  done: number
  outcome?: Outcome
}

const runningMax = 2
/** Rows for each of the states `waiting` and `added`. Further ones are only counted. */
const rowsMax = 3
const drawMs = 50
const pinsMs = { busy: 1_000, idle: 10_000 }

/** The oldest first. */
let uploads: readonly Upload[] = []
let lastKey = 0
let isDrawDue = false
/** Whether a failure or a question is new, and has to be scrolled into view. */
let hasNews = false

/** The pins of the added rows as they are now, so that no row goes on saying "Safe". */
const pins = new Query<ReadonlyMap<Cid, ShownPin | undefined>>({
  isShared: true,
  intervalMs: all => pinsMs[all.values().some(pin => pin && summarizePin(pin.copies, pin).kind === 'busy') ? 'busy' : 'idle'],
  isWanted: () => latestCids().length > 0,
  key: () => `${live.overview?.pins} ${latestCids()}`,
  async read(signal) {
    const find = async (cid: Cid) => [cid, (await live.client.findPins({ cid, limit: 1, signal })).pins[0]] as const
    return new Map(await Promise.all(latestCids().map(find)))
  }
})

export function startUpload(job: Job): void {
  uploads = [...uploads, { key: ++lastKey, job, stop: new AbortController(), state: 'waiting', text: 'Waiting', done: 0 }]
  runNext()
  drawSoon()
}

export function unfinishedUploads(): number {
  return uploads.filter(({ state }) => state === 'running' || state === 'waiting').length
}

export function failedUploads(): number {
  return inState('failed').length
}

/** Closes the rows that need no attention. */
export function closeAddedUploads(): void {
  uploads = uploads.filter(upload => !isPlainlyAdded(upload))
}

function runNext(): void {
  const next = inState('running').length < runningMax && uploads.find(({ state }) => state === 'waiting')
  if (next) void run(next)
}

async function run(upload: Upload): Promise<void> {
  const { signal } = upload.stop
  const show = (text: string, done: number) => {
    Object.assign(upload, { text, done })
    drawSoon()
  }
  upload.state = 'running'
  show('Starting', 0)
  try {
    // A cluster without a leader may have one in a moment, so only the peer refuses for that.
    upload.outcome = await (live.connection === 'offline' ? Promise.reject(new Error(live.readOnlyReason)) : upload.job.run(signal, show))
    upload.state = 'added'
  } catch (error) {
    upload.state = 'failed'
    upload.text = asSentence(messageOf(error))
  }
  store.invalidate()
  runNext()
  hasNews ||= !isPlainlyAdded(upload)
  drawSoon()
}

/** Thousands of uploads may fail at once, and drawing after each would block the tab. */
function drawSoon(): void {
  if (isDrawDue) return
  isDrawDue = true
  setTimeout(() => {
    isDrawDue = false
    store.onChange()
    if (hasNews) document.querySelector('.uploads ul')?.scrollTo(0, 0)
    hasNews = false
  }, drawMs)
}

function inState(wanted: Upload['state']): readonly Upload[] {
  return uploads.filter(({ state }) => state === wanted)
}

function isPlainlyAdded({ state, outcome }: Upload): boolean {
  return state === 'added' && !outcome?.question
}

function latestAdded(): readonly Upload[] {
  return inState('added').slice(-rowsMax).reverse()
}

function latestCids(): readonly Cid[] {
  return latestAdded().flatMap(({ outcome }) => outcome?.cid ?? [])
}

function close(closed: readonly Upload[]): void {
  uploads = uploads.filter(upload => !closed.includes(upload))
  store.onChange()
}

function retry(failed: readonly Upload[]): void {
  for (const { job } of failed) startUpload(job)
  close(failed)
}

function askToStop(chosen: readonly Upload[], what: string): void {
  confirmDialog(`Stop ${what}?`, 'What has been sent so far must then be sent again.', 'Stop it', () => {
    for (const upload of chosen) {
      // The cluster keeps a pin that only waits for its copies.
      const reason = upload.done < 1 ? 'You stopped it.' : 'You stopped it after all was sent, so the cluster may have it all the same.'
      upload.stop.abort(new Error(reason))
      if (upload.state === 'waiting') Object.assign(upload, { state: 'failed', text: reason })
    }
    store.onChange()
  })
}

export function uploadsPanel(): Child {
  if (uploads.length === 0) return null
  const [failed, running, waiting] = [inState('failed'), inState('running'), inState('waiting')]
  const unfinished = [...running, ...waiting]
  const questions = uploads.filter(({ outcome }) => outcome?.question)
  const shown = [...failed, ...questions, ...running, ...waiting.slice(0, rowsMax), ...latestAdded().filter(isPlainlyAdded)]
  const counts = states.flatMap(state => (inState(state).length > 0 ? `${formatCount(inState(state).length)} ${state}` : []))
  const more = uploads.length - shown.length
  return h(
    'section.uploads',
    { 'data-key': 'uploads', 'aria-label': 'Uploads' },
    h(
      'div.toolbar',
      h(failed.length > 0 ? 'h2.alarm' : 'h2', h('span', { role: 'status' }, `Uploads: ${counts.join(', ')}`)),
      failed.length > 1 && button('Try all again', () => retry(failed), 'quiet'),
      unfinished.length > 1 && button('Stop all…', () => askToStop(unfinished, plural(unfinished.length, 'upload')), 'quiet'),
      unfinished.length === 0 && button(uploads.length > 1 ? 'Close all' : 'Close', () => close(uploads), 'quiet')
    ),
    h('ul', { tabindex: 0 }, shown.map(rowOf), more > 0 && h('li.muted', `and ${formatCount(more)} more, none of which has failed`))
  )
}

function rowOf(upload: Upload): HTMLElement {
  const { key, job, state, text, done, outcome } = upload
  const title = h('bdi', sanitize(job.title))
  const row = (...content: Child[]) => h('li', { 'data-key': key, 'data-state': state }, content, job.note && h('p.muted', job.note))
  if (state === 'failed')
    return row(
      h('b', title),
      h('span.alarm', 'Failed'),
      h(
        'div',
        button('Try again', () => retry([upload]), 'quiet'),
        uploads.length > 1 && button('Close', () => close([upload]), 'quiet')
      ),
      h('p.reason', { role: 'alert' }, h('bdi', sanitize(text, Number.POSITIVE_INFINITY)))
    )
  if (outcome === undefined) {
    const percent = Math.floor(100 * done)
    const meter = h('span.meter', { role: 'progressbar', 'aria-label': text, 'aria-valuenow': percent, '--level': `${percent}%` })
    return row(
      h('b', title),
      h('span', text),
      h(
        'div',
        button('Stop…', () => askToStop([upload], sanitize(job.title, 60)), 'quiet')
      ),
      meter
    )
  }
  const { cid, text: result = 'Added', question } = outcome
  const link = cid && gatewayLink(cid)
  return row(
    h('b', cid ? h('a', { href: `#/pins/${cid}` }, title) : title),
    h('span', result, cid && stateNow(cid)),
    h('div', link && copyButton(link, 'Copy link')),
    question && h('p', question())
  )
}

function stateNow(cid: Cid): string {
  if (live.state.isOld || live.connection !== 'live' || pins.isOld) return '. Its copies cannot be checked now'
  if (!pins.value?.has(cid)) return ''
  const pin = pins.value.get(cid)
  return pin ? `: ${summarizePin(pin.copies, pin).label}` : ', and unpinned since'
}
