/**
 * Sends an upload to Kubo with its form unchanged, so that every option of every Kubo version works, and pins the roots of its response in the cluster.
 * Kubo itself pins nothing: a lease protects the content until the peer has pinned it there. A root's line is held back until the cluster
 * has the pin. A failure is never left to a trailer, which many clients do not read.
 *
 * The upload of a token with a quota of bytes is metered on its way, also if it pins nothing, and is cut off when it passes the limit.
 */
import { type ClusterError, isFault } from '../../../src/errors.ts'
import type { PinOptions } from '../../../src/types.ts'
import { FormRoots } from '../../http/form-roots.ts'
import { afterBody, reverseProxyOf } from '../../http/reverse-proxy.ts'
import type { UploadMeter } from '../../http/upload-meter.ts'
import type { ArchiveForm } from '../archives/archive-form.ts'
import { explainPinFailure, importedRoots } from '../archives/missing-block.ts'
import { brokenChunk, lastChunk } from '../http/body.ts'
import type { Exchange } from '../http/connection.ts'
import { endToEndHeaders, type ResponseHead } from '../http/response-parser.ts'
import { type Header, headerText } from '../http/response-writer.ts'
import { changedQuery, readQuery } from '../http/target.ts'
import type { UploadConnection } from '../http/upload-connection.ts'
import { kuboError, kuboFailure, type Upstream } from '../http/upstream.ts'
import type { UploadLease } from '../leases/upload-lease.ts'
import type { UploadTap } from '../pipeline/upload-tap.ts'
import { formOf } from './arguments.ts'
import type { Call } from './call.ts'
import { CommandAnswer, sendFailure } from './command-answer.ts'
import { type CallContext, nameBytesMax, pinError } from './context.ts'
import { sendUploadHeartbeats } from './heartbeats.ts'
import { KuboRoots } from './kubo-roots.ts'
import { type AbandonedUploads, UploadAnswer } from './upload-answer.ts'
import { isLocalOnly, type Upload, type UploadContext, uploadLine } from './uploads.ts'

interface ForwardParts extends CallContext, Pick<UploadContext, 'checkEntry'> {
  /** For the pin of each root. */
  readonly pin: PinOptions
  readonly exchange: Exchange
  /** The upload releases or destroys it. */
  readonly connection: UploadConnection
  /** The request head for Kubo. It must announce a chunked body. */
  readonly head: string
  /** Translates Kubo's response head for the client. */
  readonly toClient: (responseHead: string) => string
  /** Kubo with the rights of this peer. */
  readonly node: Pick<Upstream, 'text' | 'unreachable'>
  readonly abandoned: AbandonedUploads
  readonly meter: UploadMeter | undefined
  readonly archives: ArchiveForm | undefined
  readonly tap: UploadTap | undefined
  readonly lease: UploadLease | undefined
  /** Whether the disk has room for further bytes. If not, `signal` has aborted. */
  readonly fits: (bytes: number) => boolean
  readonly pinTimeoutMs: number
  /** Whether the caller has a prefix. */
  readonly isCustomer: boolean
  /** Called if Kubo is lost. @returns whether another member takes the call, so that no response must be written */
  readonly handOver: (outage: ClusterError) => boolean
}

