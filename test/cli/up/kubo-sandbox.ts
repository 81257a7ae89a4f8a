/** A machine on which there is only what a test puts there, to look for a Kubo. Each look is a process of its own. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { access, chmod, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import type { KuboArchive } from '../../../cli/up/kubo/release.ts'
import { kuboVersion } from '../../../cli/up/kubo-binary.ts'

/** Scripts in the place of a Kubo. */
export const kubo = `#!/bin/sh\necho ${kuboVersion}\n`
export const broken = '#!/bin/sh\nexit 1\n'

const folder = resolve(import.meta.dirname, '../../../cli/up')
const files = { ensureKubo: join(folder, 'kubo-binary.ts'), downloadKubo: join(folder, 'kubo/download.ts') }

interface Getting {
  readonly by?: keyof typeof files
  readonly explicit?: string
  readonly archive?: KuboArchive
  readonly variables?: Readonly<Record<string, string>>
}

export interface Answer {
  readonly found: string
  readonly said: string
  readonly error: string
}

/** A machine with an empty PATH, home and cache. */
export class KuboPlace implements AsyncDisposable {
  readonly path: string
  readonly cached: string

  private constructor(path: string) {
    this.path = path
    this.cached = join(path, 'cache/flotilla/kubo', kuboVersion, 'ipfs')
  }

  static async make(): Promise<KuboPlace> {
    const place = new KuboPlace(await mkdtemp(join(tmpdir(), 'flotilla-kubo-test-')))
    for (const name of ['bin', 'temporary']) await mkdir(join(place.path, name))
    return place
  }

  /** @param name in this place, or absolute */
  async script(name: string, text: string): Promise<string> {
    const file = resolve(this.path, name)
    await mkdir(dirname(file), { recursive: true })
    await writeFile(file, text)
    await chmod(file, 0o755)
    return file
  }

  /** Calls one of the functions that give a Kubo. */
  get({ by = 'ensureKubo', explicit, archive, variables = {} }: Getting = {}): Promise<Answer> {
    const script = `
      const { ${by} } = await import(${JSON.stringify(files[by])})
      let said = ''
      const answer = await ${by}({ explicit: ${JSON.stringify(explicit)}, archive: ${JSON.stringify(archive)}, say: line => (said += line + '\\n') })
        .then(found => ({ found, error: '' }), error => ({ found: '', error: error.message }))
      console.log(JSON.stringify({ ...answer, said }))`
    const env = {
      PATH: join(this.path, 'bin'),
      HOME: this.path,
      TMPDIR: join(this.path, 'temporary'),
      XDG_CACHE_HOME: join(this.path, 'cache'),
      ...variables
    }
    return new Promise((done, fail) => {
      execFile(process.execPath, ['--input-type=module', '-e', script], { env, timeout: 60_000 }, (error, out) =>
        error ? fail(error) : done(JSON.parse(out))
      )
    })
  }

  /** What is in the cache; beside it nothing may stay. */
  async leftOver(): Promise<readonly string[]> {
    assert.deepEqual(await readdir(join(this.path, 'temporary')), [])
    await access(dirname(this.cached))
    return readdir(dirname(this.cached))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.path, { recursive: true, force: true })
  }
}
