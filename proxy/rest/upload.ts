/**
 * One upload through the REST API. This peer's Kubo builds the content, the roots become pins of the cluster, and the call waits for their copies; if one fails, all are
 * rolled back. Kubo itself pins nothing: a lease protects the content until the peer has pinned it there.
 */
import type { Readable } from 'node:stream'
import type { Caller, ClusterApi, UploadLimit } from '../../src/api/cluster-api.ts'
import type { AgreedPin, PinCall } from '../../src/api/core.ts'
import { stagingKey } from '../../src/api/names.ts'
import type { UploadApi } from '../../src/api/upload-pipeline.ts'
import { type ClusterError, invalid, isFault, messageOf } from '../../src/errors.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { sideBySide } from '../../src/runtime/root-window.ts'
import type { RootTurn } from '../../src/runtime/turn.ts'
import { tryCid } from '../../src/text/codec.ts'
import { storedButNotPinned } from '../../src/text/stored-upload.ts'
import type { Cid, PeerId, PinProgress } from '../../src/types.ts'
import { FirstPart } from '../http/first-part.ts'
import { FormRoots } from '../http/form-roots.ts'
import { UploadMeter } from '../http/upload-meter.ts'
import { archiveRoots } from '../kubo/archives/archive-roots.ts'
import { explainPinFailure, importedRoots, isMissingBlock } from '../kubo/archives/missing-block.ts'
import { formOf } from '../kubo/commands/arguments.ts'
import { undo } from '../kubo/commands/roll-back.ts'
import { readLeafFormat } from '../kubo/failover/import-settings.ts'
import { type KuboUpload, kuboError, type Upstream } from '../kubo/http/upstream.ts'
import { UploadLease } from '../kubo/leases/upload-lease.ts'
import { UploadTap } from '../kubo/pipeline/upload-tap.ts'
import type { AddOptions } from './add-options.ts'
import { detectHungKubo } from './hung-kubo.ts'
import { awaitCopies } from './upload-copies.ts'

/** A line of the response: a file, a folder, or the progress of a file or of the copies of a root. */
export interface Added {
  readonly name: string
  /** `null` while the file is still arriving. */
  readonly cid: Cid | null
  /** Bytes that have arrived. For an archive, the sum of its blocks. */
  readonly bytes?: number | undefined
  /** Size in bytes, with everything below. */
  readonly size?: number | undefined
  /** For a root, the peers that will hold it. Absent if all peers will. */
  readonly allocations?: readonly PeerId[] | undefined
  /** Only while the call waits for the copies of this root. */
  readonly copies?: PinProgress | undefined
}

export interface UploadParts {
  readonly api: ClusterApi
  readonly uploads: UploadApi
  readonly kubo: Upstream
  readonly log: Log
  /** Ends uploads in progress when the server closes. */
  readonly closing: AbortSignal
  /** How long Kubo may not respond at all. */
  readonly pinTimeoutMs: number
}

export interface UploadCall {
  readonly options: AddOptions
  readonly caller: Caller
  readonly body: Readable
  /** The content type of the body. */
  readonly type: string
  /** Aborts when the client leaves. */
  readonly signal: AbortSignal
  /** Only for a token with a quota of bytes. */
  readonly limit?: UploadLimit | undefined
}

/** An entry that becomes a pin. */
interface Root extends Added {
  readonly cid: Cid
}

type UploadStep = { readonly line: Added } | { readonly root: Root }

/** Time for reading the size of an archive's root. The size is in the root block, which Kubo has just stored. */
const sizeTimeoutMs = 2_000
/** Pins of a failed upload that are removed at a time. */
const rollbacksMax = 64
/** Paths of a deploy that are remembered, and their length. Denied files beyond these are found once the pin is indexed. */
const uploadedPathsMax = 100_000
const uploadedPathLengthMax = 300

/**
 * Lines of files come when Kubo has stored them. Lines of roots come last, when their pins have enough copies.
 * @throws ClusterError `invalid` if Kubo cannot read the form, `kubo_error`, `kubo_unreachable`, and as `ClusterApi.pin` and `follow`
 */
