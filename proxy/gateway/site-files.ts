/** Reads the files of sites, and remembers within bounds what it has learned of each root: its rules, and the paths that are no files. */
import type { ContentApi } from '../../src/api/gateway.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { type HeaderRule, parseHeaders } from '../../src/sites/headers-file.ts'
import type { Path } from '../../src/sites/paths.ts'
import { parseRedirects, parseRedirectsStrictly, type RedirectRule } from '../../src/sites/redirects-file.ts'
import { ruleFileBytesMax } from '../../src/sites/rule-files.ts'
import type { Cid } from '../../src/types.ts'
import type { Answer } from './answer.ts'
import { isEncoded, sniffedBytes } from './content-encoding.ts'
import { type ContentReader, type Question, unconditional } from './content-reader.ts'
import { Refusal } from './refusal.ts'
import type { Site } from './sites.ts'
import { gone, rootsOf } from './takedown.ts'

export interface SiteRules {
  readonly redirects: readonly RedirectRule[]
  /** The redirects up to the last forced one. Only these must be tried for a file that exists. */
  readonly leading: readonly RedirectRule[]
  readonly headers: readonly HeaderRule[]
}

export type NoFile = 'missing' | 'folder'

interface SiteFilesParts {
  readonly reader: ContentReader
  readonly content: Pick<ContentApi, 'isDenied'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Fact<T> {
  readonly value: T
  /** Of the text that it was read from. */
  readonly bytes: number
  /** Kubo also answers 404 for a block that it lacks and may not fetch, so such a fact expires. */
  readonly isCertain: boolean
  /** It comes from Kubos that hash what they read. Otherwise it is not kept. */
  readonly isChecked: boolean
}

export const uncertainFactMs = 10_000

export class SiteFiles {
  readonly #parts: SiteFilesParts
  // Each kind has its own bound, so that made-up paths and CIDs do not evict the rules of the cluster's names.
  readonly #rules: Facts<SiteRules>
  readonly #strictRules: Facts<readonly RedirectRule[] | string>
  readonly #folders: Facts<{ readonly roots: readonly Cid[]; readonly isFolder: boolean }>
  readonly #paths: Facts<NoFile>
  readonly #encodings: Facts<boolean>

  constructor(parts: SiteFilesParts) {
    this.#parts = parts
    this.#rules = new Facts(parts.clock, 2 << 20)
    this.#strictRules = new Facts(parts.clock, 512 << 10)
    this.#folders = new Facts(parts.clock, 512 << 10)
    this.#encodings = new Facts(parts.clock, 1 << 20)
    this.#paths = new Facts(parts.clock, 2 << 20)
  }

  /** A file of one of the cluster's names, or an error of Kubo. @throws Refusal if it is denied */
  async get(question: Question, path: Path): Promise<Answer | NoFile> {
    if (isHeadersFile(path)) return 'missing'
    const key = `${keyOf(question.site)}/${path.segments.join('/')}${path.hasTrailingSlash ? '/' : ''}`
    const known = this.#paths.get(key)
    if (known !== undefined) return known
    const answer = await this.#parts.reader.askChecked({ ...question, path })
    const value = noFileOf(answer)
    if (value === undefined) return answer
    answer.destroy()
    this.#paths.set(key, { value, bytes: 0, isCertain: value === 'folder', isChecked: answer.isChecked })
    return value
  }

  /** @throws Refusal if they cannot be read: a page is not sent without its security headers */
  rulesOf(question: Question): Promise<SiteRules> {
    return this.#rules.learn(keyOf(question.site), question.signal, async () => {
      const [one, other] = await Promise.all([this.#read(question, '_redirects'), this.#read(question, '_headers')])
      const redirects = parseRedirects(one.value).rules
      const leading = redirects.slice(0, redirects.findLastIndex(({ isForced }) => isForced) + 1)
      const value = { redirects, leading, headers: parseHeaders(other.value).rules }
      return {
        value,
        bytes: one.bytes + other.bytes,
        isCertain: one.isCertain && other.isCertain,
        isChecked: one.isChecked && other.isChecked
      }
    })
  }

