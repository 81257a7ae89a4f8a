/** Draws calls with many roots, and their options. */
import type { Part } from '../../../support/http-bytes.ts'
import { seededRandom } from '../../../support/long-run.ts'
import type { Command, DrawnOption } from './options.ts'
import type { Call } from './wire.ts'

export type UploadCommand = Extract<Command, 'add' | 'block/put' | 'dag/put'>

/** These change how a root is printed, and not what is pinned. */
export const printingOptions = ['cid-base', 'upgrade-cidv0-in-output', 'encoding', 'silent']
/** These are drawn more often, because the proxy has to understand them. */
const frequentOptions = [...printingOptions, 'wrap-with-directory', 'pin-name', 'name', 'recursive', 'format', 'unpin']
const type = 'application/x-directory'

export class RandomCalls {
  readonly #random = seededRandom()
  readonly #optionsOf: (command: Command) => readonly DrawnOption[]
  #texts = 0

  constructor(optionsOf: (command: Command) => readonly DrawnOption[]) {
    this.#optionsOf = optionsOf
  }

  below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  chance(share: number): boolean {
    return this.#random() < share
  }

  one<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T // no list is empty
  }

  /** An item may come several times. */
  several<T>(count: number, items: readonly T[]): readonly T[] {
    return Array.from({ length: count }, () => this.one(items))
  }

  shuffled<T>(items: readonly T[]): readonly T[] {
    return items.reduce<readonly T[]>((all, item) => all.toSpliced(this.below(all.length + 1), 0, item), [])
  }

  /** `items`, with one of `bad` among them in four calls of ten. */
  spoiled<T>(items: readonly T[], bad: readonly T[]): readonly T[] {
    return this.chance(0.4) ? items.toSpliced(this.below(items.length + 1), 0, this.one(bad)) : items
  }

  /** No earlier call has had it. */
  newText(): string {
    return `text ${this.#texts++}`
  }

  /** @param without long names of options that are not drawn */
  options(command: Command, without: readonly string[] = []): readonly string[] {
    const drawn = this.#optionsOf(command).filter(
      ({ names: [name = ''] }) => !without.includes(name) && this.chance(frequentOptions.includes(name) ? 0.3 : 0.08)
    )
    const pairs = drawn.map(({ names, values }) => `${this.one(names)}=${this.one(values)}`)
    const needsPin = (command === 'block/put' || command === 'dag/put') && !pairs.some(pair => pair.startsWith('pin='))
    return needsPin ? [...pairs, 'pin=true'] : pairs
  }

  /** @param how.isNew no root has been in another call, and no part is bad */
  upload(command: UploadCommand, { isNew = false, without = [] }: { isNew?: boolean; without?: readonly string[] } = {}): Call {
    const text = (): string => (isNew ? this.newText() : `known ${this.below(20)}`)
    const entries = Array.from({ length: 3 + this.below(10) }, (_, at) => this.#entry(command, `file-${at}`, text))
    const parts = (isNew ? entries : this.spoiled(entries, [[{ filename: 'bad', type: command === 'add' ? 'no type;;' : type }]])).flat()
    return { command, options: this.options(command, without), parts }
  }

  /** The parts of one entry at the top of a form. */
  #entry(command: UploadCommand, filename: string, text: () => string): readonly Part[] {
    const content = text()
    // This is a node of dag-pb with only data.
    if (command === 'block/put') return [{ filename, content: Buffer.concat([Buffer.of(0x0a, content.length), Buffer.from(content)]) }]
    if (command === 'dag/put') return [{ filename, content: JSON.stringify({ content }) }]
    const inFolder = (folder: string): Part => ({ filename: `${folder}%2F${filename}`, content })
    if (this.chance(0.75)) return [{ filename, content }]
    const unnamed = this.one(['', '.', '..', '%2F', 'a%2F..'])
    return this.one<readonly Part[]>([
      [{ content }],
      [{ filename, type: 'application/symlink', content }],
      [inFolder(filename)],
      [{ filename, type }, inFolder(filename), inFolder(`${filename}%2Finner`)],
      [{ filename: unnamed, type }, inFolder('.')]
    ])
  }
}