export async function* upload(parts: UploadParts, call: UploadCall): AsyncGenerator<Added, void, undefined> {
  const { options, signal } = call
  const roots: Root[] = []
  const pins: AgreedPin[] = []
  const uploaded = { isUploaded: true, isComplete: options.command === 'add' }
  const uploadedPaths = new Map<Cid, string>()
  /** The first names in a wrapping folder. If it has only one, the pin is named after that. */
  const wrapped: string[] = []
  let keepsPins = false
  const storage = new KuboStorage(parts, call)
  try {
    for (let step = await storage.next(); step !== null; step = await storage.next()) {
      if ('line' in step && step.line.cid && wrapped.length < 2 && !step.line.name.includes('/')) wrapped.push(step.line.name)
      if ('root' in step) roots.push(step.root)
      // A deploy needs only the root. nginx may stop sending the body once the response has begun.
      else if (options.pin?.staging) rememberPath(uploadedPaths, step.line)
      else if (!signal.aborted) yield step.line
    }
    if (roots.length === 0) throw invalid('the form has nothing to add: expected at least one file')
    const paths = roots.length === 1 && uploadedPaths.size > 0 && { uploadedPaths }
    const run = ({ cid, name }: Root, turn: RootTurn): Promise<AgreedPin> => {
      turn.signal.throwIfAborted()
      storage.tap?.onRoot(cid)
      const staging = options.pin?.staging
      const named = options.isNamedAfterFiles && { defaultName: wrapped.length === 1 ? wrapped[0] : name }
      // Not aborted when the client leaves: a pin can only be removed again if it is known whether it was agreed.
      const pinning = parts.api.pin(cid, {
        ...options.pin,
        mode: 'recursive',
        ...uploaded,
        ...paths,
        ...named,
        turn,
        signal: parts.closing
      })
      turn.onDrop(() =>
        pinning.then(
          pin => takeBack(parts, pin, staging),
          () => {}
        )
      )
      return pinning.catch(async error => {
        const partsOption = options.command === 'add' ? undefined : 'no-pin=true'
        const explained = await explainPinFailure(parts.kubo, { cid, error }, { partsOption, signal })
        // The advice to pin this root is no help if other roots are rolled back, or if a deploy has failed.
        throw (roots.length === 1 && !staging) || isMissingBlock(explained) ? explained : error
      })
    }
    if (options.pin !== null) for await (const pin of sideBySide({ items: () => roots, run, signal })) pins.push(pin)
    storage.onPinned()
    signal.throwIfAborted()
    keepsPins = true
    if (options.pin !== null && options.wait !== 'committed') {
      using wanted = new AbortScope([signal, parts.closing])
      try {
        yield* awaitCopies(parts.api, roots, { level: options.wait, signal: wanted.signal })
      } catch (error) {
        // If the client only stops waiting, as after a timeout, the copies go on. Otherwise a large upload could never succeed.
        keepsPins = wanted.signal.aborted
        throw keepsPins || roots[0] === undefined || roots.length > 1 ? error : storedButNotPinned(error, roots[0].cid)
      }
    }
    const size = options.command === 'add' ? {} : await sizeOf(parts.kubo, roots)
    for (const [at, root] of roots.entries()) {
      const { allocations = [] } = pins[at] ?? {}
      yield { ...root, ...size, ...(allocations.length > 0 && { allocations }) }
    }
  } catch (error) {
    throw storage.classify(error)
  } finally {
    storage[Symbol.dispose]()
    // Pins that existed before become what they were.
    if (!keepsPins) await inParallel(pins, pin => takeBack(parts, pin, options.pin?.staging), { concurrency: rollbacksMax })
  }
}

function rememberPath(paths: Map<Cid, string>, { cid, name }: Added): void {
  if (cid !== null && paths.size < uploadedPathsMax && name.length <= uploadedPathLengthMax) paths.set(cid, name)
}

/** Kubo's errors for options that it does not know, or that its configuration forbids. */
const refusedOption = /hash function|digest too large|chunker|chunk size|rabin|must be enabled to use nocopy/

/** The part of an upload in which Kubo stores the content. */
class KuboStorage implements Disposable {
  /** Only for an upload that pins. */
  readonly tap: UploadTap | undefined
  readonly #parts: UploadParts
  readonly #call: UploadCall
  readonly #stop = new AbortController()
  readonly #firstPart = new FirstPart()
  readonly #formRoots: FormRoots
  readonly #onDisconnect = () => this.#stop.abort(this.#call.signal.reason)
  readonly #meter: UploadMeter | undefined
  readonly #boundary: string | undefined
  #lease: UploadLease | undefined
  #diskFull: ClusterError | undefined
  /** Extends the lease until the roots have their pins. */
  #unpinned: Disposable | undefined
  #kubo: KuboUpload | undefined
  #lines: AsyncGenerator<UploadStep, void, undefined> | undefined

