/** Adds files, folders, CIDs and links, and follows them until all copies are there. */

import { messageOf } from '../../../src/errors.ts'
import type { FileToAdd } from '../../../src/http/client-calls.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath, PeerId, PeerStatus, PinOptions } from '../../../src/types.ts'
import { type Fields, optionsFields } from './fields.ts'
import { live } from './live.ts'
import { h } from './nodes.ts'
import { attempt, button, command, open, refusal, say, sentence } from './parts.ts'
import { type Copies, knownSizes, standing } from './standing.ts'
import { many, plain } from './words.ts'

/** Something that was added since the page was opened. */
export interface Arrival {
  readonly name: string
  cid: Cid | undefined
  size: number | undefined
  /** How much of an upload has been sent, from 0 to 1. 1 for what is on IPFS already. */
  sent: number
  copies: Copies
  /** Why it has failed; empty if it has not. */
  failure: string
  /** Paths of the hidden files and folders that were left out. */
  readonly hidden: readonly string[]
  readonly stop: AbortController
}

/** What was dropped or chosen. */
export interface Selection {
  readonly files: readonly FileToAdd[]
  /** Paths of the files and folders that were left out, because their names begin with a dot. */
  readonly hidden: readonly string[]
}

/** The newest first. */
export let arrivals: readonly Arrival[] = []

const uploadsMax = 2
const lookMs = 1_000
/** What is complete stays on top for this time. */
const completeMs = 60_000
/** While the feed tells the copies, this page looks more seldom. */
const followedMs = 15_000
/** CIDs in one question. */
const askedMax = 40

const waiting: (() => Promise<void>)[] = []
let uploading = 0

export function forget(arrival: Arrival): void {
  arrival.stop.abort(new Error('stopped'))
  arrivals = arrivals.filter(one => one !== arrival)
  live.onChange()
}

/** Makes a pin of each file and of each folder. */
export function addFiles({ files, hidden }: Selection, options: PinOptions = {}): void {
  const groups = Map.groupBy(files, file => (file.path.includes('/') ? file.path.slice(0, file.path.indexOf('/')) : file))
  for (const [top, group] of groups) {
    const arrival = arrive(typeof top === 'string' ? top : top.path, {
      sent: 0,
      hidden: typeof top === 'string' ? hidden.filter(path => path.startsWith(`${top}/`)) : []
    })
    waiting.push(() => upload(arrival, group, options))
  }
  next()
  if (groups.size > 0) location.hash = '#/pins'
  if (hidden.length === 0) return
  const named = `${hidden
    .slice(0, 3)
    .map(path => plain(path, 40))
    .join(', ')}${hidden.length > 3 ? ', …' : ''}`
  say(
    `${groups.size === 0 ? 'Nothing was added. ' : ''}${many(hidden.length, 'hidden name')} left out: ${named}. “Add files or a CID” can include them.`
  )
}

function next(): void {
  while (uploading < uploadsMax) {
    const work = waiting.shift()
    if (work === undefined) return
    uploading++
    void work().finally(() => {
      uploading--
      next()
    })
  }
}

async function upload(arrival: Arrival, files: readonly FileToAdd[], options: PinOptions): Promise<void> {
  const { signal } = arrival.stop
  if (signal.aborted) return
  const onProgress = ({ sentBytes, totalBytes }: { readonly sentBytes: number; readonly totalBytes: number }) => {
    // The end of the upload is the answer.
    arrival.sent = Math.min(0.999, sentBytes / totalBytes)
    live.onChange()
  }
  try {
    const added = await live.client.upload(files, { name: arrival.name, ...options, onProgress, signal })
    const root = added.findLast(file => file.cid !== null && !file.name.includes('/'))
    arrival.cid = root?.cid ?? undefined
    arrival.size = root?.size ?? undefined
    if (root?.cid && root.size !== null) knownSizes.set(root.cid, root.size)
    arrival.sent = 1
    live.refresh()
  } catch (error) {
    if (signal.aborted) return
    arrival.failure = sentence(messageOf(error))
  }
  live.onChange()
}

function arrive(name: string, known: Partial<Pick<Arrival, 'cid' | 'sent' | 'hidden'>>): Arrival {
  const arrival: Arrival = {
    name,
    cid: undefined,
    size: undefined,
    sent: 1,
    copies: new Map(),
    failure: '',
    hidden: [],
    stop: new AbortController(),
    ...known
  }
  // The same content again changes the pin that is there.
  arrivals = [arrival, ...arrivals.filter(({ cid }) => cid === undefined || cid !== known.cid)]
  follow()
  return arrival
}

let timer: ReturnType<typeof setInterval> | undefined

/** Looks at the copies until all are there. */
function follow(): void {
  let isLooking = false
  let lookedMs = 0
  let asked = ''
  timer ??= setInterval(async () => {
    const open = arrivals.filter(one => one.failure === '' && (one.cid === undefined || standing(one.copies).kind !== 'complete'))
    if (open.length === 0) {
      clearInterval(timer)
      timer = undefined
    }
    const cids = open.flatMap(({ cid }) => cid ?? []).slice(0, askedMax)
    live.watch(follow, cids, hear)
    const isKnown = live.isFollowing && asked === cids.join() && Date.now() - lookedMs < followedMs
    if (cids.length === 0 || document.hidden || isLooking || isKnown) return
    isLooking = true
    lookedMs = Date.now()
    asked = cids.join()
    try {
      for await (const { cid, peers } of live.client.statuses({ cids }))
        for (const arrival of arrivals) if (arrival.cid === cid) take(arrival, peers)
      live.onChange()
    } catch {
      // The next look is a second later.
    } finally {
      isLooking = false
    }
  }, lookMs)
}

