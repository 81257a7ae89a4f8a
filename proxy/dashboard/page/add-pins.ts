/** Adds files, folders, CIDs and links, and tracks the copies of the new pins. */

import type { FileToAdd } from '../../../src/client/client-calls.ts'
import { messageOf } from '../../../src/errors.ts'
import { plural, sanitize } from '../../../src/status/format.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath, PeerId, PeerStatus, PinOptions } from '../../../src/types.ts'
import { asSentence, button, dialogFooter, errorLine, labelledField, openDialog, toast, tryChange } from './components.ts'
import { h } from './dom.ts'
import { live } from './live.ts'
import { type PinFields, pinFields } from './pin-fields.ts'
import { type Copies, knownSizes, summarizePin } from './pin-summary.ts'

export const publicText = 'Content is public: anyone who has its CID can read it.'

/** A pin that was added in this tab, or is being uploaded. */
export interface RecentPin {
  /** Identifies its row. */
  readonly key: number
  readonly name: string
  /** An upload gets it once it has enough copies. */
  cid: Cid | undefined
  size: number | undefined
  /** The fraction of the upload that has been sent. 1 for content that is on IPFS already. */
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
  readonly files: FileToAdd[]
  /** Paths of the files and folders that were left out, because their names begin with a dot. */
  readonly hidden: string[]
}

/** The newest first. */
export let recentPins: readonly RecentPin[] = []

const uploadsMax = 2
const pollMs = 1_000
/** A complete pin stays at the top of the list for this long. */
const keepCompleteMs = 60_000
/** Poll interval while the feed reports the copies. */
const pollWithFeedMs = 15_000
/** CIDs in one status request. */
const statusBatchMax = 40

const uploadQueue: (() => Promise<void>)[] = []
let uploading = 0
let lastKey = 0

export function dismiss(recent: RecentPin): void {
  recent.stop.abort(new Error('stopped'))
  recentPins = recentPins.filter(one => one !== recent)
  live.onChange()
}

/** Makes a pin of each file and of each folder. */
export function addFiles({ files, hidden }: Selection, options: PinOptions = {}): void {
  const groups = Map.groupBy(files, file => (file.path.includes('/') ? file.path.slice(0, file.path.indexOf('/')) : file))
  for (const [top, group] of groups) {
    const recent = addRecentPin(typeof top === 'string' ? top : top.path, {
      sent: 0,
      hidden: typeof top === 'string' ? hidden.filter(path => path.startsWith(`${top}/`)) : []
    })
    uploadQueue.push(() => upload(recent, group, options))
  }
  startUploads()
  if (groups.size > 0) location.hash = '#/pins'
  if (hidden.length === 0) return
  const named = hidden.slice(0, 3).map(path => sanitize(path, 40))
  const skipped = `${plural(hidden.length, 'hidden file')} skipped: ${named.join(', ')}${hidden.length > 3 ? ', …' : ''}`
  toast(`${groups.size === 0 ? 'Nothing was added. ' : ''}${skipped}. “Add files or a CID” can include them.`)
}

function startUploads(): void {
  while (uploading < uploadsMax) {
    const work = uploadQueue.shift()
    if (work === undefined) return
    uploading++
    void work().finally(() => {
      uploading--
      startUploads()
    })
  }
}

async function upload(recent: RecentPin, files: readonly FileToAdd[], options: PinOptions): Promise<void> {
  const { signal } = recent.stop
  if (signal.aborted) return
  const onProgress = ({ sentBytes, totalBytes }: { readonly sentBytes: number; readonly totalBytes: number }) => {
    recent.sent = sentBytes / totalBytes
    live.onChange()
  }
  try {
    const added = await live.client.upload(files, { name: recent.name, ...options, onProgress, signal })
    const root = added.findLast(file => file.cid !== null && !file.name.includes('/'))
    recent.cid = root?.cid ?? undefined
    recent.size = root?.size ?? undefined
    if (root?.cid && root.size !== null) knownSizes.set(root.cid, root.size)
    live.refresh()
  } catch (error) {
    if (signal.aborted) return
    recent.failure = asSentence(messageOf(error))
  }
  live.onChange()
}