  constructor(parts: UploadParts, call: UploadCall) {
    this.#parts = parts
    this.#call = call
    const { limit, options, type } = call
    const form = formOf(['Content-Type', type])
    const boundary = typeof form === 'string' ? undefined : form.boundary
    this.#boundary = boundary
    this.#formRoots = new FormRoots(boundary ?? '', options)
    if (options.pin !== null && options.hasPipeline && boundary !== undefined) this.tap = tapOf(parts, call, boundary)
    if (limit === undefined) return
    this.#meter = new UploadMeter(limit, { command: options.command, chunkers: options.kubo.getAll('chunker'), boundary })
  }

  /** `null` when Kubo has stored everything. */
  async next(): Promise<UploadStep | null> {
    this.#lines ??= await this.#begin()
    const { value } = await this.#lines.next()
    if (value === undefined && this.#meter?.refusal) throw this.#meter.refusal
    if (value === undefined && this.#diskFull) throw this.#diskFull
    return value ?? null
  }

  async #begin(): Promise<AsyncGenerator<UploadStep, void, undefined>> {
    const { uploads } = this.#parts
    const { options, caller, type, signal } = this.#call
    if (options.pin !== null)
      await uploads.requireHolders({ ...options.pin, caller }, { waitsForCopies: options.wait !== 'committed', signal })
    const stored = { command: options.command, pins: options.pin !== null, boundary: this.#boundary }
    const lease = await UploadLease.begin(uploads, { ...stored, port: 'rest', prefix: caller.prefix, signal })
    this.#lease = lease
    if (options.pin !== null) this.#unpinned = lease.extend()
    for (const ended of [lease.signal, lease.permit?.signal]) {
      ended?.throwIfAborted()
      ended?.addEventListener('abort', () => this.#stop.abort(ended.reason))
    }
    signal.throwIfAborted()
    signal.addEventListener('abort', this.#onDisconnect, { once: true })
    const ends = AbortSignal.any([this.#stop.signal, this.#parts.closing])
    void detectHungKubo(this.#parts.kubo, { timeoutMs: this.#parts.pinTimeoutMs, signal: ends }).then(
      error => this.#stop.abort(error),
      () => {} // the upload has ended
    )
    const uploaded = this.#parts.kubo.upload(options.command, this.#inspectedBody(), { query: options.kubo, type, signal: ends })
    uploaded.catch(error => lease.permit?.onKuboError?.(messageOf(error)))
    this.#kubo = await uploaded
    const values = reportedTo(lease, this.#kubo.values)
    return options.command === 'add' ? fileLines(values, this.#formRoots, this.#firstPart) : this.#archiveLines(values, ends)
  }

  /** The client's body, which each part that follows the upload sees on its way. If it throws, Kubo fails instead of storing the rest. */
  async *#inspectedBody(): AsyncGenerator<Buffer, void, undefined> {
    // Destroying a request would close its connection before the response.
    for await (const bytes of this.#call.body.iterator({ destroyOnReturn: false })) {
      this.#stop.signal.throwIfAborted()
      this.#firstPart.read(bytes)
      if (this.#meter?.read(bytes) === false) throw this.#meter.refusal
      this.#diskFull ??= this.#lease?.permit?.count(bytes.length)
      if (this.#diskFull) return this.#stop.abort(this.#diskFull)
      if (this.#call.options.command === 'add') this.#formRoots.read(bytes)
      this.#lease?.read(bytes)
      this.tap?.read(bytes)
      yield bytes
    }
  }

  /** Reads the lines of `dag/import`. They name no roots, which are read from the archives. */
  async *#archiveLines(values: AsyncIterable<unknown>, signal: AbortSignal): AsyncGenerator<UploadStep, void, undefined> {
    let bytes = 0
    for await (const value of values) bytes += (value as { Stats?: { BlockBytesCount?: number } }).Stats?.BlockBytesCount ?? 0
    const archives = this.#lease?.archives
    if (archives === undefined || archives.roots?.length === 0)
      throw invalid('the archive names no root: expected a CAR file with at least one')
    for await (const { cid, error } of importedRoots(this.#parts.kubo, archives, { signal })) {
      if (this.#call.options.pin !== null) {
        this.#lease?.onLine(JSON.stringify({ Root: { Cid: { '/': cid }, PinErrorMsg: error } }))
        if (error !== '') throw kuboError(`the root ${cid} of the archive cannot be pinned: ${error}`)
      }
      yield { root: { name: this.#firstPart.fileName, cid, bytes } }
    }
  }

  /** Call it once every root has its pin. */
  onPinned(): void {
    this.#unpinned?.[Symbol.dispose]()
  }

  /** Distinguishes invalid uploads from failures of Kubo, which has one status for both. */
  classify(error: unknown): unknown {
    if (this.#meter?.refusal) return this.#meter.refusal
    if (this.#diskFull) return this.#diskFull
    if (!isFault(error, 'kubo_error')) return error
    if (refusedOption.test(messageOf(error))) return invalid(`Kubo cannot add content with these options: ${messageOf(error)}`)
    if (!this.#firstPart.exists || /malformed MIME header|^multipart: /.test(messageOf(error)))
      return invalid(`the form cannot be read, or has no file: ${messageOf(error)}`)
    if (messageOf(error).includes('already has entry by that name'))
      return invalid('two files in one folder of the upload have the same name: nothing was pinned, send each name once')
    const isArchive = this.#call.options.command === 'dag/import'
    if (!isArchive || archiveRoots(this.#firstPart.content) !== undefined) return error
    return invalid(`the file cannot be read as a CAR file: ${messageOf(error)}`)
  }

  [Symbol.dispose](): void {
    this.#stop.abort(new Error('the upload has ended'))
    this.#call.signal.removeEventListener('abort', this.#onDisconnect)
    this.#kubo?.[Symbol.dispose]()
    this.#lease?.[Symbol.dispose]()
    this.#unpinned?.[Symbol.dispose]()
    this.tap?.[Symbol.dispose]()
  }
}

function tapOf({ uploads, kubo, log }: UploadParts, { options, caller }: UploadCall, boundary: string): UploadTap {
  const upload = { ...options.pin, command: options.command, boundary, caller }
  return new UploadTap({ uploads, log, readLeafFormat: signal => readLeafFormat(kubo, String(options.kubo), signal) }, upload)
}

/** Passes Kubo's lines on, and to the lease too. */
async function* reportedTo(lease: UploadLease, values: AsyncIterable<unknown>): AsyncGenerator<unknown, void, undefined> {
  try {
    for await (const value of values) {
      lease.onLine(JSON.stringify(value))
      yield value
    }
  } catch (error) {
    lease.permit?.onKuboError?.(messageOf(error))
    throw error
  }
  lease.onStored()
}

/** Reads the lines of `add`. Roots are the entries outside of folders. If everything is wrapped in a folder, it is the only root. */
async function* fileLines(
  values: AsyncIterable<unknown>,
  formRoots: FormRoots,
  firstPart: FirstPart
): AsyncGenerator<UploadStep, void, undefined> {
  const isRoot = formRoots.rootTest()
  for await (const value of values) {
    const { Name = '', Hash, Bytes, Size } = value as { Name?: string; Hash?: string; Bytes?: number; Size?: string }
    const cid = tryCid(Hash ?? '')
    // Kubo names a file without a name by its CID.
    const name = Name === Hash && firstPart.fileName === '' ? '' : Name
    const counted = { ...(Bytes !== undefined && { bytes: Bytes }), ...(Size !== undefined && { size: Number(Size) }) }
    if (cid === undefined) yield { line: { name, cid: null, ...counted } }
    else if (isRoot(Name)) yield { root: { name, cid, ...counted } }
    else yield { line: { name, cid, ...counted } }
  }
}

/** Size of the content if the archive has one root; empty if it cannot be read. */
async function sizeOf(kubo: Upstream, roots: readonly Root[]): Promise<Pick<Added, 'size'>> {
  const [root, another] = roots
  if (root === undefined || another !== undefined) return {}
  try {
    const query = new URLSearchParams({ arg: `/ipfs/${root.cid}` })
    const { Size } = (await kubo.json('files/stat', { query, signal: AbortSignal.timeout(sizeTimeoutMs) })) as { Size?: number }
    return Size ? { size: Size } : {}
  } catch {
    return {}
  }
}

/** Never rejects. A pin that existed before becomes what it was. */
async function takeBack({ api, log, closing }: UploadParts, pin: AgreedPin, staging: PinCall['staging']): Promise<void> {
  if (!staging) return void (await undo(api, pin, closing))
  await api
    .unpin(pin.cid, { request: stagingKey(staging.id) })
    .catch(error => log.warn({ cid: pin.cid, reason: messageOf(error) }, 'a pin of a failed upload stays'))
}