export async function forwardUpload(upload: Upload, parts: ForwardParts): Promise<void> {
  const { connection, exchange, signal, abandoned, archives, lease, tap, node } = parts
  const sent = sendBody({ ...parts, head: withoutPin(parts.head, upload, parts.call) })
  const roots = new KuboRoots(parts, { pin: parts.pin, isUnchecked: upload.isUnchecked, mayKeep: mayKeepRoots(upload, parts) })
  const rootOf = upload.rootFinder(sent.form)
  const onLine = (line: string) => {
    lease?.onLine(line)
    const cid = rootOf(JSON.parse(line))
    if (cid !== undefined) roots.add(cid)
  }
  // The roots of archives are known only after Kubo's answer. Each is being pinned by the time the next is read.
  using unnamed = archives && lease?.extend()
  async function* importedLines(): AsyncGenerator<string, void, undefined> {
    for await (const { cid, error } of archives ? importedRoots(node, archives, { signal }) : []) {
      const line = `${JSON.stringify({ Root: { Cid: { '/': cid }, PinErrorMsg: error } })}\n`
      lease?.onLine(line)
      yield line
    }
    unnamed?.[Symbol.dispose]()
  }
  const context: ForwardParts & UploadContext = {
    ...parts,
    roots,
    importedLines,
    onRoot: cid => tap?.onRoot(cid),
    isLastRootWhole: () => parts.meter?.refusal === undefined,
    explain: (cid, error) => explainPinFailure(node, { cid, error }, { partsOption: archives && 'pin-roots=false', signal })
  }
  const { response } = exchange
  const onEnd = { onSucceeded: () => lease?.onStored(), onFailed: (text: string) => lease?.permit?.onKuboError?.(text) }
  const answer = new UploadAnswer({ connection, response, signal, endBody: sent.cutOff, onLine, ...onEnd })
  try {
    await sendAnswer(upload, context, answer, sent)
  } finally {
    if (roots.hasLeftovers || !answer.isWhole) {
      // Kubo may name further roots.
      const unfinished = lease?.extend()
      abandoned.take(answer, async () => {
        using _leased = unfinished
        // A Kubo that has broken off may have lost the blocks of the roots that it has named.
        if (!answer.hasReachedEnd) roots.discard()
        await roots.settle()
      })
    } else if (answer.allowsReuse && sent.isWhole) connection.release()
    else answer[Symbol.dispose]()
  }
}

/**
 * Whether the roots of a failed upload become pins although its client was not told of them. Those of a customer would use up its quota.
 * Unchecked ones may fail every garbage collection, those of an archive may wait for blocks, and those of a relayed upload may not have
 * the CIDs that its own Kubo would give.
 */
function mayKeepRoots({ isUnchecked, takesArchives }: Upload, { isCustomer, checkEntry }: ForwardParts): boolean {
  return !isUnchecked && !takesArchives && !isCustomer && checkEntry === undefined
}

/** The request head with the pin switched off. Options that Kubo refuses stay, so that the client gets Kubo's error. */
function withoutPin(head: string, { pinFlag }: Upload, call: Call): string {
  if (pinFlag === undefined || (isLocalOnly(call) && readQuery(call.query).has(pinFlag))) return head
  const name = Buffer.byteLength(call.text('pin-name') ?? '') > nameBytesMax ? [] : ['pin-name']
  return head.replace(/(?<=\?)[^ ]*/, query => changedQuery(query, [pinFlag, ...name], [[pinFlag, 'false']]))
}

interface SentBody {
  readonly form: FormRoots
  readonly isWhole: boolean
  /** Has Kubo fail instead of storing the rest, unless it has got the whole body. It still names the roots that it has stored. */
  readonly cutOff: () => void
}

/**
 * Streams the body in chunks of its own, so that it decides where and how the body ends. Once Kubo has closed the connection, the rest is
 * discarded.
 */
function sendBody({ exchange, call, connection, head, meter, archives, tap, lease, fits }: ForwardParts): SentBody {
  const upstream = connection.socket
  let hasEnded = false
  const send = (...pieces: readonly (string | Buffer)[]): void => {
    // What is sent in one turn leaves together. Kubo resets a connection on which bytes arrive after its error.
    upstream.cork()
    process.nextTick(() => upstream.uncork())
    for (const piece of pieces) upstream.write(piece, 'latin1')
  }
  const end = (isWhole: boolean) => {
    if (hasEnded) return
    hasEnded = true
    if (!upstream.destroyed) send(isWhole ? lastChunk : brokenChunk)
  }
  const sent = { form: formRootsOf({ exchange, call }), isWhole: false, cutOff: () => end(false) }
  send(head)
  connection.on('drain', () => exchange.resumeBody())
  connection.on('close', () => exchange.resumeBody())
  exchange.consumeBody({
    content: bytes => {
      if (hasEnded || upstream.destroyed) return
      if (!fits(bytes.length) || meter?.read(bytes) === false) return sent.cutOff()
      if (bytes.length === 0) return
      archives?.read(bytes)
      if (call.name === 'add') sent.form.read(bytes)
      send(`${bytes.length.toString(16)}\r\n`, bytes, '\r\n')
      tap?.read(bytes)
      lease?.read(bytes)
    },
    raw: () => hasEnded || !upstream.writableNeedDrain,
    end: isWhole => {
      sent.isWhole = isWhole && !hasEnded
      end(isWhole)
    }
  })
  return sent
}

