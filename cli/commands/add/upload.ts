/** Sends the form of `flotilla add`, as a delta where that saves bytes. */
import { type AddedFile, type AddOptions, addedFileJson, writeAddOptions } from '../../../src/api/json/add.ts'
import { type FlotillaClient, openCalls } from '../../../src/client/node-client.ts'
import { isFault } from '../../../src/errors.ts'
import { type CommonOptions, clientSettings } from '../../connection.ts'
import { noteLine, sizeOrDash } from '../../output.ts'
import type { DeltaUpload } from './delta-upload.ts'
import type { UploadForm } from './upload-form.ts'

/** A smaller upload takes less time than the questions about it. */
const deltaBytesMin = 1 << 20

export class Upload {
  readonly #client: FlotillaClient
  readonly #form: UploadForm
  readonly #options: CommonOptions
  #delta: DeltaUpload | undefined

  constructor(client: FlotillaClient, form: UploadForm, options: CommonOptions) {
    this.#client = client
    this.#form = form
    this.#options = options
  }

  /** Bytes of content that were left out, because the cluster had them. */
  get knownBytes(): number {
    return this.#delta?.knownBytes ?? 0
  }

  get progress(): string {
    const { sentBytes, totalBytes, isMeasured } = this.#form
    const doneBytes = sentBytes + this.knownBytes
    if (!isMeasured) return `${sizeOrDash(sentBytes)} sent`
    if (doneBytes >= totalBytes) return 'everything is sent, and Kubo stores it'
    return `${sizeOrDash(doneBytes)} of ${sizeOrDash(totalBytes)} ${this.#delta ? `compared, ${sizeOrDash(sentBytes)} sent` : 'sent'}`
  }

  get summary(): string {
    return `sent ${sizeOrDash(this.#form.sentBytes)} of ${sizeOrDash(this.#form.totalBytes)}: the cluster had the rest`
  }

  /** As `FlotillaClient.add`. @param names those that the pins will get */
  async *send(names: readonly string[], options: AddOptions): AsyncIterable<AddedFile> {
    const form = this.#form
    let stored = 0
    try {
      // Only files can be read a second time, which is needed if a delta fails.
      for await (const file of form.isMeasured && form.totalBytes >= deltaBytesMin ? this.#sendDelta(names, options) : []) {
        if (file.cid !== null) stored++
        yield file
      }
      if (this.#delta !== undefined) return
    } catch (error) {
      if (!isFault(error, 'conflict')) throw error
      noteLine(`${error.message}: all files are sent`)
      this.#delta = undefined
      form.sentBytes = 0
    }
    // Kubo names the files in the same order again.
    for await (const file of this.#client.add(form.bytes(), { ...options, type: form.type }))
      if (file.cid === null || --stored < 0) yield file
  }

  /** It yields nothing if a delta is of no use. */
  async *#sendDelta(names: readonly string[], options: AddOptions): AsyncIterable<AddedFile> {
    const { DeltaUpload } = await import('./delta-upload.ts')
    await using calls = openCalls(clientSettings(this.#options))
    const delta = await DeltaUpload.plan({ client: this.#client, calls, form: this.#form }, { names, cidVersion: options.cidVersion })
    this.#delta = delta
    if (delta === undefined) return
    const query = new URLSearchParams([...writeAddOptions(options), ...delta.query])
    yield* calls.send('/add', delta.bytes(), { query, type: delta.type, isLong: true, mayPause: true }, addedFileJson)
  }
}
