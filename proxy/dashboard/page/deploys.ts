/** Deploys a dropped or chosen folder. */

import { type Name, versionTextMax } from '../../../src/api/names.ts'
import type { FileToAdd } from '../../../src/client/client-calls.ts'
import type { DeployProgress } from '../../../src/client/deploy.ts'
import { isLeftOut, siteWarnings } from '../../../src/client/site-files.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import { formatBytes, fraction, plural, sanitize, someNames } from '../../../src/status/format.ts'
import { chooseFiles, droppedFiles, type Selection } from './add-pins.ts'
import { asSentence, formDialog, labelledField, toast } from './components.ts'
import { h } from './dom.ts'
import { live } from './live.ts'
import { nameHref } from './name-dialogs.ts'
import { startUpload } from './uploads.ts'

interface Site {
  /** Empty if several things were dropped. */
  readonly folder: string
  /** With paths below the top of the site. */
  readonly files: readonly FileToAdd[]
  readonly leftOut: readonly string[]
  readonly bytes: number
}

export function chooseSite(onChosen: (site: Site) => void): void {
  chooseFiles({ isFolder: true, isLeftOut, onChosen: selection => onChosen(siteOf(selection)) })
}

export async function droppedSite(transfer: DataTransfer): Promise<Site> {
  return siteOf(await droppedFiles(transfer, isLeftOut))
}

/** A single folder is the top of the site. Several things lie side by side in it. */
function siteOf({ files: all, hidden }: Selection): Site {
  const topOf = ({ path }: FileToAdd) => path.split('/', 1)[0] ?? ''
  const tops = new Set(all.map(topOf))
  const [folder = ''] = tops.size === 1 && all[0]?.path.includes('/') ? tops : []
  const below = (path: string) => (folder === '' ? path : path.slice(folder.length + 1))
  const isKept = (top: string) => top === folder || !isLeftOut(top)
  const files = all.filter(file => isKept(topOf(file))).map(file => ({ ...file, path: below(file.path) }))
  const leftOut = [...hidden.map(below), ...[...tops].filter(top => !isKept(top))]
  return { folder, files, leftOut, bytes: files.reduce((sum, { content }) => sum + content.size, 0) }
}

/** @param target.name the name whose page is open @param target.others those that the user can choose from otherwise */
export function deployDialog(site: Site, { name, others }: { readonly name: Name | undefined; readonly others: readonly Name[] }): void {
  const { folder, files, leftOut, bytes } = site
  if (files.length === 0) return toast('The folder has no files to deploy.')
  if (name?.tracking) return toast('This name takes its versions from the one that it tracks.')
  const prefix = live.caller?.prefix ?? ''
  const label = h('input', { type: 'text', required: true, spellcheck: 'false', placeholder: 'books', list: 'labels' })
  Object.assign(label, { value: name?.label ?? '', readOnly: name !== undefined })
  const effect = h('small', { role: 'status' })
  const describe = () => {
    const known = others.find(other => [label.value, prefix + label.value].includes(other.label))
    effect.textContent = known ? `The folder becomes the current version of ${sanitize(known.label)}.` : 'A new label makes a new name.'
  }
  label.oninput = describe
  describe()
  const message = Object.assign(h('input', { type: 'text' }), { maxLength: versionTextMax })
  const content = [
    h('p', folder !== '' && [h('b', h('bdi', sanitize(folder, 60))), ': '], `${plural(files.length, 'file')}, ${formatBytes(bytes)}.`),
    leftOut.length > 0 && h('small', 'Left out: ', h('bdi', someNames(leftOut))),
    siteWarnings(files.map(({ path }) => path)).map(text => h('p.notice', h('bdi', asSentence(sanitize(text))))),
    h('div', labelledField('Name', label), effect),
    h(
      'datalist',
      { id: 'labels' },
      others.map(other => !other.tracking && h('option', { value: other.label }))
    ),
    labelledField('Message, optional', message),
    h('p.muted', 'Every file becomes public, also those that no page links to.')
  ]
  const submit = async (box: HTMLDialogElement) => {
    const [chosen, options] = [label.value.trim(), { message: message.value.trim() }]
    // So that a refusal is shown in the form.
    const known = await live.client.checkName(chosen, options)
    box.close()
    deploy(known?.label ?? chosen, site, options)
  }
  formDialog('Deploy a folder', { content, command: 'flotilla deploy', submitLabel: 'Deploy', submit })
}

function deploy(label: string, { files }: Site, options: { readonly message: string }): void {
  startUpload({
    title: `Deploy of ${label}`,
    async run(signal, show) {
      const onProgress = (progress: DeployProgress) => {
        if (progress.step === 'upload') {
          const { sentBytes: sent, totalBytes: total } = progress
          return show(`Uploading: ${formatBytes(sent)} of ${formatBytes(total)}`, fraction(sent, total))
        }
        const { pinned, wanted } = progress.copies
        show(`Waiting for copies: ${pinned} of ${wanted}`, fraction(pinned, wanted))
      }
      try {
        const { name, isNewVersion } = await live.client.deploy(label, files, { ...options, onProgress, signal })
        if (location.hash === '#/names' && !document.querySelector('dialog')) location.hash = nameHref(name.label)
        return { text: isNewVersion ? `Deployed as version ${name.current}` : 'These files were the current version already' }
      } catch (error) {
        if (isFault(error, 'outcome_unknown')) throw error
        throw new Error(`${asSentence(messageOf(error))} The name is unchanged.`, { cause: error })
      }
    }
  })
}
