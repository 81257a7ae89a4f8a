/**
 * Reads a file as the version that was listed, or fails. An upload lists all its files before it reads the first, so what it stores was on
 * the disk at one moment.
 */
import { isUtf8 } from 'node:buffer'
import { closeSync, constants, fstatSync, openSync, readFileSync, readSync, type Stats } from 'node:fs'
import { open } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { changedMeanwhile } from '../../../src/client/site-files.ts'
import { ClusterError, invalid, messageOf } from '../../../src/errors.ts'
import { fileBlockBytes } from '../../../src/sites/delta.ts'
import { codeOf } from '../../files.ts'

export interface LocalFile {
  /** Path in the upload, separated by `/`. Names and paths are bytes, because file names need not be UTF-8. */
  readonly name: Buffer
  readonly source: Buffer
  readonly bytes: number
  /** See {@link versionOf}. */
  readonly version: string
}

/** A FIFO that has taken the place of a file must not block the command. */
const readFlags = constants.O_RDONLY | constants.O_NONBLOCK
/** The resolution of file times: a tick of the kernel, or two seconds on a file system that has no fractions. */
const resolutionMs = { fine: 20, coarse: 2_000 } as const

/** Changes with each write, also if the writer puts the old time back. The inode is no part of it, because FAT and FUSE renumber theirs. */
export function versionOf({ size, mtimeMs, ctimeMs }: Stats): string {
  return `${size} ${mtimeMs} ${ctimeMs}`
}

/** Call it between listing and reading. A write right after `changedMs` may get the same time, and must then precede the read. */
export async function untilTimeDiffers(changedMs: number): Promise<void> {
  const tickMs = changedMs % 1_000 === 0 ? resolutionMs.coarse : resolutionMs.fine
  if (Math.abs(Date.now() - changedMs) < tickMs) await pause(tickMs)
}

/** It is synchronous, because that is several times as fast for many small files. @throws ClusterError `invalid`, `refused` */
export function readWhole(file: LocalFile): Buffer {
  return reading(file.source, () => {
    const descriptor = openSync(file.source, readFlags)
    try {
      const bytes = readFileSync(descriptor)
      requireVersion(file, fstatSync(descriptor))
      return bytes
    } finally {
      closeSync(descriptor)
    }
  })
}

/** The piece that has the byte at `offset`. It may be of a later version. @throws ClusterError `invalid` */
export function readPiece({ source }: LocalFile, offset: number, pieceBytes: number): Buffer {
  return reading(source, () => {
    const descriptor = openSync(source, readFlags)
    try {
      const buffer = Buffer.allocUnsafe(pieceBytes)
      return buffer.subarray(0, readSync(descriptor, buffer, { position: offset - (offset % pieceBytes) }))
    } finally {
      closeSync(descriptor)
    }
  })
}

/** The content, in pieces of which only the last is shorter. @throws as {@link readWhole} */
export function piecesOf(file: LocalFile, pieceBytes: number = fileBlockBytes): AsyncIterable<Uint8Array> | Iterable<Uint8Array> {
  return file.bytes <= pieceBytes ? [readWhole(file)] : streamed(file, pieceBytes)
}

async function* streamed(file: LocalFile, pieceBytes: number): AsyncIterable<Uint8Array> {
  const onError = throwUnreadable(file.source)
  await using handle = await open(file.source, readFlags).catch(onError)
  for (;;) {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(pieceBytes)).catch(onError)
    reading(file.source, () => requireVersion(file, fstatSync(handle.fd)))
    if (bytesRead === 0) return
    yield buffer.subarray(0, bytesRead)
  }
}

function requireVersion({ source, version }: LocalFile, stats: Stats): void {
  if (versionOf(stats) !== version) throw changedMeanwhile(`"${source}"`)
}

/** @throws ClusterError `invalid` if `read` fails */
export function reading<T>(source: Buffer, read: () => T): T {
  try {
    return read()
  } catch (error) {
    return throwUnreadable(source)(error)
  }
}

/** @param source a path, a web address, or stdin */
export function throwUnreadable(source: Buffer | URL | '-'): (error: unknown) => never {
  const name = source === '-' ? 'stdin' : `"${source}"`
  return error => {
    if (error instanceof ClusterError) throw error
    if (codeOf(error) !== 'ENOENT') throw invalid(`${name} cannot be read: ${messageOf(error)}`)
    // Node.js substitutes U+FFFD for the bytes of an argument that are not UTF-8.
    const isLost = name.includes('\ufffd') && Buffer.isBuffer(source) && isUtf8(source)
    const hint = isLost ? 'its name is not UTF-8, so it can be added only with its folder, by -r' : 'expected a file or a folder'
    throw invalid(`"${source}" is not there: ${hint}`)
  }
}
