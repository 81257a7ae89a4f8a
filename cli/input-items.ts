/**
 * The items that a command works on: its arguments, and for `-` a list on stdin. The list is validated completely before anything is done,
 * so a bad last line changes nothing. It is never held in memory.
 */
import { ClusterError, invalid, isFault, refused } from '../src/errors.ts'
import type { ListOptions } from '../src/pin-files/pin-files.ts'
import { counted } from '../src/text/counted.ts'
import { noteLine, printJson } from './output.ts'
import { type StoredInput, spooledInput } from './stored-input.ts'

export interface InputItems<Item> extends AsyncDisposable {
  /** The count is at least 1, unless there are no arguments. */
  readonly count: number
  readonly isList: boolean
  /** Can be read more than once. */
  readonly items: AsyncIterable<Item>
}

interface Readers<Item> {
  /** Parses an argument, or looks up a name. @throws ClusterError */
  readonly parseArgument: (arg: string) => Item | Promise<Item>
  /** Parses a list. @throws ClusterError `invalid`, `refused` with the line number */
  readonly parseList: (bytes: AsyncIterable<Uint8Array>, options?: ListOptions) => AsyncIterable<Item>
}

interface ItemWork<Item, Result> {
  readonly call: (item: Item) => Promise<Result>
  readonly show: (result: Result, position: number) => void
  /** Names an item in an error. Default: its text. */
  readonly label?: (item: Item) => string
  readonly json: boolean
}

/** Concurrent calls for a list, so that consensus can batch the changes. */
export const callsMax = 16

/** @throws ClusterError `invalid`, `refused` if an argument or a line cannot be read */
export async function inputItems<Item>(args: readonly string[], { parseArgument, parseList }: Readers<Item>): Promise<InputItems<Item>> {
  const items: (Item | null)[] = []
  for (const arg of args) items.push(arg === '-' ? null : await parseArgument(arg))
  const lists = items.filter(item => item === null).length
  if (lists > 1) throw invalid('"-" is given more than once, and stdin can be read only once')
  const stored = lists === 0 ? undefined : await checkedInput(parseList)
  const all = async function* () {
    for (const item of items) {
      if (item !== null) yield item
      else if (stored !== undefined) yield* parseList(stored.input.read().chunks)
    }
  }
  return {
    count: args.length - lists + (stored?.count ?? 0),
    isList: stored !== undefined,
    items: { [Symbol.asyncIterator]: all },
    [Symbol.asyncDispose]: async () => stored?.input[Symbol.asyncDispose]()
  }
}

async function checkedInput<Item>(parseList: Readers<Item>['parseList']): Promise<{ readonly input: StoredInput; readonly count: number }> {
  if (process.stdin.isTTY) noteLine('reading a list from stdin, until Ctrl-D')
  await using opened = new AsyncDisposableStack()
  const input = opened.use(await spooledInput(process.stdin))
  let count = 0
  try {
    for await (const _ of parseList(input.read().chunks, { onNote: noteLine })) count++
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    throw invalid(`stdin: ${error.message}; nothing was done`, error)
  }
  opened.move()
  return { input, count }
}

/** Warns that a long list of bare CIDs may include indirect pins. */
export function warnIfIndirect(count: number): void {
  // Shorter lists are mostly made by hand.
  if (count < 1_000) return
  const way = 'so take "ipfs pin ls -q --type=recursive"'
  noteLine(`${count} CIDs without types: if they come from "ipfs pin ls -q", most are only blocks of other pins, ${way}`)
}

/**
 * Runs `call` for each item, and shows the results in input order. With arguments, the first error ends the command. In a list, an error
 * that affects only one item is reported, and the others continue.
 */
export async function forEachItem<Item, Result>(
  { items, isList, count }: InputItems<Item>,
  { call, show, label = String, json }: ItemWork<Item, Result>
): Promise<void> {
  let [done, failed] = [0, 0]
  const finish = async ([item, result]: readonly [Item, Promise<Result>]) => {
    try {
      show(await result, done)
      done++
    } catch (error) {
      if (!isList || !(error instanceof ClusterError)) throw error
      if (!itemErrors.some(code => isFault(error, code))) {
        const way = 'solve the problem and run it again with the same list'
        throw new ClusterError(error.fault, `${error.message} (after at least ${done} of ${count}: ${way})`, { cause: error })
      }
      failed++
      const message = error.message.includes(label(item)) ? error.message : `${label(item)}: ${error.message}`
      if (json) printJson({ error: { code: error.code, message } })
      else noteLine(`flotilla: ${message}`)
    }
  }
  const inFlight: (readonly [Item, Promise<Result>])[] = []
  for await (const item of items) {
    const result = call(item)
    // Avoids an unhandled rejection until `finish` awaits it.
    result.catch(() => {})
    inFlight.push([item, result])
    if (inFlight.length >= (isList ? callsMax : 1)) await finish(inFlight.shift() as (typeof inFlight)[number]) // it is not empty
  }
  for (const result of inFlight) await finish(result)
  if (failed > 0) throw refused(`${failed} of ${counted(count, 'item')} failed${failed < count ? ', the others are done' : ''}`)
}

const itemErrors = ['invalid', 'refused', 'not_pinned', 'conflict', 'kubo_error', 'pin_failed', 'timeout'] as const