function formRootsOf({ exchange, call }: Pick<ForwardParts, 'exchange' | 'call'>): FormRoots {
  const form = formOf(exchange.head.headers)
  return new FormRoots(typeof form === 'string' ? '' : form.boundary, { isWrapped: call.flag('wrap-with-directory', false) })
}

async function sendAnswer(upload: Upload, parts: ForwardParts & UploadContext, answer: UploadAnswer, sent: SentBody): Promise<void> {
  const { exchange, signal, meter } = parts
  const { format } = parts.call
  const brokenOff = () => parts.node.unreachable(answer.error ?? new Error('it closed the connection'))
  const isHandedOver = (error: unknown) => isFault(error, 'kubo_unreachable') && parts.handOver(error)
  const head = await answer.head()
  if (meter?.refusal && head?.status !== 200) {
    const headers = head === null ? [] : ownHeaders(endToEndHeaders(parts.toClient(head.text)))
    return new CommandAnswer(exchange.response, { format, isStream: false, headers }).fail(meter.refusal)
  }
  if (head === null) {
    // After a `timeout` the client is still there, and gets the reason.
    const error = signal.aborted ? signal.reason : brokenOff()
    if (!isHandedOver(error)) sendFailure(exchange.response, error)
    return
  }
  const headers = endToEndHeaders(parts.toClient(head.text))
  if (head.status !== 200) return sendRefusal(parts, answer, head, headers)
  const output = new CommandAnswer(exchange.response, { format, isStream: false, headers: ownHeaders(headers) })
  // The head leaves with the first line or heartbeat, so that a failure before it gets a status.
  const proxy = reverseProxyOf(exchange.head.headers)
  const hasBodyEnded = (): boolean => sent.isWhole
  using _heartbeats = sendUploadHeartbeats(output, { format, proxy, pinTimeoutMs: parts.pinTimeoutMs }, hasBodyEnded)
  const lines = afterBody(upload.lines(parts, answer, sent.form), { proxy, hasBodyEnded, isProgress, bytesOf: line => line.length })
  try {
    for await (const line of lines) await output.write(uploadLine(upload, parts.call, line))
    if (meter?.refusal) throw meter.refusal
    const trailerError = answer.streamError()
    if (trailerError !== undefined) throw kuboError(trailerError)
    signal.throwIfAborted()
    if (!answer.isWhole) throw brokenOff()
    output.end()
  } catch (error) {
    if (!isHandedOver(error)) output.breakOff(pinError(error))
  }
}

function isProgress(line: string): boolean {
  const { Bytes, Hash } = JSON.parse(line) as { readonly Bytes?: number; readonly Hash?: string }
  return Bytes !== undefined && Hash === undefined
}

/** Passes on Kubo's refusal: its status, headers, message and trailers. */
async function sendRefusal(
  { exchange, call }: ForwardParts,
  answer: UploadAnswer,
  head: ResponseHead,
  headers: readonly Header[]
): Promise<void> {
  const { response } = exchange
  const body = await answer.text()
  const isError = headers.some(([name, value]) => /^content-type$/i.test(name) && value === 'application/json')
  if (!answer.isWhole) response.abort()
  else if (call.format !== 'json' && isError) {
    new CommandAnswer(response, { format: call.format, isStream: false, headers: ownHeaders(headers) }).fail(
      kuboFailure(head.status, JSON.parse(body), body)
    )
  } else if (headers.some(([name]) => /^trailer$/i.test(name))) {
    response.begin(head.status, headers)
    response.write(body)
    const trailerError = answer.streamError()
    response.end(trailerError === undefined ? [] : [['X-Stream-Error', headerText(trailerError)]])
  } else response.send(head.status, headers, body)
}

/** Without those that `CommandAnswer` sets itself. */
function ownHeaders(headers: readonly Header[]): readonly Header[] {
  return headers.filter(([name]) => !/^(content-type|trailer)$/i.test(name))
}
