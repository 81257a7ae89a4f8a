/**
 * The commands `add`, `block/put`, `dag/put` and `dag/import`: which of Kubo's JSON lines name a root, and how a line looks as text and as
 * XML. Kubo gets the files from `forward-upload.ts`.
 */

import { isFault, messageOf } from '../../../src/errors.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import { parseCid, tryCid } from '../../../src/text/codec.ts'
import { pinnedButNotCopied } from '../../../src/text/stored-upload.ts'
import type { Cid } from '../../../src/types.ts'
import type { FormRoots } from '../../http/form-roots.ts'
import { isMissingBlock } from '../archives/missing-block.ts'
import { readQuery } from '../http/target.ts'
import { type Call, parseKuboFlag } from './call.ts'
import { cidText } from './cid-text.ts'
import { xmlElement } from './command-answer.ts'
import { type CallContext, waitForPeers } from './context.ts'
import type { KuboRoots } from './kubo-roots.ts'
import { awaitRollback } from './roll-back.ts'
import type { UploadAnswer } from './upload-answer.ts'

/** A command that takes files. */
export interface Upload {
  /** The lines to send, in order. One that names a root comes when the cluster has the pin of this root. */
  lines(context: UploadContext, answer: UploadAnswer, form: FormRoots): AsyncGenerator<string, void, undefined>
  /** For one reader of the answer: gets each line in order, and returns the root that it names. */
  rootFinder(form: FormRoots): (line: Line) => Cid | undefined
  /** The flag with which Kubo would pin the roots itself. It is switched off, because Kubo would replace a manual pin without a trace. */
  readonly pinFlag: 'pin' | 'pin-roots' | undefined
  /** The files are CAR archives, whose headers name the roots. */
  readonly takesArchives?: boolean
  /** Kubo stores the roots without decoding what they link to. */
  readonly isUnchecked?: boolean | undefined
  /** A line as Kubo prints it with `encoding=text`, and with `encoding=xml`. */
  text(line: Line): string
  xml(line: Line): string
}

export interface UploadContext extends CallContext {
  readonly roots: KuboRoots
  /** Called right before a root is pinned. */
  readonly onRoot: (cid: Cid) => void
  /** Whether the last root that Kubo has named before its error is what the client has sent. */
  readonly isLastRootWhole: () => boolean
  /** The lines with which Kubo would name the roots of the archives, if it pinned them. */
  readonly importedLines: () => AsyncIterable<string>
  /** The error for the client if a root was not pinned. */
  readonly explain: (cid: Cid, error: unknown) => Promise<unknown>
  /** Gets each file and folder of `add`, before its root is pinned. If it throws, the upload fails. */
  readonly checkEntry?: ((path: string, cid: string) => void) | undefined
}

/** A line of Kubo, and the root that has to be pinned before it is sent. */
interface Entry {
  readonly line: string
  readonly cid?: Cid | undefined
}

interface Line {
  readonly Name?: string
  readonly Hash?: string
  readonly Bytes?: number
  readonly Size?: string | number
  readonly Mode?: string
  readonly Mtime?: number
  readonly MtimeNsecs?: number
  readonly Key?: string
  readonly Cid?: { readonly '/': string }
  readonly Root?: Root | null
  readonly Stats?: { readonly BlockCount: number; readonly BlockBytesCount: number }
}

interface Root {
  readonly Cid?: { readonly '/'?: string }
  readonly PinErrorMsg?: string
}

/** A line as the client has asked for it. @param line of Kubo's JSON, with its line end, and with each CID as Kubo pins it */
export function uploadLine(upload: Upload, { format, cidBase }: Pick<Call, 'format' | 'cidBase'>, line: string): string {
  // Where Kubo writes a CID as a link, only the text form has the client's base.
  const cids = format === 'text' ? /(?<="(?:Hash|Key|\/)":")\w+/ : /(?<="(?:Hash|Key)":")\w+/
  const shown = cidBase === null ? line : line.replace(cids, cid => cidText(parseCid(cid), cidBase))
  if (format === 'json') return shown
  const read = JSON.parse(shown) as Line
  return format === 'text' ? upload.text(read) : upload.xml(read)
}

