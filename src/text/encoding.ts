/** The encodings of text files. Windows PowerShell and Excel write UTF-16, which they begin with a byte-order mark. */

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/**
 * The encoding that the byte-order mark of a file names, or else UTF-8. It must not guess more than that: the passphrases of backups and
 * the rule files of deployed sites have to keep their meaning.
 */
export function encodingOf([first, second]: Uint8Array): TextEncoding {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8'
}

/**
 * The text of a whole file, without its byte-order mark.
 *
 * @param options.fatal makes invalid bytes throw a TypeError. Otherwise they become U+FFFD
 */
export function textOfFile(file: Uint8Array, options?: { readonly fatal: boolean }): string {
  return new TextDecoder(encodingOf(file), options).decode(file)
}
