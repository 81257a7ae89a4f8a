/** Input that is read twice: to validate it, and then to use it. Pipes and other streams are spooled to a temporary file. */
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { type FileHandle, open, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline, type Readable } from 'node:stream'
import { constants, createGunzip, createGzip } from 'node:zlib'
import { invalid, messageOf, refused } from '../src/errors.ts'
import { diskFaultOf } from '../src/runtime/disk-fault.ts'
import { Progress, sizeOrDash } from './output.ts'

const chunkBytes = 64 << 10

export interface StoredInput extends AsyncDisposable {
  readonly bytes: number
  /** Starts at the beginning. `bytesRead` is the progress. */
  read(): { readonly chunks: Readable; readonly bytesRead: () => number }
}

/** @throws ClusterError `invalid` if it cannot be read */
export async function inputFile(file: string): Promise<StoredInput> {
  const found = await stat(file).catch(error => {
    throw invalid(`${file} cannot be read: ${messageOf(error)}`, error)
  })
  if (found.isDirectory()) throw invalid(`${file} is a folder: name a file`)
  if (!found.isFile()) return spooledInput(createReadStream(file))
  const read = () => {
    const chunks = createReadStream(file)
    return { chunks, bytesRead: () => chunks.bytesRead }
  }
  return { bytes: found.size, read, [Symbol.asyncDispose]: async () => {} }
}

/**
 * Copies `bytes` to an unlinked temporary file, which disappears with the process. It is compressed, because the temporary folder may be a
 * tmpfs.
 */
export async function spooledInput(bytes: AsyncIterable<Uint8Array>): Promise<StoredInput> {
  await using opened = new AsyncDisposableStack()
  const handle = opened.use(await unnamedFile())
  using line = new Progress()
  let received = 0
  const counting = async function* () {
    for await (const chunk of bytes) {
      received += chunk.length
      line.show(`${sizeOrDash(received)} received`)
      yield chunk
    }
  }
  try {
    await handle.writeFile(pipeline(counting(), createGzip({ level: constants.Z_BEST_SPEED }), () => {}))
  } catch (error) {
    if (diskFaultOf(error) !== 'full') throw error
    const way = 'set TMPDIR to a folder with more free space'
    throw refused(`the input does not fit into ${tmpdir()}: ${way}; nothing was changed`, error)
  }
  const { size } = await handle.stat()
  // A destroyed stream may still have a read in flight, so the file is closed only after that has settled.
  let isClosed = false
  const reading = new Set<Promise<unknown>>()
  opened.defer(async () => {
    isClosed = true
    await Promise.allSettled(reading)
  })
  const read = () => {
    let position = 0
    const packed = async function* () {
      while (!isClosed) {
        const chunk = handle.read({ buffer: Buffer.allocUnsafe(chunkBytes), position })
        reading.add(chunk)
        const { buffer, bytesRead } = await chunk.finally(() => reading.delete(chunk))
        if (bytesRead === 0) return
        position += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
    }
    return { chunks: pipeline(packed(), createGunzip(), () => {}), bytesRead: () => position }
  }
  return Object.assign(opened.move(), { bytes: size, read })
}

async function unnamedFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `flotilla-input-${randomBytes(8).toString('hex')}`)
  const handle = await open(path, 'wx+', 0o600).catch(error => {
    throw refused(`the input cannot be stored in ${tmpdir()}: ${messageOf(error)}`, error)
  })
  await rm(path)
  return handle
}
