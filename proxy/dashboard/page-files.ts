/** The dashboard's static files. The package has them prebuilt. A checkout bundles them on the first request, and again after an edit. */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'

/** Content types by name. */
export const pageTypes = {
  'index.html': 'text/html; charset=utf-8',
  'app.js': 'text/javascript; charset=utf-8',
  'style.css': 'text/css; charset=utf-8',
  'icon.svg': 'image/svg+xml',
  'icon-alarm.svg': 'image/svg+xml'
} as const
export type PageFileName = keyof typeof pageTypes

export interface PageFile {
  readonly bytes: Uint8Array
  readonly zipped: Uint8Array
  /** The ETag. */
  readonly tag: string
}

interface PageBundle {
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly sources: readonly string[]
}

interface Build {
  readonly files: ReadonlyMap<string, PageFile>
  /** Modification times by path. Empty for prebuilt files, which never change. */
  readonly sources: ReadonlyMap<string, number>
}

/** The bundler of a checkout, relative to this file and to the compiled program. The package does not have it. */
const bundler = ['bundle.js', '../../proxy/dashboard/bundle.js'].map(path => new URL(path, import.meta.url)).find(url => existsSync(url))
/** The prebuilt files, relative to the same two locations. */
const prebuilt = ['page/', '../proxy/dashboard/page/']
const compressed = promisify(gzip)

export class PageFiles {
  #build: Promise<Build> | undefined

  /** @throws Error if a source does not compile */
  async get(name: PageFileName): Promise<PageFile> {
    this.#build = this.#build === undefined ? build() : this.#build.then(rebuildIfChanged, build)
    const file = (await this.#build).files.get(name)
    if (file === undefined) throw new Error(`the dashboard has no ${name}`)
    return file
  }
}

async function build(): Promise<Build> {
  if (bundler) {
    const { bundlePage } = (await import(bundler.href)) as { bundlePage: () => Promise<PageBundle> }
    const { files, sources } = await bundlePage()
    const times = sources.map(async path => [path, await modifiedAtMs(path)] as const)
    return { files: await filesOf(files), sources: new Map(await Promise.all(times)) }
  }
  const folder = prebuilt.map(path => new URL(path, import.meta.url)).find(url => existsSync(new URL('app.js', url)))
  if (folder === undefined) throw new Error('this package was made without it')
  const read = async (name: string) => [name, await readFile(new URL(name, folder))] as const
  return { files: await filesOf(new Map(await Promise.all(Object.keys(pageTypes).map(read)))), sources: new Map() }
}

async function rebuildIfChanged(last: Build): Promise<Build> {
  const changes = await Promise.all([...last.sources].map(async ([path, ms]) => (await modifiedAtMs(path)) !== ms))
  return changes.includes(true) ? build() : last
}

async function modifiedAtMs(path: string): Promise<number> {
  return (await stat(path).catch(() => undefined))?.mtimeMs ?? 0
}

async function filesOf(contents: ReadonlyMap<string, Uint8Array>): Promise<ReadonlyMap<string, PageFile>> {
  const files = [...contents].map(async ([name, bytes]) => {
    const tag = `"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"`
    // Less memory makes zlib begin new Huffman codes more often, which suits code mixed with prose.
    return [name, { bytes, zipped: await compressed(bytes, { level: 9, memLevel: 7 }), tag }] as const
  })
  return new Map(await Promise.all(files))
}