function hear(cid: Cid, peer: PeerId, copy: PeerStatus): void {
  for (const arrival of arrivals) if (arrival.cid === cid) take(arrival, new Map([...arrival.copies, [peer, copy]]))
}

function take(arrival: Arrival, copies: Copies): void {
  const isComplete = standing(copies).kind === 'complete'
  // Then it is a row as the others.
  if (isComplete && standing(arrival.copies).kind !== 'complete') setTimeout(() => forget(arrival), completeMs)
  arrival.copies = copies
  arrival.size ??= [...copies.values()].map(({ progress }) => progress?.size).find(size => size !== undefined)
}

/** Opens the window of the browser for files. */
export function chooseFiles({
  isFolder = false,
  withHidden = false,
  onChosen = addFiles
}: {
  isFolder?: boolean
  withHidden?: boolean
  onChosen?: (selection: Selection) => void
} = {}): void {
  const input = h('input', { type: 'file', multiple: true, webkitdirectory: isFolder })
  input.onchange = () => {
    const files = [...(input.files ?? [])].map(fileOf)
    onChosen(withHidden ? { files, hidden: [] } : withoutHidden(files))
  }
  input.click()
}

/** As `flotilla add`: names inside a folder that begin with a dot are left out. What was picked itself is not. */
function withoutHidden(files: readonly FileToAdd[]): Selection {
  const hiddenPart = ({ path }: FileToAdd) => /^.*?\/\.[^/]*/s.exec(path)?.[0]
  return {
    files: files.filter(file => hiddenPart(file) === undefined),
    hidden: [...new Set(files.flatMap(file => hiddenPart(file) ?? []))]
  }
}

/** @param text CIDs, links or paths, one on each line */
export function addDialog(text = ''): void {
  open('Add to the cluster', box => {
    const area = h('textarea', {
      spellcheck: 'false',
      placeholder: 'bafybei…\nipfs://bafybei…/docs\nhttps://some-gateway.example/ipfs/bafybei…'
    })
    area.value = text
    const fields = optionsFields()
    const refused = refusal()
    const withHidden = h('input', { type: 'checkbox' })
    const choose = (isFolder: boolean) =>
      chooseFiles({
        isFolder,
        withHidden: withHidden.checked,
        onChosen: selection => {
          const options = fields.options()
          box.close()
          addFiles(selection, options)
        }
      })
    const add = () => {
      try {
        const targets = targetsIn(area.value)
        box.close()
        void addTargets(targets, fields)
      } catch (error) {
        refused.show(sentence(messageOf(error)))
        area.focus()
      }
    }
    return [
      h('h2', null, 'Add to the cluster'),
      h(
        'div.zone',
        null,
        h('p', null, 'Drop files or folders anywhere, or choose'),
        h(
          'div.bar',
          null,
          button('Files', () => choose(false)),
          button('A folder', () => choose(true))
        ),
        h('label.bar', null, withHidden, 'Include the hidden files of a chosen folder, such as .env')
      ),
      h('label', null, h('span', null, 'Or what is on IPFS already: CIDs, links or paths, one on each line'), area),
      fields.node,
      refused.node,
      h(
        'div.end',
        null,
        command('flotilla pin add'),
        button('Cancel', () => box.close()),
        button('Add', add, 'primary')
      )
    ]
  })
}

/** @throws ClusterError `invalid` with the line that is no address */
function targetsIn(text: string): readonly (Cid | IpfsPath)[] {
  const lines = text.split('\n').filter(line => line.trim() !== '')
  // Without any line, the error says what is expected.
  return (lines.length === 0 ? [''] : lines).map(typedTarget)
}

async function addTargets(targets: readonly (Cid | IpfsPath)[], fields: Fields): Promise<void> {
  const options = fields.options()
  const isAgreed = await attempt(async () => {
    for (const target of targets) {
      const pin = await live.client.pin(target, options)
      arrive(pin.name, { cid: pin.cid })
    }
  })
  if (isAgreed && targets.length > 1) say(`${many(targets.length, 'pin')} added.`)
  location.hash = '#/pins'
  live.onChange()
}

function fileOf(file: File): FileToAdd {
  return { path: file.webkitRelativePath || file.name, content: file }
}

/** Files and folders that were dropped, with their places in the folders. */
export async function droppedFiles(transfer: DataTransfer): Promise<Selection> {
  // After the first pause the browser forgets the items.
  const entries = [...transfer.items].flatMap(item => item.webkitGetAsEntry() ?? [])
  if (entries.length === 0) return withoutHidden([...transfer.files].map(fileOf))
  const found: Found = { files: [], hidden: [] }
  for (const entry of entries) await collect(entry, found)
  return found
}

interface Found {
  readonly files: FileToAdd[]
  readonly hidden: string[]
}

/** Does not enter hidden folders, because `.git` may have more files than all the rest. */
async function collect(entry: FileSystemEntry, found: Found): Promise<void> {
  const path = entry.fullPath.replace(/^\//, '')
  if (entry.isFile) {
    const content = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject))
    found.files.push({ path, content })
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  for (;;) {
    // A reader gives some hundred entries at a time.
    const entries = await new Promise<readonly FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject))
    if (entries.length === 0) return
    for (const one of entries) {
      if (one.name.startsWith('.')) found.hidden.push(`${path}/${one.name}`)
      else await collect(one, found)
    }
  }
}
