/**
 * Lists the files of a folder that is to be deployed. Gateways do not follow symbolic links, so a link is replaced by what it leads to.
 * Empty folders are left out, as by git and browsers, so that a fresh checkout has the same CID.
 */

import { accessSync, constants, readdirSync, readFileSync, realpathSync, type Stats, statSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { basename, sep } from 'node:path'
import type { SiteFile } from '../../../src/client/redeploy.ts'
import { isLeftOut } from '../../../src/client/site-files.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import { fileBlockBytes } from '../../../src/sites/delta.ts'
import { type LocalFile, reading, throwUnreadable } from '../add/upload-form.ts'

export interface SiteOptions {
  readonly hidden: boolean
  /** Also follows links that lead out of the folder, or to something that is left out. */
  readonly followLinks: boolean
}

export interface LocalSiteFile extends LocalFile, SiteFile {
  /** `name` as text. */
  readonly path: string
}

export interface Site {
  /** Those of one folder follow each other. */
  readonly files: readonly LocalSiteFile[]
  readonly isFolder: boolean
  /** Paths in the folder. */
  readonly leftOut: readonly string[]
}

interface Walk extends SiteOptions {
  /** The real path of the site's folder. Paths are Latin-1 text here, because file names need not be UTF-8. */
  readonly top: string
  readonly files: LocalSiteFile[]
  readonly leftOut: string[]
}

/**
 * It is synchronous, because that is several times as fast for many small files.
 * @throws ClusterError `invalid` unless there is a file, and all can be read
 */
export function readSite(path: string, options: SiteOptions): Site {
  const source = Buffer.from(path)
  const stats = statReadable(source)
  if (stats.isFile())
    return { files: [fileOf({ name: Buffer.from(basename(path)), source, bytes: stats.size })], isFolder: false, leftOut: [] }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them`)
  const top = reading(source, () => realpathSync.native(source, 'latin1'))
  const walk: Walk = { ...options, top, files: [], leftOut: [] }
  readFolder(walk, '', [top])
  const { files, leftOut } = walk
  if (files.length > 0) return { files, isFolder: true, leftOut }
  const what = leftOut.length === 0 ? 'no files' : `only files that are left out, such as ${leftOut[0]}`
  throw invalid(`the folder "${path}" has ${what}: build the site first, or name another folder`)
}

/** @throws ClusterError `invalid` */
export function readWhole({ source }: LocalFile): Buffer {
  return reading(source, () => readFileSync(source))
}

function fileOf(file: LocalFile): LocalSiteFile {
  return { ...file, path: file.name.toString(), pieces: () => (file.bytes <= fileBlockBytes ? [readWhole(file)] : piecesOf(file)) }
}

async function* piecesOf({ source }: LocalFile): AsyncIterable<Uint8Array> {
  await using file = await open(source).catch(throwUnreadable(source))
  for (;;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(fileBlockBytes)).catch(throwUnreadable(source))
    if (bytesRead === 0) return
    yield buffer.subarray(0, bytesRead)
  }
}

/** @param folders the real paths of the folder and of those around it, the innermost first */
function readFolder(walk: Walk, prefix: string, folders: readonly [string, ...string[]]): void {
  const [folder] = folders
  const entries = reading(bytesOf(folder), () => readdirSync(bytesOf(folder), { encoding: 'buffer', withFileTypes: true }))
  for (const entry of entries.sort((one, other) => Buffer.compare(one.name, other.name))) {
    const name = entry.name.toString('latin1')
    const path = prefix + name
    if (isLeftOut(name, walk)) {
      walk.leftOut.push(shown(path))
      continue
    }
    const real = entry.isSymbolicLink() ? targetOf(walk, path, folder + sep + name) : folder + sep + name
    const source = bytesOf(real)
    const stats = statReadable(source)
    if (stats.isFile()) walk.files.push(fileOf({ name: bytesOf(path), source, bytes: stats.size }))
    else if (!stats.isDirectory()) throw invalid(`"${shown(path)}" is neither a file nor a folder: remove it`)
    else if (folders.includes(real)) throw invalid(`the link "${shown(path)}" leads to a folder that contains it: remove it`)
    else readFolder(walk, `${path}/`, [real, ...folders])
  }
}

function statReadable(source: Buffer): Stats {
  return reading(source, () => {
    accessSync(source, constants.R_OK)
    return statSync(source)
  })
}

/** A link in a checkout must not publish other files of this machine. */
function targetOf(walk: Walk, path: string, link: string): string {
  const target = tryParse(() => realpathSync.native(bytesOf(link), 'latin1'))
  if (target === undefined) throw invalid(`the link "${shown(path)}" leads to nothing that can be read: repair or remove it`)
  const names = `${target}${sep}`.startsWith(walk.top + sep) ? target.slice(walk.top.length).split(sep) : undefined
  if (walk.followLinks || names?.every(name => !isLeftOut(name, walk))) return target
  throw invalid(
    `the link "${shown(path)}" leads to "${shown(target)}", which is no part of the site: remove it, or publish that too with --follow-links`
  )
}

function bytesOf(path: string): Buffer {
  return Buffer.from(path, 'latin1')
}

function shown(path: string): string {
  return bytesOf(path).toString()
}
