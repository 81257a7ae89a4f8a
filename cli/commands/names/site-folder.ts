/**
 * Lists the files of a folder that is to be deployed. Gateways do not follow symbolic links, so a link is replaced by what it leads to.
 * Empty folders are left out, as by git and browsers, so that a fresh checkout has the same CID.
 */
import { constants } from 'node:fs'
import { access, readdir, realpath, stat } from 'node:fs/promises'
import { basename, sep } from 'node:path'
import { isLeftOut } from '../../../src/content/site-files.ts'
import { invalid } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { codeOf } from '../../files.ts'
import { type LocalFile, unreadable } from '../add/upload-form.ts'

export interface SiteOptions {
  readonly hidden: boolean
  /** Also follows links that lead out of the folder, or to something that is left out. */
  readonly followLinks: boolean
}

export interface Site {
  /** Those of one folder follow each other. */
  readonly files: readonly LocalFile[]
  readonly isFolder: boolean
  /** Paths in the folder. */
  readonly leftOut: readonly string[]
}

interface Walk extends SiteOptions {
  /** The real path of the site's folder. Paths are Latin-1 text here, because file names need not be UTF-8. */
  readonly top: string
  readonly files: LocalFile[]
  readonly leftOut: string[]
}

/** Entries of a folder that are examined at the same time. */
const parallelMax = 64

/** @throws ClusterError `invalid` unless there is a file, and all can be read */
export async function readSite(path: string, options: SiteOptions): Promise<Site> {
  const source = Buffer.from(path)
  const stats = await stat(source).catch(unreadable(source))
  if (stats.isFile()) {
    await access(source, constants.R_OK).catch(unreadable(source))
    return { files: [{ name: Buffer.from(basename(path)), source, bytes: stats.size }], isFolder: false, leftOut: [] }
  }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them`)
  const top = await realpath(source, 'latin1').catch(unreadable(source))
  const walk: Walk = { ...options, top, files: [], leftOut: [] }
  await readFolder(walk, '', [top])
  const { files, leftOut } = walk
  if (files.length > 0) return { files, isFolder: true, leftOut }
  const what = leftOut.length === 0 ? 'no files' : `only files that are left out, such as ${leftOut[0]}`
  throw invalid(`the folder "${path}" has ${what}: build the site first, or name another folder`)
}

/** @param folders the real paths of the folder and of those around it, the innermost first */
async function readFolder(walk: Walk, prefix: string, folders: readonly [string, ...string[]]): Promise<void> {
  const [folder] = folders
  const all = await readdir(bytesOf(folder), { encoding: 'buffer', withFileTypes: true }).catch(unreadable(bytesOf(folder)))
  const entries = all
    .sort((one, other) => Buffer.compare(one.name, other.name))
    .map(entry => ({ name: entry.name.toString('latin1'), isLink: entry.isSymbolicLink() }))
  for (const { name } of entries) if (isLeftOut(name, walk)) walk.leftOut.push(shown(prefix + name))
  const examine = async ({ name, isLink }: (typeof entries)[number]) => {
    const path = prefix + name
    const real = isLink ? await targetOf(walk, path, folder + sep + name) : folder + sep + name
    const source = bytesOf(real)
    const [stats] = await Promise.all([stat(source), access(source, constants.R_OK)]).catch(unreadable(source))
    return { path, real, source, stats }
  }
  const included = entries.filter(({ name }) => !isLeftOut(name, walk))
  for await (const batch of batches(included, parallelMax)) {
    for (const { path, real, source, stats } of await Promise.all(batch.map(examine))) {
      if (stats.isFile()) walk.files.push({ name: bytesOf(path), source, bytes: stats.size })
      else if (!stats.isDirectory()) throw invalid(`"${shown(path)}" is neither a file nor a folder: remove it`)
      else if (folders.includes(real)) throw invalid(`the link "${shown(path)}" leads to a folder that contains it: remove it`)
      else await readFolder(walk, `${path}/`, [real, ...folders])
    }
  }
}

/** A link in a checkout must not publish other files of this machine. */
async function targetOf(walk: Walk, path: string, link: string): Promise<string> {
  const target = await realpath(bytesOf(link), 'latin1').catch(error => {
    if (['ENOENT', 'ELOOP'].includes(codeOf(error))) throw invalid(`the link "${shown(path)}" leads to nothing: repair or remove it`)
    return unreadable(bytesOf(link))(error)
  })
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
