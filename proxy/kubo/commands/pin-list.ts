/** `pin/ls`. Recursive and direct pins are those of the cluster. Indirect pins are in the Kubo behind the proxy. */

import { PinCursor, type PinPage } from '../../../src/api/pin-page.ts'
import { requestsOf } from '../../../src/pin-requests.ts'
import type { Cid, Pin, PinMode } from '../../../src/types.ts'
import { kuboError } from '../http/upstream.ts'
import { cidText } from './cid-text.ts'
import { goJson } from './command-answer.ts'
import { type CommandContext, manualPinRemedy, nameOptionOf, pinOf, resolveArgument } from './context.ts'
import { findKeepers, indirectPins } from './indirect-pins.ts'
import { type LineOptions, type ListedPin, lineOf, PinLines } from './pin-lines.ts'

const types = ['direct', 'indirect', 'recursive', 'all']
/** Pins are listed in this order. */
const modes = ['recursive', 'direct'] as const satisfies readonly PinMode[]
/** The answer is written in pieces of about this many characters. */
const pieceLength = 64 << 10
/** Entries of an answer without `stream` that are sorted and written together. */
const sortedMax = 20_000

interface ListOptions extends LineOptions {
  readonly type: string
  /** Text that the name must contain. Ignored if the call has arguments. */
  readonly namePart: string
}

export async function pinList(context: CommandContext): Promise<void> {
  const { call, answer } = context
  const namePart = nameOptionOf(call)
  const type = call.text('type') ?? 'all'
  if (!types.includes(type)) throw kuboError(`invalid type '${type}', must be one of {direct, indirect, recursive, all}`)
  const showsNames = namePart !== '' || call.flag('names', false)
  const options = { type, namePart, showsNames, isQuiet: call.flag('quiet', false), format: call.format, cidBase: call.cidBase }
  if (call.flag('stream', false) || call.format === 'text') await writeLines(context, options)
  else await writeMap(context, options)
  answer.end()
}

/** Writes one line for each pin: recursive pins first, then direct, then indirect. */
async function writeLines(context: CommandContext, options: ListOptions): Promise<void> {
  const { answer, args } = context
  let hasDirect = true
  for (const mode of modes) {
    if (args.length > 0 || !hasDirect || (options.type !== 'all' && options.type !== mode)) continue
    const lines = new PinLines(mode, options)
    for await (const page of pages(context)) {
      await answer.chunk(lines.of(page, options.namePart))
      for (const item of await byOtherNames(context, page, { ...options, type: mode })) await answer.write(lineOf(item, options))
    }
    hasDirect = lines.hasSeenOthers
  }
  for await (const item of others(context, options)) await answer.write(lineOf(item, options))
}

/**
 * Writes one object with CIDs as keys. Kubo sorts them, and so does this, but only {@link sortedMax} at a time: sorting millions would stop
 * the peer for seconds. The order of keys has no meaning in JSON.
 */
async function writeMap(context: CommandContext, options: ListOptions): Promise<void> {
  const { args, answer, call } = context
  const entry = (type: string, name: string) => goJson({ Type: type, Name: options.showsNames ? name : '' }).trimEnd()
  const nameless = { recursive: entry('recursive', ''), direct: entry('direct', '') }
  const values = new Map<string, string>()
  let isFirst = true
  const writeValues = async (end = ''): Promise<void> => {
    // Go cannot encode a map as XML. Kubo sends an empty answer and reports the error in a trailer.
    if (call.format === 'xml') {
      answer.begin()
      throw kuboError('xml: unsupported type: map[string]pin.PinLsType')
    }
    let piece = ''
    for (const cid of [...values.keys()].sort()) {
      piece += `${isFirst ? '{"Keys":{' : ','}${goJson(cid).trimEnd()}:${values.get(cid)}`
      isFirst = false
      if (piece.length < pieceLength) continue
      await answer.write(piece)
      piece = ''
    }
    values.clear()
    await answer.write(isFirst ? '{}\n' : `${piece}${end}`)
  }
  if (args.length === 0 && options.type !== 'indirect') {
    for await (const page of pages(context)) {
      for (const cursor = new PinCursor(page); cursor.next();) {
        const mode = cursor.isDirect ? 'direct' : 'recursive'
        if (!cursor.isPlain || (options.type !== 'all' && options.type !== mode) || !cursor.hasInName(options.namePart)) continue
        values.set(cidText(cursor.cid, options.cidBase), options.showsNames ? entry(mode, cursor.name) : nameless[mode])
      }
      for (const { cid, type, name } of await byOtherNames(context, page, options))
        values.set(cidText(cid, options.cidBase), entry(type, name))
      if (values.size >= sortedMax) await writeValues()
    }
  }
  for await (const { cid, type, name } of others(context, options))
    if (values.set(cidText(cid, options.cidBase), entry(type, name)).size >= sortedMax) await writeValues()
  await writeValues('}}\n')
}

