/** Reads changes of pins from a body or a file, in the encodings and layouts in which pins are read. */

import { changeOfDocument, changeOfLine, unreadableChange } from '../api/json/changes.ts'
import { invalid } from '../errors.ts'
import type { WishedChange } from '../types.ts'
import type { JsonDocuments } from './json-documents.ts'
import { lineBytesMax } from './lines.ts'
import { notUtf8, textLines } from './text-file.ts'

/**
 * With one change on each line, an invalid line becomes a change with an error, and reading continues. In other layouts, such as a JSON
 * array, the next change cannot be found after broken JSON, so reading ends.
 *
 * @throws ClusterError `invalid` with the line number
 */
export async function* changesInFile(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<WishedChange, void, undefined> {
  /** It is `null` if each line has one change. */
  let documents: JsonDocuments | null | undefined
  /** This collects the pieces of a long line with one change. */
  let begun = { text: '', isUtf8: true }
  const groups = textLines(bytes, { isPlain: true }, { inPieces: true, isTolerant: true })
  for await (const { lines, first, isPiece = false, undecodable } of groups) {
    for (const [at, text] of lines.entries()) {
      const line = first + at
      if (begun.text === '' && text.trim() === '') continue
      // The reader is loaded here, because it brings a library that most commands do not need.
      if (documents === undefined) documents = isOtherLayout(text) ? new (await import('./json-documents.ts')).JsonDocuments() : null
      if (documents !== null) {
        if (undecodable?.has(line)) throw notUtf8(line)
        for (const { value } of documents.take(text, line, isPiece)) yield changeOfDocument(value)
        continue
      }
      begun = { text: begun.text + text, isUtf8: begun.isUtf8 && !undecodable?.has(line) }
      if (begun.text.length > lineBytesMax) throw invalid(`line ${line} is longer than ${lineBytesMax >> 20} MiB`)
      if (isPiece) continue
      yield begun.isUtf8 ? changeOfLine(begun.text) : unreadableChange(begun.text, notUtf8(line).message)
      begun = { text: '', isUtf8: true }
    }
  }
  documents?.end()
}

/** Whether the first line begins a list or an indented document, or has several changes, as after `curl -d @file`, which drops line ends. */
function isOtherLayout(line: string): boolean {
  // This cannot match inside a string: there the quote would be escaped, or would end the string, and no letter follows that.
  return /^\s*(\[|\{\s*$)|\}\s*\{\s*"[a-z]/.test(line)
}
