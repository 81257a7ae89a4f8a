/** A backup in a bucket of S3, or of a server with its protocol. No file is large enough to need a multipart upload. */

import { hash } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import type { XmlElement } from '@rgrove/parse-xml'
import { AwsV4Signer } from 'aws4fetch'
import { isFault, messageOf, tryParse } from '../../../src/errors.ts'
import { backoffAfter } from '../../../src/runtime/backoff.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { codeOf } from '../../files.ts'
import { HttpClient } from '../../http-client.ts'
import { roughly } from '../../output.ts'
import { type ByteRange, type ListedFile, type Target, TargetError } from './target.ts'

export interface S3Settings {
  readonly bucket: string
  /** The URL has no slash at its end. */
  readonly bucketUrl: string
  /** The prefix ends with `/`, or is empty. */
  readonly prefix: string
  readonly region: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken: string | undefined
}

interface Call extends Abortable {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** Without it, the call is about the bucket. */
  readonly name?: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
}

interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: Buffer
  /** Errors and listings have this root element, if their body is a whole XML document. */
  readonly xml: XmlElement | undefined
  /** An error has a `Code`, such as `NoSuchKey`. */
  readonly code: string
}

/** The waits between these attempts add up to three minutes, which outlasts a restart of the server. */
const attemptsMax = 12
/** A server that has never answered is more likely mistyped than down. */
const firstAttemptsMax = 3
const waitMsMax = 30_000
/** This is far above the size of our largest file. */
const answerBytesMax = 256 << 20

export class S3Target implements Target {
  readonly location: string
  readonly freesSpaceLate = true
  readonly #settings: S3Settings
  readonly #sleep: (ms: number, options: Abortable) => Promise<unknown>
  readonly #http: HttpClient
  readonly #signingKeys = new Map<string, ArrayBuffer>()
  #hasAnswered = false
  #hasKeptDeleted = false
  #hasConditionalWrites = true

  /** @param options.silenceMs after which a request is repeated; a slow transfer that makes progress has no limit */
  constructor(
    settings: S3Settings,
    { silenceMs = 60_000, sleep = (ms: number, { signal }: Abortable): Promise<unknown> => setTimeout(ms, undefined, { signal }) } = {}
  ) {
    this.location = `s3://${settings.bucket}/${settings.prefix}`.slice(0, -1)
    this.#settings = settings
    this.#sleep = sleep
    this.#http = new HttpClient({ silenceMs, answerBytesMax })
  }

  async put(name: string, body: Uint8Array, { signal }: Abortable = {}): Promise<void> {
    // Some servers do not verify x-amz-content-sha256, and Object Lock demands Content-MD5.
    const headers = { 'content-md5': hash('md5', body, 'base64'), 'content-type': 'application/octet-stream' }
    const plain = { method: 'PUT', name, body, headers, signal } as const
    const isConditional = this.#hasConditionalWrites
    // A bucket policy that forbids overwriting does so by demanding this header.
    const answer = await this.#send(isConditional ? { ...plain, headers: { ...headers, 'if-none-match': '*' } } : plain)
    if (answer.status === 200) return
    const lacksConditions = answer.status === 501 || answer.code === 'NotImplemented'
    const isInDoubt = !lacksConditions && !isFull(answer) && [400, 403, 404, 409, 412].includes(answer.status)
    const stored = isInDoubt ? await this.get(name, { signal }).catch(() => null) : null
    // An earlier attempt may have succeeded, and only its answer was lost.
    if (stored?.equals(body)) return
    // Some servers refuse the condition although the key is absent: MinIO of 2025-09-06 by 404, the POSIX backend of Ceph by 412.
    const isConditionRefused = isConditional && (lacksConditions || (stored === undefined && answer.status !== 403))
    const last = isConditionRefused ? await this.#send(plain) : answer
    if (last.status !== 200) throw this.#error(plain, last)
    this.#hasConditionalWrites = false
  }

