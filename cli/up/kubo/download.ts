/** Fetches the official build of Kubo from the first site that has it. The program is not run before the archive has matched its checksum. */
import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { chmod, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { withoutLogin } from '../../../src/secret.ts'
import { environment } from '../../config/environment.ts'
import { HttpClient } from '../../http-client.ts'
import { cacheKubo } from './cache.ts'
import { type KuboArchive, kuboArchive } from './release.ts'

const programInArchive = 'kubo/ipfs'
const silenceMs = 30_000

interface DownloadOptions extends Abortable {
  /** Default: the official build for this machine. */
  readonly archive?: KuboArchive
}

/**
 * @returns the path of the program in the cache
 * @throws Error with the reason for each site
 */
export async function downloadKubo({ archive = kuboArchive(environment(), process), signal }: DownloadOptions): Promise<string> {
  const failures: string[] = []
  for (const url of archive.urls) {
    try {
      return await downloadFrom(url, archive.checksum, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      // A bad proxy variable is the same for all sites.
      if (isFault(error, 'invalid')) throw error
      failures.push(`${withoutLogin(url)}: ${messageOf(error).replaceAll(url, withoutLogin(url))}`)
    }
  }
  throw new Error(failures.join('; '))
}

/** @param checksum `null`: the one that is published beside the archive */
async function downloadFrom(url: string, checksum: string | null, { signal }: Abortable): Promise<string> {
  await using http = new HttpClient({ silenceMs })
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-kubo-'))
  const get = async (suffix: string) => {
    const answer = await http.fetch(`${url}${suffix}`, { signal: signal ?? null })
    if (!answer.ok || answer.body === null)
      throw new Error(`${suffix === '' ? 'it' : `its ${suffix} file`} answers with status ${answer.status}`)
    return answer
  }
  try {
    const expected = checksum ?? (await (await get('.sha512')).text()).trim().split(/\s+/)[0]
    const program = join(folder, 'ipfs')
    const hash = createHash('sha512')
    const { body } = await get('')
    const hashed = async function* () {
      for await (const chunk of body ?? []) {
        hash.update(chunk)
        yield chunk
      }
    }
    await pipeline(Readable.from(hashed()), createGunzip(), source => fileIn(source, programInArchive), createWriteStream(program), {
      signal
    })
    if (hash.digest('hex') !== expected) throw new Error('it does not match the checksum of the official build')
    await chmod(program, 0o755)
    return await cacheKubo(program, { signal })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** The content of a file in a tar archive. The rest is read too, so that the checksum of the whole is known. */
async function* fileIn(archive: AsyncIterable<Buffer>, wanted: string): AsyncGenerator<Buffer> {
  const blockBytes = 512
  let rest: Buffer = Buffer.alloc(0)
  /** Bytes of the present file, and the padding after them. */
  let [left, padding] = [0, 0]
  let isWanted = false
  let isFound = false
  for await (const chunk of archive) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    for (;;) {
      if (left > 0) {
        const piece = rest.subarray(0, left)
        if (piece.length === 0) break
        if (isWanted) yield piece
        left -= piece.length
        rest = rest.subarray(piece.length)
      } else if (padding > 0) {
        const skipped = Math.min(padding, rest.length)
        if (skipped === 0) break
        padding -= skipped
        rest = rest.subarray(skipped)
      } else {
        if (rest.length < blockBytes) break
        const head = rest.subarray(0, blockBytes)
        rest = rest.subarray(blockBytes)
        left = Number.parseInt(head.toString('latin1', 124, 136), 8) || 0
        padding = (blockBytes - (left % blockBytes)) % blockBytes
        isWanted = head.toString('utf8', 0, 100).replace(/\0.*$/s, '') === wanted
        isFound ||= isWanted
      }
    }
  }
  if (!isFound) throw new Error(`the archive has no ${wanted}`)
}
