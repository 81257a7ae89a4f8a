/**
 * Tells from the form of an `add` which entries of Kubo's answer are roots. A root has no slash in its name, but neither have the entries
 * of a folder without a name. Go's client sends such a folder, and so does `ipfs add -r ..`, because Kubo cleans each path. All parts
 * behind that folder belong to it (boxo, `multipartIterator.Next`).
 */
import { FormParts, pathOfPart } from './form-parts.ts'

export class FormRoots {
  readonly #isWrapped: boolean
  readonly #parts: FormParts
  /** The name of the latest entry at the top of the form. */
  #entry = ''
  /** The entries at the top of the form, up to a folder without a name. */
  #entries = 0
  #hasUnnamedFolder = false

  /** @param options.isWrapped everything is wrapped in one folder */
  constructor(boundary: string, { isWrapped }: { readonly isWrapped: boolean }) {
    this.#isWrapped = isWrapped
    this.#parts = new FormParts(boundary, { onPart: head => this.#countPart(head) })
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

  #countPart(head: string): void {
    const [, entry = '', below] = pathOfPart(head).split('/', 3)
    if (this.#hasUnnamedFolder || (below !== undefined && entry === this.#entry)) return
    this.#entry = entry
    if (entry === '' && /^content-type:\s*(application\/x-directory|multipart\/form-data)\s*(;|$)/im.test(head))
      this.#hasUnnamedFolder = true
    else this.#entries++
  }
}