  async get(name: string, { range, signal }: Abortable & { readonly range?: ByteRange } = {}): Promise<Buffer | undefined> {
    const call = { method: 'GET', name, headers: range ? { range: `bytes=${range[0]}-${range[1] - 1}` } : {}, signal } as const
    const answer = await this.#send(call)
    // A server may ignore the range. Others, such as `rclone serve s3`, send it with status 200.
    const firstByte = Number(/^bytes (\d+)-/.exec(String(answer.headers['content-range']))?.[1] ?? 0)
    if (answer.status === 200) return range ? answer.body.subarray(range[0] - firstByte, range[1] - firstByte) : answer.body
    if (answer.status === 206) return answer.body
    if (answer.status === 416) return Buffer.alloc(0)
    // The 404 of a proxy says nothing about the file.
    if (answer.code === 'NoSuchKey') return undefined
    // A key that may list only a prefix can get this answer for a missing file, as from Ceph.
    if (answer.code === 'AccessDenied' && !(await this.#isListed(name, { signal }).catch(() => true))) return undefined
    throw this.#error(call, answer)
  }

  async *list(folder: string, { signal }: Abortable = {}): AsyncIterable<ListedFile> {
    const prefix = `${this.#settings.prefix}${folder}`
    for (let token: string | undefined; ;) {
      const call = { method: 'GET', query: { 'list-type': '2', prefix, ...(token && { 'continuation-token': token }) }, signal } as const
      const answer = await this.#send(call)
      if (answer.status !== 200) throw this.#error(call, answer)
      const { xml } = answer
      const notS3 = () => new TargetError('failed', `${this.#server} does not list ${this.location} as S3 does: check AWS_ENDPOINT_URL`)
      // A listing that is taken for whole although it is not would make prune delete the blocks of the snapshots that it omits.
      if (xml?.name !== 'ListBucketResult') throw notS3()
      for (const entry of childrenOf(xml, 'Contents')) {
        const [key, bytes, modifiedMs] = [
          textOf(entry, 'Key'),
          Number(textOf(entry, 'Size')),
          Date.parse(textOf(entry, 'LastModified') ?? '')
        ]
        if (!key?.startsWith(prefix) || Number.isNaN(bytes + modifiedMs)) throw notS3()
        const isArchived = /^(GLACIER|DEEP_ARCHIVE)$/.test(textOf(entry, 'StorageClass') ?? '')
        // Consoles make an empty object for a folder.
        if (!key.endsWith('/')) yield { name: key.slice(prefix.length), bytes, modifiedMs, ...(isArchived && { isArchived }) }
      }
      if (textOf(xml, 'IsTruncated') === 'false') return
      const next = textOf(xml, 'NextContinuationToken')
      if (!next || next === token) throw notS3()
      token = next
    }
  }

  async delete(name: string, { signal }: Abortable = {}): Promise<void> {
    const call = { method: 'DELETE', name, signal } as const
    const answer = await this.#send(call)
    if (answer.status >= 300 && answer.code !== 'NoSuchKey') throw this.#error(call, answer)
    this.#hasKeptDeleted ||= answer.headers['x-amz-delete-marker'] === 'true'
  }

  hasKeptDeleted(): boolean {
    return this.#hasKeptDeleted
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#http[Symbol.asyncDispose]()
  }

  get #server(): string {
    return new URL(this.#settings.bucketUrl).origin
  }

  async #isListed(name: string, options: Abortable): Promise<boolean> {
    for await (const { name: rest } of this.list(name, options)) if (rest === '') return true
    return false
  }

  /** Repeats the call while it fails for a reason that may pass. Redirects are not followed. */
  async #send(call: Call): Promise<Answer> {
    for (let attempt = 1; ; attempt++) {
      let waitMs = backoffAfter(attempt, { firstMs: 250, maxMs: Number.POSITIVE_INFINITY })
      try {
        const answer = await this.#sendOnce(call)
        this.#hasAnswered = true
        if (!(isTransient(answer) || isBrokenListing(call, answer)) || attempt >= attemptsMax) return answer
        waitMs = Math.max(waitMs, 1_000 * Number(answer.headers['retry-after']) || 0)
      } catch (error) {
        call.signal?.throwIfAborted()
        if (isFault(error, 'invalid')) throw error
        if (!this.#hasAnswered && /SELF_SIGNED|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/.test(codeOf(error))) throw this.#untrusted()
        const isFinal = ['UND_ERR_DESTROYED', 'UND_ERR_RES_EXCEEDED_MAX_SIZE'].includes(codeOf(error))
        if (isFinal || attempt >= (this.#hasAnswered ? attemptsMax : firstAttemptsMax)) {
          const advice = this.#hasAnswered ? 'run the command again later' : 'check AWS_ENDPOINT_URL and AWS_REGION'
          throw new TargetError('failed', `no answer from ${this.#server} (${messageOf(error).trim()}): ${advice}`)
        }
      }
      await this.#sleep(Math.min(waitMs, waitMsMax), { signal: call.signal }).catch(() => call.signal?.throwIfAborted())
    }
  }

  async #sendOnce({ method, name, query = {}, headers = {}, body, signal }: Call): Promise<Answer> {
    const { bucketUrl, prefix, region, accessKeyId, secretAccessKey, sessionToken } = this.#settings
    const path = name === undefined ? '' : `/${`${prefix}${name}`.split('/').map(encoded).join('/')}`
    const search = Object.entries(query).map(([key, value]) => `${key}=${encoded(value)}`)
    const { url, headers: signed } = await new AwsV4Signer({
      method,
      headers,
      region,
      accessKeyId,
      secretAccessKey,
      service: 's3',
      cache: this.#signingKeys,
      ...(sessionToken && { sessionToken }),
      url: `${bucketUrl}${path}${search.length > 0 ? '?' : ''}${search.join('&')}`
    }).sign()
    const reply = await this.#http.request({
      origin: url.origin,
      path: `${url.pathname}${url.search}`,
      method,
      signal: signal ?? null,
      headers: { ...Object.fromEntries(signed), ...(body && { 'content-length': String(body.length) }) },
      // The body goes in pieces, so that the timeout sees the progress of a slow upload. The types of undici lack iterables.
      body: (body?.length ? piecesOf(body) : null) as never
    })
    const bytes = Buffer.from(await reply.body.arrayBuffer())
    const isError = reply.statusCode >= 300
    const xml = isError || 'list-type' in query ? await xmlOf(bytes) : undefined
    const code = isError ? (textOf(xml, 'Code') ?? '') : ''
    return { status: reply.statusCode, headers: reply.headers, body: bytes, xml, code: /^[\w.]{1,64}$/.test(code) ? code : '' }
  }

  #untrusted(): TargetError {
    const advice = 'set NODE_EXTRA_CA_CERTS to a file with it, or with that of its authority. AWS_CA_BUNDLE is not read'
    return new TargetError('failed', `the certificate of ${this.#server} is not trusted: ${advice}`)
  }

  /** Never repeats the server's message, which may quote the signed request with its session token. */
  #error({ method, name }: Call, { status, code, headers, xml }: Answer): TargetError {
    const { bucket, region } = this.#settings
    const failed = (message: string) => new TargetError('failed', message)
    const skewMs = Math.abs(Date.parse(String(headers.date)) - Date.now())
    if (code === 'RequestTimeTooSkewed' || (status === 403 && skewMs > 15 * 60_000))
      return failed(`the clocks of this machine and of ${this.#server} differ${skewMs ? ` by ${roughly(skewMs)}` : ''}: set the wrong one`)
    if (code === 'NoSuchBucket') return failed(`there is no bucket "${bucket}" at ${this.#server}: create it, or correct the name`)
    if (code === 'InvalidAccessKeyId')
      return failed(`${this.#server} does not know the key in AWS_ACCESS_KEY_ID: check it, and AWS_ENDPOINT_URL`)
    if (code === 'SignatureDoesNotMatch') return failed(`${this.#server} refuses the signature: check AWS_SECRET_ACCESS_KEY`)
    if (/^(ExpiredToken|InvalidToken|TokenRefreshRequired)$/.test(code))
      return failed('AWS_SESSION_TOKEN is invalid or has expired: get a new one')
    const home = String(headers['x-amz-bucket-region'] ?? textOf(xml, 'Region') ?? region)
    if (home !== region && /^[\w-]{1,32}$/.test(home)) return failed(`the bucket "${bucket}" is not in ${region}: set AWS_REGION=${home}`)
    const verb = name === undefined ? 'list' : { GET: 'read', PUT: 'write', DELETE: 'delete' }[method]
    const what = `cannot ${verb} ${this.location}${name === undefined ? '' : `/${name}`}: ${this.#server} answers ${`${status} ${code}`.trim()}`
    if (isFull({ status, code, xml }))
      return new TargetError('full', `${what}. It is full: raise its quota, or free some space with flotilla backup prune`)
    if (code === 'InvalidObjectState') return failed(`${what}. The file is in an archive class: restore it in the bucket first`)
    if (status === 403 || status === 405 || /Lock|WORM/.test(code)) return new TargetError('denied', `${what}. Check the rights of the key`)
    return failed(
      `${what}. ${status >= 500 || status === 429 ? 'Look at the server, which may be full, and run the command again' : 'Check AWS_ENDPOINT_URL'}`
    )
  }
}