/** The command with the options that make no pin. */
export function withoutPins(upload: Upload): Upload {
  return {
    ...upload,
    pinFlag: undefined,
    takesArchives: false,
    async *lines({ call }, answer) {
      for await (const line of answer.lines()) if (!isSilent(call)) yield line
    },
    rootFinder: () => () => undefined
  }
}

export const add: Upload = {
  pinFlag: 'pin',
  async *lines(context, answer, form) {
    const { call } = context
    const lines = pinRoots(context, addedEntries(context, answer, form))
    for await (const line of lines) if (!isSilent(call)) yield line
  },
  rootFinder(form) {
    const isRoot = form.rootTest()
    return ({ Name = '', Hash }) => (Hash !== undefined && isRoot(Name) ? tryCid(Hash) : undefined)
  },
  // Kubo has no text form of this line, and prints the fields of its Go structure.
  text: ({ Name = '', Hash = '', Bytes = 0, Size = '', Mode = '', Mtime = 0, MtimeNsecs = 0 }) =>
    `&{${Name} ${Hash} %!s(int64=${Bytes}) ${Size} ${Mode} %!s(int64=${Mtime}) %!s(int=${MtimeNsecs})}`,
  xml: ({ Name = '', Hash = '', Bytes = 0, Size = '', Mode = '', Mtime = 0, MtimeNsecs = 0 }) =>
    xmlElement('AddEvent', { Name, Hash, Bytes, Size, Mode, Mtime, MtimeNsecs })
}

export const blockPut: Upload = {
  isUnchecked: true,
  pinFlag: 'pin',
  lines: (context, answer, form) => pinRoots(context, entriesOf(blockPut, answer.lines(), form)),
  rootFinder:
    () =>
    ({ Key = '' }) =>
      tryCid(Key),
  text: ({ Key }) => `${Key}\n`,
  xml: ({ Key = '', Size = '' }) => xmlElement('BlockStat', { Key, Size })
}

export const dagPut: Upload = {
  pinFlag: 'pin',
  isUnchecked: true,
  async *lines(context, answer, form) {
    // Kubo names a node before it has stored it. Only an answer that ends without an error says that it has.
    const held = await Array.fromAsync(answer.lines())
    if (answer.isClean) yield* pinRoots(context, entriesOf(dagPut, held, form))
  },
  rootFinder:
    () =>
    ({ Cid }) =>
      tryCid(Cid?.['/'] ?? ''),
  text: ({ Cid }) => `${Cid?.['/']}\n`,
  xml: ({ Cid }) => xmlElement('OutputObject', { Cid: Cid?.['/'] ?? '' })
}

export const dagImport: Upload = {
  pinFlag: 'pin-roots',
  takesArchives: true,
  // A root that cannot be pinned does not end the command: its line contains the error, and the other roots follow.
  // Only a missing block does, because each further root could wait as long.
  async *lines(context, answer, form) {
    const lines = pinRoots(context, entriesOf(dagImport, importLines(context, answer), form), {
      failedLine: (line, error) => line.replace('"PinErrorMsg":""', `"PinErrorMsg":${JSON.stringify(messageOf(error))}`)
    })
    for await (const line of lines) if (!isSilent(context.call)) yield line
  },
  rootFinder:
    () =>
    ({ Root }) =>
      Root?.PinErrorMsg ? undefined : tryCid(Root?.Cid?.['/'] ?? ''),
  text({ Stats, Root }) {
    if (Stats) return `Imported ${Stats.BlockCount} blocks (${Stats.BlockBytesCount} bytes)\n`
    return `Pinned root\t${Root?.Cid?.['/']}\t${Root?.PinErrorMsg ? `FAILED: ${Root.PinErrorMsg}` : 'success'}\n`
  },
  xml({ Stats, Root }) {
    const { Cid, PinErrorMsg = '' } = Root ?? {}
    const content = Stats ? xmlElement('Stats', { ...Stats }) : xmlElement('Root', { Cid: Cid?.['/'] ?? '', PinErrorMsg })
    return `<CarImportOutput>${content}</CarImportOutput>`
  }
}