function addRecentPin(name: string, known: Partial<Pick<RecentPin, 'cid' | 'sent' | 'hidden'>>): RecentPin {
  const recent: RecentPin = {
    key: ++lastKey,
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
  // Adding the same content again updates its pin, so it gets no second row.
  recentPins = [recent, ...recentPins.filter(({ cid }) => cid === undefined || cid !== known.cid)]
  trackCopies()
  return recent
}

let timer: ReturnType<typeof setInterval> | undefined

/** Polls the copies of the recent pins for as long as their rows are shown. */
function trackCopies(): void {
  let isPolling = false
  let polledAtMs = 0
  let polledCids = ''
  timer ??= setInterval(async () => {
    // Complete pins too: their rows must not go on saying "Safe" after a holder has failed.
    const tracked = recentPins.filter(({ failure }) => failure === '')
    if (tracked.length === 0) {
      clearInterval(timer)
      timer = undefined
    }
    const incompleteFirst = tracked.toSorted((one, other) => Number(isComplete(one.copies)) - Number(isComplete(other.copies)))
    const cids = incompleteFirst.flatMap(({ cid }) => cid ?? []).slice(0, statusBatchMax)
    live.watch(trackCopies, cids, onCopyChange)
    const isFresh = live.hasFeed && polledCids === cids.join() && Date.now() - polledAtMs < pollWithFeedMs
    if (cids.length === 0 || document.hidden || isPolling || isFresh) return
    isPolling = true
    polledAtMs = Date.now()
    polledCids = cids.join()
    try {
      for await (const { cid, peers } of live.client.statuses({ cids }))
        for (const recent of recentPins) if (recent.cid === cid) setCopies(recent, peers)
      live.onChange()
    } catch {
      // Retried at the next poll.
    } finally {
      isPolling = false
    }
  }, pollMs)
}

const isComplete = (copies: Copies) => summarizePin(copies).kind === 'complete'

function onCopyChange(cid: Cid, peer: PeerId, copy: PeerStatus): void {
  for (const recent of recentPins) if (recent.cid === cid) setCopies(recent, new Map([...recent.copies, [peer, copy]]))
}

function setCopies(recent: RecentPin, copies: Copies): void {
  // After that it is an ordinary row of the list.
  if (isComplete(copies) && !isComplete(recent.copies)) setTimeout(() => dismiss(recent), keepCompleteMs)
  recent.copies = copies
  recent.size ??= [...copies.values()].map(({ progress }) => progress?.size).find(size => size !== undefined)
}

/** Opens the browser's file picker. */
export function chooseFiles({
  isFolder = false,
  isLeftOut = isHidden,
  onChosen = (selection: Selection) => addFiles(selection)
} = {}): void {
  const input = h('input', { type: 'file', multiple: true, webkitdirectory: isFolder })
  input.onchange = () => {
    const files = [...(input.files ?? [])].map(fileOf)
    onChosen(without(files, isLeftOut))
  }
  input.click()
}

function isHidden(name: string): boolean {
  return name.startsWith('.')
}

/** Like `flotilla add`, skips names inside a folder, but not those that were picked directly. */
function without(files: FileToAdd[], isLeftOut: typeof isHidden): Selection {
  const hiddenPart = ({ path }: FileToAdd) => {
    const names = path.split('/')
    const at = names.findIndex((name, at) => at > 0 && isLeftOut(name))
    return at === -1 ? undefined : names.slice(0, at + 1).join('/')
  }
  return {
    files: files.filter(file => hiddenPart(file) === undefined),
    hidden: [...new Set(files.flatMap(file => hiddenPart(file) ?? []))]
  }
}

/** @param text CIDs, links or paths, one on each line */
export function addDialog(text = ''): void {
  openDialog('Add to the cluster', box => {
    const area = h('textarea', {
      spellcheck: 'false',
      placeholder: 'bafybei…\nipfs://bafybei…/docs\nhttps://some-gateway.example/ipfs/bafybei…'
    })
    area.value = text
    const fields = pinFields()
    const formError = errorLine()
    const withHidden = h('input', { type: 'checkbox' })
    const choose = (isFolder: boolean) =>
      chooseFiles({
        isFolder,
        isLeftOut: withHidden.checked ? () => false : isHidden,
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
        formError.show(asSentence(messageOf(error)))
        area.focus()
      }
    }
    const pickers = [button('Files', () => choose(false)), button('A folder', () => choose(true))]
    return [
      h(
        'div.dropzone',
        h('p', 'Drop files or folders anywhere, or choose'),
        h('div.toolbar', pickers),
        h('label.toolbar', withHidden, 'Include the hidden files of a chosen folder, such as .env')
      ),
      labelledField('Or what is on IPFS already: CIDs, links or paths, one per line', area),
      fields.node,
      h('p.muted', publicText),
      formError.node,
      dialogFooter(box, 'flotilla pin add', button('Add', add, 'primary'))
    ]
  })
}

/** @throws ClusterError `invalid` for the first line that is no CID, link or path */
function targetsIn(text: string): readonly (Cid | IpfsPath)[] {
  const lines = text.split('\n').filter(line => line.trim() !== '')
  // Without any line, the error says what is expected.
  return (lines.length === 0 ? [''] : lines).map(typedTarget)
}

async function addTargets(targets: readonly (Cid | IpfsPath)[], fields: PinFields): Promise<void> {
  const options = fields.options()
  const isAgreed = await tryChange(async () => {
    for (const target of targets) {
      const pin = await live.client.pin(target, options)
      addRecentPin(pin.name, { cid: pin.cid })
    }
  })
  if (isAgreed && targets.length > 1) toast(`${plural(targets.length, 'pin')} added.`)
  location.hash = '#/pins'
  live.onChange()
}

function fileOf(file: File): FileToAdd {
  return { path: file.webkitRelativePath || file.name, content: file }
}

/** The dropped files, including those inside dropped folders. */
export async function droppedFiles(transfer: DataTransfer, isLeftOut = isHidden): Promise<Selection> {
  // Read synchronously: the browser clears the items after the first `await`.
  const entries = [...transfer.items].flatMap(item => item.webkitGetAsEntry() ?? [])
  if (entries.length === 0) return without([...transfer.files].map(fileOf), isLeftOut)
  const selection: Selection = { files: [], hidden: [] }
  for (const entry of entries) await collect(entry, selection, isLeftOut)
  return selection
}

/** Does not enter hidden folders, because `.git` may have more files than all the rest. */
async function collect(entry: FileSystemEntry, selection: Selection, isLeftOut: typeof isHidden): Promise<void> {
  const path = entry.fullPath.replace(/^\//, '')
  if (entry.isFile) {
    const content = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject))
    selection.files.push({ path, content })
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  for (;;) {
    // `readEntries` returns batches of about a hundred.
    const entries = await new Promise<readonly FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject))
    if (entries.length === 0) return
    for (const one of entries) {
      if (isLeftOut(one.name)) selection.hidden.push(`${path}/${one.name}`)
      else await collect(one, selection, isLeftOut)
    }
  }
}