function isFull({ status, code, xml }: Pick<Answer, 'status' | 'code' | 'xml'>): boolean {
  // Garage and Backblaze B2 tell a full bucket from missing rights only by their messages.
  if (code === 'AccessDenied') return /quota is reached|storage cap exceeded/.test(textOf(xml, 'Message') ?? '')
  return status === 507 || /Quota|StorageFull|InsufficientCapacity/i.test(code)
}

function isTransient(answer: Answer): boolean {
  const { status, code } = answer
  if (isFull(answer) || status === 501) return false
  return status >= 500 || status === 429 || status === 408 || /^(RequestTimeout|BadDigest|ConditionalRequestConflict)$/.test(code)
}

/** AWS may break off a listing after it has sent status 200. An answer that never began as one is not worth repeating. */
function isBrokenListing({ query }: Call, { status, body, xml }: Answer): boolean {
  if (status !== 200 || query?.['list-type'] === undefined) return false
  return xml?.name !== 'ListBucketResult' && /<ListBucketResult|<Error>/.test(body.toString())
}

function* piecesOf(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 256 << 10) yield bytes.subarray(at, at + (256 << 10))
}

/** Encodes a part of a URL exactly as the signature does. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, sign => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
}

/** @returns the root element, or `undefined` if the body is not a whole XML document */
async function xmlOf(body: Buffer): Promise<XmlElement | undefined> {
  // The parser is loaded here, because most commands never talk to S3.
  const { parseXml } = await import('@rgrove/parse-xml')
  return tryParse(() => parseXml(body.toString().trimStart()).root ?? undefined)
}

function childrenOf(parent: XmlElement | undefined, name: string): readonly XmlElement[] {
  return parent?.children.filter((child): child is XmlElement => 'children' in child && child.name === name) ?? []
}

/** Returns the text of the first child with this name. */
function textOf(parent: XmlElement | undefined, name: string): string | undefined {
  return childrenOf(parent, name)[0]?.text
}