/** Of an import, Kubo silences only the text. */
function isSilent(call: Call): boolean {
  return call.flag('silent', false) && (call.name === 'add' || call.format === 'text')
}

/** A Kubo that has this option of `dag/import` pins nothing with it. */
export function isLocalOnly({ name, query }: Call): boolean {
  const values = readQuery(query).get('local-only') ?? []
  return name === 'dag/import' && values.some(value => parseKuboFlag(value) !== false)
}

/** The roots come before the statistics, which are the only line of Kubo. */
async function* importLines({ call, importedLines }: UploadContext, answer: UploadAnswer): AsyncGenerator<string, void, undefined> {
  const statistics = await Array.fromAsync(answer.lines())
  if (answer.isClean && !isLocalOnly(call)) yield* importedLines()
  yield* statistics
}

async function* entriesOf(
  upload: Upload,
  lines: AsyncIterable<string> | Iterable<string>,
  form: FormRoots
): AsyncGenerator<Entry, void, undefined> {
  const rootOf = upload.rootFinder(form)
  for await (const line of lines) yield { line, cid: rootOf(JSON.parse(line) as Line) }
}

/** Kubo has finished a root of `add` when the next entry begins or the answer ends. Until then that root is held back. */
async function* addedEntries(context: UploadContext, answer: UploadAnswer, form: FormRoots): AsyncGenerator<Entry, void, undefined> {
  const rootOf = add.rootFinder(form)
  let held: (Entry & { readonly cid: Cid; readonly of: string }) | null = null
  for await (const line of answer.lines()) {
    const read = JSON.parse(line) as Line
    const { Name = '', Hash = '' } = read
    if (Hash !== '') context.checkEntry?.(Name, Hash)
    if (held && (Hash !== '' || Name !== held.of)) {
      yield held
      held = null
    }
    const cid = rootOf(read)
    if (cid === undefined) yield { line }
    else held = { line, cid, of: Name }
  }
  if (held === null || !answer.isWhole) return
  if (answer.isClean || context.isLastRootWhole()) yield held
  else context.roots.discard()
}

/**
 * The lines of `entries`, each once its root is pinned.
 * @param options.failedLine the line of a root that has failed. Without it, that root ends the call
 */
function pinRoots(
  context: UploadContext,
  entries: AsyncIterable<Entry>,
  { failedLine }: { readonly failedLine?: (line: string, error: unknown) => string } = {}
): AsyncGenerator<string, void, undefined> {
  const { signal, tasks } = context
  const run = async ({ line, cid }: Entry, turn: RootTurn): Promise<string> => {
    try {
      if (cid !== undefined) await pinRoot(context, cid, turn)
      return line
    } catch (error) {
      if (failedLine === undefined || isMissingBlock(error)) throw error
      turn.signal.throwIfAborted()
      return failedLine(line, error)
    }
  }
  return sideBySide({ items: () => entries, run, awaitDrop: dropping => awaitRollback(tasks, dropping), signal })
}

async function pinRoot(context: UploadContext, cid: Cid, turn: RootTurn): Promise<void> {
  const { signal } = turn
  context.onRoot(cid)
  const pinning = context.roots.pin(cid, turn)
  // The cluster asks Kubo about its pin, and a frozen Kubo would hold up the end of the call.
  await unlessAborted(pinning, signal).catch(async error => Promise.reject(await context.explain(cid, error)))
  turn.pass()
  await waitForPeers({ ...context, signal }, cid).catch(error => {
    // An unpin that follows the agreement comes after the upload, as it could with one Kubo.
    if (!isFault(error, 'not_pinned')) throw pinnedButNotCopied(error, cid)
  })
}
