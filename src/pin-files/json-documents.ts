/**
 * Finds JSON documents in lines of text: one object on each line, several on one line, one over several lines, and the items of a list.
 * Takes linear time. The list of `ipfs pin ls --enc=json` is one object with all pins, which may be larger than the memory: each of its pins
 * becomes a document.
 */
import { ClusterError, tryParse } from '../errors.ts'
import { syntaxErrorPosition } from './json-syntax-error.ts'
import { lineBytesMax } from './lines.ts'

interface JsonDocument {
  readonly value: unknown
  /** First line of the document, counted from 1. */
  readonly line: number
}

/** A line, or a piece of one, that is being cut into documents. */
interface Cursor {
  readonly text: string
  readonly line: number
  /** Where the text begins that is not consumed yet. */
  start: number
}

const keysHead = '{"Keys":{'
/** In any layout, the text up to the brace after `"Keys":` is shorter than this. */
const keysHeadMax = 100

export class JsonDocuments {
  /** Lines of the present document so far. */
  #parts: string[] = []
  #length = 0
  #line = 0
  #depth = 0
  #isInString = false
  /** The last character outside of strings that is not white space. */
  #last = ''
  /** Line on which the list around the objects begins; 0 without a list. */
  #listLine = 0
  /** The parser's position in Kubo's list, `{"Keys":{"<cid>":{…},…}}`: between its pins, or after the last one. */
  #keys: 'none' | 'between' | 'after' = 'none'
  #isOneALine = true

  /** Whether each line so far was an object. */
  get isOneALine(): boolean {
    return this.#isOneALine
  }

  /**
   * @param isPiece the line continues in the next text. It is never split inside an escape sequence.
   * @returns the documents that end in this text
   * @throws ClusterError `invalid` with the line number
   */
  take(text: string, line: number, isPiece = false): readonly JsonDocument[] {
    const simple = this.#depth === 0 && this.#keys === 'none' && !isPiece ? this.#simple(text) : undefined
    if (simple === undefined) {
      this.#isOneALine = false
      return this.#cut(isPiece ? text : `${text}\n`, line)
    }
    this.#last = '}'
    return [{ value: simple, line }]
  }

  /** Must be called after the last line. @throws ClusterError `invalid` if a document is incomplete */
  end(): void {
    const line = this.#depth > 0 || this.#keys !== 'none' ? this.#line : this.#listLine
    if (line > 0) throw invalid(line, 'what begins there has no end: the file is cut off, so make it again')
  }

