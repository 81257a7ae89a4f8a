/**
 * Lists the files of a folder that is to be deployed. Gateways do not follow symbolic links, so a link is replaced by what it leads to.
 * Empty folders are left out, as by git and browsers, so that a fresh checkout has the same CID.
 */

import { accessSync, constants, readdirSync, realpathSync, type Stats, statSync } from 'node:fs'
import { basename, sep } from 'node:path'
import type { SiteFile } from '../../../src/client/redeploy.ts'
import { changedMeanwhile, isLeftOut } from '../../../src/client/site-files.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import { type LocalFile, piecesOf, reading, untilTimeDiffers, versionOf } from '../add/local-file.ts'

export interface SiteOptions {
  readonly hidden: boolean
  /** Also follows links that lead out of the folder, or to something that is left out. */
  readonly followLinks: boolean
}

export interface LocalSiteFile extends LocalFile, SiteFile {
  /** `name` as text. */
  readonly path: string
  /** The time of its last change. */
  readonly changedMs: number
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

/** Reading the files fails if the site has changed since. @throws ClusterError `invalid` unless there is a file, and all can be read */
export async function readSite(path: string, options: SiteOptions): Promise<Site> {
  const site = listSite(path, options)
  await untilTimeDiffers(site.files.reduce((latestMs, { changedMs }) => Math.max(latestMs, changedMs), 0))
  return withFinalCheck(site, () => listSite(path, options))
}

/** It is synchronous, because that is several times as fast for many small files. */
function listSite(path: string, options: SiteOptions): Site {
  const source = Buffer.from(path)
  const stats = statReadable(source)
  if (stats.isFile()) return { files: [fileOf(Buffer.from(basename(path)), source, stats)], isFolder: false, leftOut: [] }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them`)
  const top = reading(source, () => realpathSync.native(source, 'latin1'))
  const walk: Walk = { ...options, top, files: [], leftOut: [] }
  readFolder(walk, '', [top])
  const { files, leftOut } = walk
  if (files.length > 0) return { files, isFolder: true, leftOut }
  const what = leftOut.length === 0 ? 'no files' : `only files that are left out, such as ${leftOut[0]}`
  throw invalid(`the folder "${path}" has ${what}: build the site first, or name another folder`)
}

/** A build may add files while those that were listed are sent. So the last file ends only if a second list is the same. */
function withFinalCheck({ files, ...site }: Site, listAgain: () => Site): Site {
  const last = files.at(-1) as LocalSiteFile // a site has a file
  async function* pieces(): AsyncIterable<Uint8Array> {
    yield* last.pieces()
    const now = listAgain().files
    const at = files.findIndex(({ name, version }, at) => version !== now[at]?.version || !now[at].name.equals(name))
    // Of two lists that differ in length, the longer one has the file that the other lacks.
    const changed = (now.length > files.length ? now : files)[at === -1 ? files.length : at]
    if (changed) throw changedMeanwhile(`"${changed.source}"`)
  }
  return { ...site, files: files.with(-1, { ...last, pieces }) }
}

function fileOf(name: Buffer, source: Buffer, stats: Stats): LocalSiteFile {
  const file: LocalFile = { name, source, bytes: stats.size, version: versionOf(stats) }
  return { ...file, path: name.toString(), changedMs: stats.ctimeMs, pieces: () => piecesOf(file) }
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
    if (stats.isFile()) walk.files.push(fileOf(bytesOf(path), source, stats))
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
