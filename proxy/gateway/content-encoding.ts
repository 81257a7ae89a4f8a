/**
 * Decides whether a file gets the `Content-Encoding` that `_headers` has for it. Other hosts ignore that header, so sites also have it for
 * plain files, which no browser could then decode. Others keep compressed files under plain names, so only the content can tell.
 */
import { brotliDecompressSync, constants } from 'node:zlib'
import type { Path } from '../../src/sites/paths.ts'

/** How much of a file {@link isEncoded} needs. */
export const sniffedBytes = 1_024

const compressedName = /\.(gz|gzip|tgz|svgz|br|zst|zstd|unityweb|pbf|mvt)$/i

/** Such a file gets the header without being read. */
export function hasCompressedName({ segments }: Path): boolean {
  return compressedName.test(segments.at(-1) ?? '')
}

/** @param encodings the value of the header. Of a list, the last one was applied last */
export function isEncoded(start: Buffer, encodings: string): boolean {
  const magic = start.toString('hex', 0, 4)
  switch (encodings.split(',').at(-1)?.trim().toLowerCase()) {
    case 'gzip':
    case 'x-gzip':
      return magic.startsWith('1f8b')
    case 'zstd':
      return magic === '28b52ffd'
    case 'deflate':
      // RFC 1950, 2.2: the method is 8, and the first two bytes are a multiple of 31.
      return /^[0-7]8../.test(magic) && start.readUInt16BE() % 31 === 0 && !isText(start)
    case 'br':
      return !isText(start) && decodesAsBrotli(start)
    default:
      return false
  }
}

function isText(bytes: Buffer): boolean {
  const tab = 9
  return bytes.every(byte => byte >= tab) && !new TextDecoder().decode(bytes, { stream: true }).includes('\ufffd')
}

/** Brotli has no magic number. The output is bounded, because the file may be a customer's. */
function decodesAsBrotli(start: Buffer): boolean {
  try {
    brotliDecompressSync(start, { finishFlush: constants.BROTLI_OPERATION_FLUSH, maxOutputLength: 64 << 10 })
    return true
  } catch (error) {
    return error instanceof RangeError
  }
}
