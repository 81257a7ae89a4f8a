/** Classifies disk errors by what the operator has to do: free up space, or repair the disk. */
import { constants } from 'node:os'
import { reasonOf } from '../errors.ts'

export type DiskFault =
  /** The disk is full, a quota is used up, or a file would exceed its size limit. */
  | 'full'
  /** The file system is read-only. */
  | 'read_only'
  /** The disk itself fails. */
  | 'broken'

const codes: Readonly<Record<string, DiskFault>> = { ENOSPC: 'full', EDQUOT: 'full', EFBIG: 'full', EROFS: 'read_only', EIO: 'broken' }

/**
 * The storage engines give no error codes, only the messages of the C library (glibc or musl). A match must follow a colon, because a
 * path may contain any text.
 */
const messagePatterns: readonly (readonly [DiskFault, RegExp])[] = [
  ['full', /(^|: )(no space left on device|(disk )?quota exceeded|file too large)/i],
  ['read_only', /(^|: )read-only file system/i],
  ['broken', /(^|: )(input\/output error|i\/o error)/i]
]

/** The fault of the disk that caused `error`; `null` if there is none. */
export function diskFaultOf(error: unknown): DiskFault | null {
  for (const link of chainOf(error)) {
    const fault = codes[codeOf(link)] ?? messagePatterns.find(([, pattern]) => pattern.test(link.message))?.[0]
    if (fault !== undefined) return fault
  }
  return null
}

/** As `reasonOf`, for a write that may have met a full disk. */
export function reasonOfWrite(error: unknown, reasons: Readonly<Record<string, string>>): string {
  return diskFaultOf(error) === 'full' ? 'the disk is full, or a quota is used up' : reasonOf(error, reasons)
}

/** libuv has no name for EDQUOT, so Node.js gives only its number, and "Unknown system error". */
function codeOf({ code = '', errno }: NodeJS.ErrnoException): string {
  return errno === -constants.errno.EDQUOT ? 'EDQUOT' : code
}

/** An error and its causes. */
function* chainOf(error: unknown, depth = 0): Iterable<NodeJS.ErrnoException> {
  if (!(error instanceof Error) || depth > depthMax) return
  yield error
  yield* chainOf(error.cause, depth + 1)
  // A `SuppressedError`: closing something failed after the first error.
  if ('suppressed' in error) yield* chainOf(error.suppressed, depth + 1)
  if ('error' in error) yield* chainOf(error.error, depth + 1)
}

const depthMax = 8