/** All pins of the cluster. */
async function* pages({ api, answer, signal }: CommandContext): AsyncGenerator<PinPage, void, undefined> {
  for await (const page of api.pinPages({ signal, reader: answer.reader })) {
    signal.throwIfAborted()
    yield page
  }
}

/** The pins of a page whose own name does not match, but that of one of their requests. */
async function byOtherNames(context: CommandContext, page: PinPage, { type, namePart }: ListOptions): Promise<readonly ListedPin[]> {
  const found: ListedPin[] = []
  if (namePart === '') return found
  for (const cursor = new PinCursor(page); cursor.next();) {
    const mode = cursor.isDirect ? 'direct' : 'recursive'
    if (!cursor.isShared || (type !== 'all' && type !== mode) || cursor.hasInName(namePart)) continue
    const pin = await pinOf(context, cursor.cid)
    const request = pin && requestsOf(pin).find(({ name }) => name.includes(namePart))
    if (request !== undefined) found.push({ cid: cursor.cid, type: mode, name: request.name })
  }
  return found
}

/** The pins that {@link pages} does not have: those of the arguments, or the indirect pins if there are no arguments. */
async function* others(context: CommandContext, { type, namePart }: ListOptions): AsyncGenerator<ListedPin, void, undefined> {
  if (context.args.length > 0) yield* ofArguments(context, type)
  else if ((type === 'all' || type === 'indirect') && namePart === '') yield* indirect(context)
}

async function* indirect(context: CommandContext): AsyncGenerator<ListedPin, void, undefined> {
  for await (const { cid } of indirectPins(context))
    if ((await pinOf(context, cid)) === undefined) yield { cid, type: 'indirect', name: '' }
}

/** The arguments, in their order. One walk serves all of them. */
async function* ofArguments(context: CommandContext, type: string): AsyncGenerator<ListedPin, void, undefined> {
  const asked: { readonly argument: string; readonly cid: Cid; readonly pin: Pin | undefined }[] = []
  for (const argument of context.args) {
    const cid = await resolveArgument(context, argument)
    asked.push({ argument, cid, pin: await pinOf(context, cid) })
  }
  // As in Kubo, a recursive pin never counts as an indirect one.
  const mayBeIndirect = (pin: Pin | undefined): boolean =>
    type === 'all' ? pin === undefined : type === 'indirect' && pin?.mode !== 'recursive'
  const keepers = await findKeepers(context, new Set(asked.filter(({ pin }) => mayBeIndirect(pin)).map(({ cid }) => cid)))
  for (const { argument, cid, pin } of asked) {
    const keeper = keepers.get(cid)
    if (pin !== undefined && (type === 'all' || type === pin.mode)) yield { cid, type: pin.mode, name: pin.name }
    else if (keeper !== undefined) yield { cid, type: `indirect through ${cidText(keeper, context.call.cidBase)}`, name: '' }
    else throw kuboError(`path '${argument}' is not pinned${pin ? '' : await manualPinRemedy(context, cid)}`)
  }
}
