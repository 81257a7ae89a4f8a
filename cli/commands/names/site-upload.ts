/** Sends the files of a deploy, or says for `--dry-run` what would be sent. */
import type { AddedFile, AddOptions } from '../../../src/api/json/add.ts'
import type { Name } from '../../../src/api/names.ts'
import type { HttpCalls } from '../../../src/client/calls.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { type Base, baseOf, changesSince, uploadDelta } from '../../../src/client/redeploy.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { counted } from '../../../src/text/counted.ts'
import { noteLine, Progress, printJson, printLine, sizeOrDash } from '../../output.ts'
import { UploadForm } from '../add/upload-form.ts'
import type { Site } from './site-folder.ts'

interface SiteUploadParts {
  readonly client: FlotillaClient
  readonly calls: HttpCalls
  readonly site: Site
  /** They are printed only once the peer has accepted the name, so that a deploy which is refused prints nothing else. */
  readonly notes: readonly string[]
  readonly isJson: boolean
}

/** Intervals of the progress: on a terminal, and in the log of a script. */
const progressMs = 200
const loggedProgressMs = 10_000

export class SiteUpload {
  readonly bytes: number
  readonly #parts: SiteUploadParts

  constructor(parts: SiteUploadParts) {
    this.#parts = parts
    this.bytes = parts.site.files.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  async upload(staged: AddOptions & Abortable, before: Name | null): Promise<AddedFile | undefined> {
    const { calls, site, notes } = this.#parts
    for (const note of notes) noteLine(note)
    const options = { ...staged, isWrapped: site.isFolder }
    const base = await baseOf(calls, before, { signal: staged.signal, onFallback: reason => this.#say(reason) })
    return (base && (await this.#sendChanges(base, options))) ?? this.#sendAll(options)
  }

  /** @param domains those that the name would gain */
  async printChanges(label: string, before: Name | null, domains: readonly string[]): Promise<void> {
    const { calls, site, notes, isJson } = this.#parts
    for (const note of notes) noteLine(note)
    const base = await baseOf(calls, before, { onFallback: reason => noteLine(`all files count as added: ${reason}`) })
    let readBytes = 0
    using progress = this.#showProgress('compared', () => readBytes)
    const { newBytes, ...paths } = await changesSince(base, site, bytes => (readBytes = bytes))
    progress.dispose()
    if (isJson)
      return printJson({ label, compared_with: base?.number ?? null, ...paths, upload_bytes: newBytes, new_domains: domains, notes })
    const kinds = Object.entries(paths)
    for (const [kind, list] of kinds) for (const path of list) printLine(`${kind.padEnd(7)}  ${path}`)
    for (const domain of domains) printLine(`domain   ${domain}`)
    const counts = kinds.map(([kind, list]) => `${list.length} ${kind}`).join(', ')
    const since = base ? ` since version ${base.number}` : before ? '' : ' in a new name'
    printLine(`${label}: ${counts}${since}. A deploy would upload ${sizeOrDash(newBytes)} of ${sizeOrDash(this.bytes)}.`)
  }

  async #sendChanges(base: Base, options: AddOptions & Abortable): Promise<AddedFile | undefined> {
    const { calls, site } = this.#parts
    this.#say(`comparing ${counted(site.files.length, 'file')}, ${sizeOrDash(this.bytes)}, with version ${base.number}`)
    let done = { readBytes: 0, newBytes: 0 }
    let failure: string | undefined
    using progress = this.#showProgress('compared', () => done.readBytes)
    const root = await uploadDelta(calls, base, site.files, {
      ...options,
      onProgress: bytes => (done = bytes),
      onFallback: reason => (failure = reason)
    })
    progress.dispose()
    this.#say(failure ?? `uploaded ${sizeOrDash(done.newBytes)} of new content`)
    return root
  }

  async #sendAll(options: AddOptions & Abortable): Promise<AddedFile | undefined> {
    const { client, site } = this.#parts
    this.#say(`uploading ${counted(site.files.length, 'file')}, ${sizeOrDash(this.bytes)}`)
    const form = UploadForm.ofFiles(site.files)
    using _progress = this.#showProgress('sent', () => form.sentBytes)
    let last: AddedFile | undefined
    for await (last of client.add(form.bytes(), { ...options, type: form.type }));
    return last
  }

  #showProgress(verb: string, doneBytes: () => number): DisposableStack {
    const shown = new DisposableStack()
    const line = shown.use(new Progress(this.#parts.isJson ? {} : { logMs: loggedProgressMs }))
    const text = () =>
      doneBytes() < this.bytes
        ? `${sizeOrDash(doneBytes())} of ${sizeOrDash(this.bytes)} ${verb}`
        : 'everything is sent, and the peer stores it'
    shown.use(setInterval(() => line.show(text()), progressMs))
    return shown
  }

  #say(text: string): void {
    if (!this.#parts.isJson) noteLine(text)
  }
}
