/**
 * Tells from the form of an `add` which entries of Kubo's answer are roots. A root has no slash in its name, but neither have the entries
 * of a folder without a name. Go's client sends such a folder, and so does `ipfs add -r ..`, because Kubo cleans each path. All parts
 * behind that folder belong to it (boxo, `multipartIterator.Next`).
 */
import { posix } from 'node:path'
import { FormParts } from './form-parts.ts'

/** The rest of a longer head is not read. */
const headBytesMax = 16 << 10

export class FormRoots {
  readonly #isWrapped: boolean
  readonly #parts: FormParts
  /** Bytes as Latin-1. */
  #head = ''
  /** The name of the latest entry at the top of the form. */
  #entry = ''
  /** The entries at the top of the form, up to a folder without a name. */
  #entries = 0
  #hasUnnamedFolder = false

  /** @param options.isWrapped everything is wrapped in one folder */
  constructor(boundary: string, { isWrapped }: { readonly isWrapped: boolean }) {
    this.#isWrapped = isWrapped
    const onHead = (bytes: Buffer): void => {
      this.#head += bytes.toString('latin1', 0, headBytesMax - this.#head.length)
    }
    this.#parts = new FormParts(boundary, { onHead, onPart: () => this.#countPart(), onContent() {} })
  }

  /** Call it with each piece of the form, before Kubo can answer it. */
  read(bytes: Buffer): void {
    if (!this.#isWrapped && !this.#hasUnnamedFolder) this.#parts.read(bytes)
  }

  /** A test for one reader of the answer. Call it with the name of each line that has a CID, once and in order. */
  rootTest(): (name: string) => boolean {
    let roots = 0
    return name => {
      if (this.#isWrapped || (this.#hasUnnamedFolder && roots >= this.#entries)) return name === ''
      if (name.includes('/')) return false
      roots++
      return true
    }
  }

  #countPart(): void {
    const head = this.#head
    this.#head = ''
    const [, entry = '', below] = pathOf(head).split('/', 3)
    if (this.#hasUnnamedFolder || (below !== undefined && entry === this.#entry)) return
    this.#entry = entry
    if (entry === '' && /^content-type:\s*(application\/x-directory|multipart\/form-data)\s*(;|$)/im.test(head))
      this.#hasUnnamedFolder = true
    else this.#entries++
  }
}

/** The path of a part, decoded and cleaned as by Kubo. It begins with a slash, and no other ends it. */
function pathOf(head: string): string {
  const [, quoted, bare] =
    /^content-disposition:.*?;\s*filename(?:\*=[^']*'[^']*'|\s*=\s*)(?:"((?:\\.|[^"\\])*)"|([^;\s]*))/im.exec(head) ?? []
  const given = quoted ?? bare ?? ''
  const hasBrokenEscape = /%(?![0-9a-f]{2})/i.test(given)
  const decodeByte = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16))
  return posix.resolve('/', hasBrokenEscape ? given : given.replaceAll('+', ' ').replace(/%(..)/g, decodeByte))
}
