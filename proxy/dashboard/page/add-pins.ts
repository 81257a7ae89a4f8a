/** Adds files, folders, CIDs and links. */

import { underPrefix } from '../../../src/api/customers.ts'
import type { FileToAdd } from '../../../src/client/client-calls.ts'
import { messageOf } from '../../../src/errors.ts'
import { formatBytes, formatDate, fraction, plural, sanitize, shortId, someNames } from '../../../src/status/format.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath, OwnedRequest, PinOptions } from '../../../src/types.ts'
import { actionButton, asSentence, button, dialogFooter, errorLine, labelledField, openDialog, toast, tryChange } from './components.ts'
import { h } from './dom.ts'
import { live } from './live.ts'
import { isOwn } from './owners.ts'
import { pinFields } from './pin-fields.ts'
import { describeCopies } from './request-list.ts'
import { type Outcome, startUpload } from './uploads.ts'

export const publicText = 'Content is public: anyone who has its CID can read it.'

/** What was dropped or chosen. */
export interface Selection {
  readonly files: FileToAdd[]
  /** Paths of the files and folders that were left out, because their names begin with a dot. */
  readonly hidden: string[]
}

/** A new request expires at the time that was asked for, give or take this. */
const expiryToleranceMs = 60_000

/** Takes dropped files while the dialog is open, so that they get its options. */
export let dropOnDialog: ((transfer: DataTransfer) => Promise<void>) | undefined

/** Makes a pin of each file and of each folder. */
export function addFiles({ files, hidden }: Selection, options: PinOptions = {}): void {
  const groups = Map.groupBy(files, file => (file.path.includes('/') ? file.path.slice(0, file.path.indexOf('/')) : file))
  const skipped = (paths: readonly string[]) =>
    paths.length > 0 ? `${plural(paths.length, 'hidden file')} skipped: ${someNames(paths)}.` : ''
  for (const [top, group] of groups) {
    const own = typeof top === 'string' ? top : top.path
    const name = options.name === undefined ? own : groups.size > 1 ? `${options.name}: ${own}` : options.name
    startUpload({
      title: name,
      note: skipped(hidden.filter(path => path.startsWith(`${own}/`))),
      async run(signal, show) {
        const added = await live.client.upload(group, {
          ...options,
          name,
          existing: 'keep',
          signal,
          onProgress: ({ sentBytes: sent, totalBytes: total }) =>
            show(sent < total ? `Uploading: ${formatBytes(sent)} of ${formatBytes(total)}` : 'Making copies', fraction(sent, total))
        })
        const cid = added.findLast(file => file.cid !== null && !file.name.includes('/'))?.cid
        if (!cid) throw new Error('the peer has named no CID for it')
        return outcomeOf(cid, { ...options, name })
      }
    })
  }
  const empty = hidden.filter(path => !groups.has(path.slice(0, path.indexOf('/'))))
  if (groups.size === 0 || empty.length > 0)
    toast(`A folder without files was not added. ${skipped(empty)}`, undefined, { isLasting: true })
  if (groups.size > 0) showPins()
}

function addTargets(targets: readonly (Cid | IpfsPath)[], options: PinOptions): void {
  for (const target of targets)
    startUpload({
      title: (targets.length === 1 && options.name) || (target.startsWith('/') ? target : shortId(target)),
      run: async signal => outcomeOf((await live.client.pin(target, { ...options, existing: 'keep', signal })).cid, options)
    })
  showPins()
}

/** Another page would close a dialog, which may show a secret for the only time. */
function showPins(): void {
  if (!document.querySelector('dialog[open]')) location.hash = '#/pins'
}

/** Content that was pinned already keeps its options. If other ones were asked for, the user decides. */
async function outcomeOf(cid: Cid, asked: PinOptions): Promise<Outcome> {
  const requests = await live.client.requests(cid, { consistency: 'linearizable' }).catch(() => [])
  const name = asked.name === undefined ? undefined : underPrefix(live.caller?.prefix ?? '', asked.name)
  const request = requests.find(one => isOwn(one) && one.name === name) ?? requests.find(isOwn)
  // A name under the prefix of a customer has made a request of that customer.
  if (request === undefined || requests.some(one => !isOwn(one) && one.name === name) || isAsAsked(request, name, asked)) return { cid }
  const change = async () => {
    const expiry = asked.expireInMs === undefined && { expireAt: null }
    if (await tryChange(() => live.client.pin(cid, { ...asked, ...expiry, request: request.id }))) outcome.question = undefined
  }
  const expiry = request.expireAt === null ? 'never' : formatDate(request.expireAt)
  const kept = `“${sanitize(request.name)}” (copies: ${describeCopies(request)}; expires: ${expiry})`
  const outcome: Outcome = {
    cid,
    text: 'Pinned already',
    question: () => [
      h('bdi', `You have pinned the same content as ${kept}. That pin is unchanged. `),
      actionButton('Use the new name and options', () => void change())
    ]
  }
  return outcome
}

function isAsAsked(request: OwnedRequest, name: string | undefined, { replicationMax, expireInMs }: PinOptions): boolean {
  const lifetimeMs = request.expireAt === null ? 0 : request.expireAt - request.createdAt
  const hasExpiry = Math.abs(lifetimeMs - (expireInMs ?? 0)) < expiryToleranceMs && !request.expireAt === !expireInMs
  return hasExpiry && (name ?? request.name) === request.name && (replicationMax ?? request.replicationMax) === request.replicationMax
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
    const isLeftOut = (name: string) => !withHidden.checked && isHidden(name)
    const onChosen = (selection: Selection) => {
      box.close()
      addFiles(selection, fields.options())
    }
    const choose = (isFolder: boolean) => chooseFiles({ isFolder, isLeftOut, onChosen })
    dropOnDialog = async transfer => onChosen(await droppedFiles(transfer, isLeftOut))
    box.addEventListener('close', () => (dropOnDialog = undefined))
    const add = () => {
      try {
        const targets = targetsIn(area.value)
        box.close()
        addTargets(targets, fields.options())
      } catch (error) {
        formError.show(asSentence(messageOf(error)))
        area.focus()
      }
    }
    const pickers = [button('Files', () => choose(false)), button('A folder', () => choose(true))]
    return [
      h('p.muted', publicText),
      // The options come first, because a dropped or chosen file is uploaded at once.
      h('div', fields.node, h('small', 'With several files, this name is put before their own.')),
      h(
        'div.dropzone',
        h('p', 'Drop files or folders anywhere, or choose'),
        h('div.toolbar', pickers),
        h('label.checkbox', withHidden, 'Include the hidden files of a folder, such as .env')
      ),
      labelledField('Or what is on IPFS already: CIDs, links or paths, one per line', area),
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
