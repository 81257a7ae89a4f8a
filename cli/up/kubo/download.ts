/** Fetches the official build of Kubo from the first site that has it. The program is not run before the archive has matched its checksum. */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { chmod, mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-kubo-'))
  const get = async (suffix: string) => {
    const answer = await http.fetch(`${url}${suffix}`, { signal: signal ?? null })
    if (!answer.ok || answer.body === null)
      throw new Error(`${suffix === '' ? 'it' : `its ${suffix} file`} answers with status ${answer.status}`)
    return answer
  }
  const expected = checksum ?? (await (await get('.sha512')).text()).trim().split(/\s+/)[0]
  const program = join(folder.path, programInArchive)
  const hash = createHash('sha512')
  const { body } = await get('')
  const hashed = async function* () {
    for await (const chunk of body ?? []) {
      hash.update(chunk)
      yield chunk
    }
  }
  // The library is loaded here, because most starts fetch nothing.
  const { unpackTar } = await import('modern-tar/fs')
  const unpacked = unpackTar(folder.path, { filter: ({ name, type }) => name === programInArchive && type === 'file' })
  await pipeline(hashed(), createGunzip(), unpacked, { signal })
  if (!existsSync(program)) throw new Error(`the archive has no ${programInArchive}`)
  if (hash.digest('hex') !== expected) throw new Error('it does not match the checksum of the official build')
  await chmod(program, 0o755)
  return await cacheKubo(program, { signal })
}