  /** Whether a file is stored in this `Content-Encoding`. @throws Refusal */
  hasEncoding(question: Question, encoding: string): Promise<boolean> {
    const { site, path, signal } = question
    return this.#encodings.learn(`${encoding} ${keyOf(site)}/${path.segments.join('/')}`, signal, async () => {
      const headers = { ...unconditional(question.headers), range: `bytes=0-${sniffedBytes - 1}` }
      const answer = await this.#parts.reader.ask({ ...question, method: 'GET', query: '', headers })
      const start = await startOf(answer).catch(() => undefined)
      // An empty file has no range to give.
      if (start === undefined || (answer.statusCode >= 400 && answer.statusCode !== 416))
        throw new Refusal(502, 'this file cannot be read at the moment')
      return { value: isEncoded(start.subarray(0, sniffedBytes), encoding), bytes: 0, isCertain: true, isChecked: answer.isChecked }
    })
  }

  /** `_redirects` by the specification. @throws Refusal */
  async strictRulesOf(question: Question): Promise<readonly RedirectRule[]> {
    const rules = await this.#strictRules.learn(keyOf(question.site), question.signal, async () => {
      const file = await this.#read(question, '_redirects')
      return { ...file, value: parseRedirectsStrictly(file.value) }
    })
    if (typeof rules === 'string') throw new Refusal(500, `could not parse _redirects: ${rules}`)
    return rules
  }

  /**
   * The site by the CID of its own folder. Kubo would name the folders above it in headers, errors and CARs.
   *
   * @param options.needsType a single file then keeps its path, because its name gives its type
   * @throws Refusal if one of them is denied
   */
  async withoutBase(question: Question, { needsType }: { readonly needsType: boolean }): Promise<Site> {
    const { site, signal } = question
    const { roots, isFolder } = await this.#folders.learn(keyOf(site), signal, async () => {
      const head = async (query: string) =>
        (await this.#parts.reader.ask({ ...ownQuestion(question, []), method: 'HEAD', query })).destroy()
      const [plain, raw] = await Promise.all([head(''), head('?format=raw')])
      const isFolder = noFileOf(plain) === 'folder'
      const { statusCode } = isFolder || plain.statusCode === 200 ? raw : plain
      if (statusCode === 410) throw gone()
      if (statusCode !== 200) throw new Refusal(statusCode === 404 ? 404 : 502, 'the content of this name cannot be read at the moment')
      const roots = rootsOf(raw.headers)
      return { value: { roots, isFolder }, bytes: roots.join().length, isCertain: true, isChecked: plain.isChecked && raw.isChecked }
    })
    if (roots.some(cid => this.#parts.content.isDenied(cid))) throw gone()
    const cid = roots.at(-1)
    return cid === undefined || (needsType && !isFolder) ? site : { ...site, cid, base: [] }
  }

  /** A file that does not exist is empty. */
  async #read(question: Question, name: string): Promise<Fact<Uint8Array>> {
    const answer = await this.#parts.reader.ask(ownQuestion(question, [name]))
    const body = await startOf(answer).catch(() => undefined)
    const { statusCode, isChecked } = answer
    if (body === undefined || statusCode >= 500 || statusCode === 429)
      throw new Refusal(502, `the ${name} file of this site cannot be read at the moment`)
    if (statusCode === 200) return { value: body, bytes: body.length, isCertain: true, isChecked }
    // Kubo's errors differ only in their text.
    return { value: new Uint8Array(), bytes: 0, isCertain: body.includes('no link named'), isChecked }
  }
}

export function isHeadersFile({ segments }: Path): boolean {
  return segments.length === 1 && segments[0] === '_headers'
}

/** What an entry counts besides its text. */
const entryBytes = 128

class Facts<T> {
  readonly #clock: SiteFilesParts['clock']
  readonly #entries: Recent<string, { readonly value: T; readonly expiresMs: number }>
  readonly #reads = new Map<string, { readonly value: Promise<T>; readonly signal: AbortSignal }>()

  constructor(clock: SiteFilesParts['clock'], bytesMax: number) {
    this.#clock = clock
    this.#entries = new Recent(bytesMax)
  }

  get(key: string): T | undefined {
    const entry = this.#entries.get(key)
    return entry !== undefined && this.#clock.monotonicMs() < entry.expiresMs ? entry.value : undefined
  }

  set(key: string, { value, bytes, isCertain, isChecked }: Fact<T>): T {
    if (!isChecked) return value
    const expiresMs = isCertain ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + uncertainFactMs
    this.#entries.set(key, { value, expiresMs }, entryBytes + key.length + bytes)
    return value
  }

  /** Concurrent requests share one read. It ends with the request that began it, and then another one takes over. */
  async learn(key: string, signal: AbortSignal, read: () => Promise<Fact<T>>): Promise<T> {
    const known = this.get(key)
    if (known !== undefined) return known
    const shared = this.#reads.get(key)
    if (shared !== undefined)
      return unlessAborted(shared.value, signal).catch(error => {
        if (signal.aborted || !shared.signal.aborted) throw error
        return this.learn(key, signal, read)
      })
    const value = read()
      .then(fact => this.set(key, fact))
      .finally(() => this.#reads.delete(key))
    this.#reads.set(key, { value, signal })
    return value
  }
}

function keyOf({ cid, base }: Site): string {
  return base.length === 0 ? cid : `${cid}/${base.join('/')}`
}

/** Kubo redirects only to add the slash behind a folder. */
function noFileOf({ statusCode }: Answer): NoFile | undefined {
  if (statusCode === 301 || statusCode === 302) return 'folder'
  return statusCode === 404 ? 'missing' : undefined
}

function ownQuestion(question: Question, segments: readonly string[]): Question {
  return { ...question, method: 'GET', path: { segments, hasTrailingSlash: false }, query: '', headers: unconditional(question.headers) }
}

async function startOf(answer: Answer): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of answer) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > ruleFileBytesMax) break
  }
  return Buffer.concat(chunks)
}
