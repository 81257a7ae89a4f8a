/**
 * Finds the position of a JSON syntax error. `JSON.parse` reports it only for some errors, and quotes the surrounding text, which may be a
 * password.
 */
import { visit } from 'jsonc-parser'
import { tryParse } from '../errors.ts'

/** Both numbers are counted from 1. */
interface TextPosition {
  readonly line: number
  readonly column: number
}

/** @returns `undefined` if the text is JSON, or is nested too deeply to find its error */
export function syntaxErrorPosition(text: string): TextPosition | undefined {
  let first: TextPosition | undefined
  const onError = (_code: number, _offset: number, _length: number, line: number, column: number): void => {
    first ??= { line: line + 1, column: column + 1 }
  }
  // The parser is recursive, so thousands of open brackets overflow the stack.
  tryParse(() => visit(text, { onError }, { disallowComments: true }))
  return first
}
