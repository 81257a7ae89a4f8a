/** The parts of a snapshot: streams of any length, stored as numbered gzip files that `cat` and `gunzip` join again. */
import { hash } from 'node:crypto'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { linesOf } from '../../../src/pin-files/lines.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { partFile, type Snapshot } from './catalog.ts'
import { describeErased, remainderAfter } from './erasures.ts'
import { ignoring, type Target, TargetError } from './target.ts'

/** A pin, as far as the repository needs to know it. */
export interface Root {
  readonly cid: Cid
  /** Only its root block was saved. */
  readonly isDirect: boolean
  readonly name: string
  /** Why its content could not be saved whole. */
  readonly missing?: string | undefined
  /** With `missing`: the cluster never had its content, so the snapshot is complete without it. */
  readonly isNeverHad?: boolean | undefined
  /** With `missing`: an earlier snapshot had it whole. */
  readonly wasSavedBefore?: boolean | undefined
  /** Set, with `missing`, if blocks of it were erased later. `wasSaved`: it was whole until then, so its remainder must be. */
  readonly erased?: { readonly original: Cid; readonly remainder: Cid | null; readonly wasSaved: boolean }
}

/** Of a file, before compression. */
const chunkBytes = 4 << 20

export class PartWriter {
  /** Of the files so far. */
  readonly hashes: string[] = []
  readonly #put: (number: number, bytes: Buffer) => Promise<void>
  readonly #chunk = Buffer.allocUnsafe(chunkBytes)
  #length = 0
  #last: Promise<void> = Promise.resolve()

  constructor(put: (number: number, bytes: Buffer) => Promise<void>) {
    this.#put = put
  }

  /** Calls may overlap, and keep their order. After a failure all later calls fail. */
  write(content: string | Uint8Array): Promise<void> {
    return (this.#last = this.#last.then(async () => {
      for (let rest = typeof content === 'string' ? Buffer.from(content) : content; rest.length > 0;) {
        const fitting = rest.subarray(0, chunkBytes - this.#length)
        this.#chunk.set(fitting, this.#length)
        this.#length += fitting.length
        rest = rest.subarray(fitting.length)
        if (this.#length === chunkBytes) await this.#store()
      }
    }))
  }

  async end(): Promise<void> {
    await this.#last
    if (this.#length > 0 || this.hashes.length === 0) await this.#store()
  }

  async #store(): Promise<void> {
    const bytes = await promisify(gzip)(this.#chunk.subarray(0, this.#length), { level: 3 })
    await this.#put(this.hashes.length, bytes)
    this.hashes.push(hash('sha256', bytes))
    this.#length = 0
  }
}

/** Empty if there is no such part. @throws TargetError `unreadable`, before any byte of a damaged file is passed on */
export async function* readPart(
  target: Target,
  { id, parts }: Snapshot,
  part: string,
  { signal }: Abortable = {}
): AsyncGenerator<Uint8Array> {
  const damaged = (file: string) =>
    new TargetError('unreadable', `${target.location}/snapshots/${id}/${file} is damaged or missing: use another snapshot`)
  if (!('roots' in parts)) throw damaged('snapshot.json')
  for (const [number, sha256] of (parts[part] ?? []).entries()) {
    const bytes = await target.get(`snapshots/${id}/${partFile(part, number)}`, { signal })
    if (bytes === undefined || hash('sha256', bytes) !== sha256) throw damaged(partFile(part, number))
    const chunk = await promisify(gunzip)(bytes, { maxOutputLength: chunkBytes })
    // Readers split what they get into lines, all at once.
    for (let at = 0; at < chunk.length; at += 64 << 10) yield chunk.subarray(at, at + (64 << 10))
  }
}

/** Whether every file of a snapshot is intact. */
export async function isReadable(target: Target, snapshot: Snapshot, options: Abortable): Promise<boolean> {
  try {
    for (const part of new Set(['roots', ...Object.keys(snapshot.parts)])) for await (const _ of readPart(target, snapshot, part, options));
    return true
  } catch (error) {
    return ignoring('unreadable')(error) ?? false
  }
}

/** `CID recursive|direct|missing JSON`: the first two words are all that a shell script needs. */
export function rootLine({ cid, isDirect, name, missing, isNeverHad, wasSavedBefore }: Root): string {
  const type = missing !== undefined ? 'missing' : isDirect ? 'direct' : 'recursive'
  const flags = missing === undefined ? [] : Object.entries({ isDirect, isNeverHad, wasSavedBefore }).filter(([, isSet]) => isSet)
  return `${cid} ${type} ${JSON.stringify({ name, reason: missing, ...Object.fromEntries(flags) })}\n`
}

export async function* readRoots(target: Target, snapshot: Snapshot, options: Abortable = {}): AsyncGenerator<Root> {
  for await (const line of linesOf(readPart(target, snapshot, 'roots', options))) {
    const [cid = '', type = ''] = line.split(' ', 2)
    const { name, reason, isDirect = type === 'direct', isNeverHad, wasSavedBefore } = JSON.parse(line.slice(cid.length + type.length + 2))
    yield afterErasures(
      {
        cid: parseCid(cid),
        isDirect,
        name: String(name),
        ...(type === 'missing' && { missing: String(reason), ...(isNeverHad && { isNeverHad }), ...(wasSavedBefore && { wasSavedBefore }) })
      },
      snapshot
    )
  }
}

function afterErasures(root: Root, { erasures }: Snapshot): Root {
  const remainder = remainderAfter(erasures, root)
  if (remainder === root.cid) return root
  return { ...root, missing: describeErased(remainder), erased: { original: root.cid, remainder, wasSaved: root.missing === undefined } }
}

/** The roots whose blocks a snapshot needs: its pins, with remainders in the place of erased ones. */
export async function* neededRoots(target: Target, snapshot: Snapshot, options: Abortable = {}): AsyncGenerator<Root> {
  for await (const root of readRoots(target, snapshot, options)) {
    const { erased, missing } = root
    if (erased === undefined) yield root
    else if (erased.remainder !== null) yield { ...root, cid: erased.remainder, missing: erased.wasSaved ? undefined : missing }
  }
}