  /** The fast path for lines with one object each, which most files have. */
  #simple(text: string): unknown {
    const trimmed = text.trim()
    const end = this.#listLine > 0 && trimmed.endsWith(',') ? -1 : undefined
    return trimmed.startsWith('{') ? tryParse(() => JSON.parse(trimmed.slice(0, end))) : undefined
  }

  #cut(text: string, line: number): JsonDocument[] {
    const documents: JsonDocument[] = []
    // An object begins where none can be, so the one before is incomplete. Without this check it would swallow the rest of the file.
    if (this.#depth > 0 && !this.#isInString && /^\s*\{/.test(text) && !'[,:'.includes(this.#last)) throw notJson(this.#line)
    const cursor: Cursor = { text, line, start: 0 }
    const structural = /[^\s\w.+-]/g
    for (let found = structural.exec(text); found !== null; found = structural.exec(text)) {
      if (this.#isInString && found[0] === '\\') structural.lastIndex++
      const document = this.#isInString ? this.#stepInString(cursor, found.index) : this.#stepInStructure(cursor, found.index)
      if (document !== undefined) documents.push(document)
    }
    this.#keepRest(cursor)
    return documents
  }

  /** @returns the document that ends with the character at `at` */
  #stepInString(cursor: Cursor, at: number): JsonDocument | undefined {
    if (cursor.text[at] !== '"') return undefined
    this.#isInString = false
    // A string that is an item of the list has no depth of its own.
    return this.#depth > 0 ? undefined : this.#finishAt(cursor, at)
  }

  /** @returns the document that ends with the character at `at` */
  #stepInStructure(cursor: Cursor, at: number): JsonDocument | undefined {
    if (this.#depth === 0 && !this.#beginsDocument(cursor, at)) return undefined
    const char = cursor.text.charAt(at)
    this.#last = char
    if (char === '"') this.#isInString = true
    else if (char === '{' || char === '[') this.#depth++
    else if (char === '}' || char === ']') this.#depth--
    if (char === '{' && this.#depth === 2 && this.#beginsKeys(cursor.text.slice(cursor.start, at + 1))) {
      cursor.start = at + 1
      return undefined
    }
    if (this.#keys === 'between' && this.#depth === 1 && char === '}') {
      this.#depth = 0
      return this.#finishAt(cursor, at, '}}')
    }
    return this.#isInString || this.#depth > 0 ? undefined : this.#finishAt(cursor, at)
  }

  /** Whether a character outside of all documents begins one. If it belongs to the enclosing list instead, it is consumed. */
  #beginsDocument(cursor: Cursor, at: number): boolean {
    const { text, line } = cursor
    if (text.slice(cursor.start, at).trim() !== '') throw notJson(line)
    if (this.#between(text.charAt(at), line)) {
      cursor.start = at + 1
      return false
    }
    cursor.start = at
    this.#line = line
    return true
  }

  /** Keeps the end of the text for the document that continues in the next one. */
  #keepRest({ text, line, start }: Cursor): void {
    if (this.#depth === 0) {
      if (text.slice(start).trim() !== '') throw notJson(line)
      return
    }
    this.#parts.push(text.slice(start))
    this.#length += text.length - start
    if (this.#length > lineBytesMax) throw invalid(this.#line, `what begins there is longer than ${lineBytesMax >> 20} MiB`)
  }

  /** Whether the current document is Kubo's list. If so, the parser steps into it, so that each of its pins becomes a document. */
  #beginsKeys(text: string): boolean {
    if (this.#listLine > 0 || this.#keys !== 'none' || this.#length + text.length > keysHeadMax) return false
    if (!/^\{\s*"Keys"\s*:\s*\{$/.test(this.#parts.join('') + text)) return false
    this.#keys = 'between'
    this.#depth = 0
    this.#parts = []
    this.#length = 0
    return true
  }

  /** Whether a character between two documents belongs to the enclosing list. */
  #between(char: string, line: number): boolean {
    if (this.#keys !== 'none') return this.#betweenKeys(char, line)
    if (char === '{' || (char === '"' && (this.#last === '[' || this.#last === ','))) return false
    if (char === '[' && this.#listLine === 0) this.#listLine = line
    else if (char === ']' && this.#listLine > 0) this.#listLine = 0
    else if (char !== ',' || this.#listLine === 0 || !'}"'.includes(this.#last)) throw notJson(line)
    this.#last = char
    return true
  }

  #betweenKeys(char: string, line: number): boolean {
    const isAtPin = this.#keys === 'between'
    if (isAtPin && char === '"' && '{,'.includes(this.#last)) {
      // Wraps the pin, so that it parses as a list of one pin.
      this.#parts = [keysHead]
      this.#depth = 1
      return false
    }
    if (char === '}' && (!isAtPin || '{}'.includes(this.#last))) this.#keys = isAtPin ? 'after' : 'none'
    else if (!isAtPin || char !== ',' || this.#last !== '}') throw notJson(line)
    this.#last = char
    return true
  }

  /** Parses the document whose last character is at `at`. @param end closes what the parser has wrapped around it */
  #finishAt(cursor: Cursor, at: number, end = ''): JsonDocument {
    this.#parts.push(cursor.text.slice(cursor.start, at + 1))
    cursor.start = at + 1
    const text = `${this.#parts.join('')}${end}`
    const line = this.#line
    this.#parts = []
    this.#length = 0
    try {
      return { value: JSON.parse(text), line }
    } catch {
      throw notJson(line + (syntaxErrorPosition(text)?.line ?? 1) - 1)
    }
  }
}

function notJson(line: number): ClusterError {
  return invalid(line, 'it is not a JSON document')
}

function invalid(line: number, problem: string): ClusterError {
  return new ClusterError({ code: 'invalid' }, `line ${line}: ${problem}`)
}
