/**
 * Sends an upload to Kubo with its form unchanged, so that every option of every Kubo version works, and pins the roots of its response in the cluster.
 * Kubo itself pins nothing: a lease protects the content until the peer has pinned it there. A root's line is held back until the cluster
 * has the pin. A failure is never left to a trailer, which many clients do not read.
 *
 * The upload of a token with a quota of bytes is metered on its way, also if it pins nothing, and is cut off when it passes the limit.
 */
import { type ClusterError, isFault } from '../../../src/errors.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import type { HttpRequest, ResponseHead } from '../../../src/runtime/http-call.ts'
import type { PinOptions } from '../../../src/types.ts'
import { FormRoots } from '../../http/form-roots.ts'
import { afterBody, reverseProxyOf } from '../../http/reverse-proxy.ts'
import type { UploadMeter } from '../../http/upload-meter.ts'
import { explainPinFailure, importedRoots } from '../archives/missing-block.ts'
import type { Exchange } from '../http/exchange.ts'
import { endToEndHeaders, type Header } from '../http/head.ts'
import type { PassedRequest } from '../http/pass-through.ts'
import { headerText } from '../http/response-writer.ts'
import { changedQuery, readQuery, splitTarget } from '../http/target.ts'
import { kuboError, type Upstream } from '../http/upstream.ts'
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

interface ForwardParts extends CallContext, Pick<UploadContext, 'checkEntry'>, Pick<PassedRequest, 'toClient'> {
  /** For the pin of each root. */
  readonly pin: PinOptions
  readonly exchange: Exchange
  /** For Kubo, without the body. */
  readonly request: HttpRequest
  /** For a response that does not come from Kubo. */
  readonly cors: readonly Header[]
  /** Kubo with the rights of this peer. */
  readonly node: Pick<Upstream, 'send' | 'text' | 'unreachable'>
  readonly abandoned: AbandonedUploads
  readonly meter: UploadMeter | undefined
  readonly tap: UploadTap | undefined
  readonly lease: UploadLease | undefined
  /** Counts bytes before Kubo gets them. `signal` aborts if the disk has no room for them. */
  readonly count: (bytes: number) => void
  readonly pinTimeoutMs: number
  /** Whether the caller has a prefix. */
  readonly isCustomer: boolean
  /** Called if Kubo is lost. @returns whether another member takes the call, so that no response must be written */
  readonly handOver: (outage: ClusterError) => boolean
}

export async function forwardUpload(upload: Upload, parts: ForwardParts): Promise<void> {
  const { request, signal, abandoned, lease, tap, node } = parts
  const archives = upload.takesArchives ? lease?.archives : undefined
  const sent: SentBody = { form: formRootsOf(parts), isWhole: false }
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
  const onEnd = { onSucceeded: () => lease?.onStored(), onFailed: (text: string) => lease?.permit?.onKuboError?.(text) }
  const call = node.send({ ...request, path: withoutPin(request.path, upload, parts.call), body: inspectedBody(parts, sent) })
  const answer = new UploadAnswer({ call, signal, onLine, ...onEnd })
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
    }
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

/** The target of the request with the pin switched off. Options that Kubo refuses stay, so that the client gets Kubo's error. */
function withoutPin(target: string, { pinFlag }: Upload, call: Call): string {
  if (pinFlag === undefined || (isLocalOnly(call) && readQuery(call.query).has(pinFlag))) return target
  const name = Buffer.byteLength(call.text('pin-name') ?? '') > nameBytesMax ? [] : ['pin-name']
  const { path, query } = splitTarget(target)
  return `${path}?${changedQuery(query, [pinFlag, ...name], [[pinFlag, 'false']])}`
}

interface SentBody {
  readonly form: FormRoots
  isWhole: boolean
}

/** The client's body, which each part that follows the upload sees on its way. If it throws, Kubo still names the roots that it has stored. */
async function* inspectedBody(parts: ForwardParts, sent: SentBody): AsyncGenerator<Buffer, void, undefined> {
  const { exchange, call, signal, meter, tap, lease, count } = parts
  for await (const bytes of exchange.body()) {
    count(bytes.length)
    signal.throwIfAborted()
    if (meter?.read(bytes) === false) throw meter.refusal
    if (call.name === 'add') sent.form.read(bytes)
    tap?.read(bytes)
    lease?.read(bytes)
    yield bytes
  }
  sent.isWhole = true
}

function formRootsOf({ exchange, call }: Pick<ForwardParts, 'exchange' | 'call'>): FormRoots {
  const form = formOf(exchange.head.headers)
  return new FormRoots(typeof form === 'string' ? '' : form.boundary, { isWrapped: call.flag('wrap-with-directory', false) })
}

async function sendAnswer(upload: Upload, parts: ForwardParts & UploadContext, answer: UploadAnswer, sent: SentBody): Promise<void> {
  const { exchange, signal, meter, cors } = parts
  const { format } = parts.call
  const brokenOff = () => parts.node.unreachable(answer.error ?? new Error('it closed the connection'))
  const isHandedOver = (error: unknown) => isFault(error, 'kubo_unreachable') && parts.handOver(error)
  const head = await answer.head()
  if (meter?.refusal && head?.status !== 200) {
    const headers = head === null ? cors : ownHeaders(parts.toClient(endToEndHeaders(head.headers)))
    return new CommandAnswer(exchange.response, { format, isStream: false, headers }).fail(meter.refusal)
  }
  if (head === null) {
    // After a `timeout` the client is still there, and gets the reason.
    const error = signal.aborted ? signal.reason : brokenOff()
    if (!isHandedOver(error)) sendFailure(exchange.response, error, cors)
    return
  }
  const headers = parts.toClient(endToEndHeaders(head.headers))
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
    const trailerError = answer.streamError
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
      new KuboError(head.status, body)
    )
  } else if (headers.some(([name]) => /^trailer$/i.test(name))) {
    response.begin(head.status, headers)
    response.write(body)
    const trailerError = answer.streamError
    response.end(trailerError === undefined ? [] : [['X-Stream-Error', headerText(trailerError)]])
  } else response.send(head.status, headers, body)
}

/** Without those that `CommandAnswer` sets itself. */
function ownHeaders(headers: readonly Header[]): readonly Header[] {
  return headers.filter(([name]) => !/^(content-type|trailer)$/i.test(name))
}
