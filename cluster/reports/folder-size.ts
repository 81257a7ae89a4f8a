/**
 * Estimates the size of a datastore's folder from a random sample of its files. flatfs spreads blocks evenly over its subfolders by their
 * hashes, so a few subfolders stand for all. A small folder is measured exactly.
 */
import { randomInt } from 'node:crypto'
import { opendir, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Abortable } from '../../src/runtime/lifetime.ts'

export interface FolderSize {
  /** The sum of the file sizes, as Kubo counts them: without the unused rest of each disk block. */
  readonly bytes: number
  /** How far the true figure may be from `bytes`. */
  readonly marginBytes: number
  /** The files in its subfolders. */
  readonly files: number
}

export interface SampleLimits {
  /** The sample ends once it has both this many subfolders and this many files. */
  readonly folders: number
  readonly files: number
}

interface Subfolder {
  readonly files: number
  readonly sampledFiles: number
  readonly fileBytes: number
  /** The size of the folder's own list of names. */
  readonly listBytes: number
}

const defaultLimits: SampleLimits = { folders: 16, files: 4_096 }
const standardErrors = 4
/** A kind of file that a sample has missed entirely would hardly have been expected in it more often than this. */
const missedFilesMax = 6
const blockBytesMax = 2 << 20

/** Makes one call to the file system at a time, so a disk that hangs takes one thread of Node.js. @throws Error if a folder cannot be read */
export async function estimateFolderSize(folder: string, { signal }: Abortable, limits = defaultLimits): Promise<FolderSize> {
  const entries = (await readdir(folder, { withFileTypes: true })).filter(({ name }) => !name.startsWith('.') && name !== 'lost+found')
  const ownFiles = entries.filter(entry => entry.isFile()).map(({ name }) => name)
  const ownBytes = await sizeOfFiles(folder, ownFiles, { signal })
  const left = entries.filter(entry => !entry.isFile()).map(({ name }) => join(folder, name))
  const folders = left.length
  const sample: Subfolder[] = []
  let sampledFiles = 0
  while (left.length > 0 && (sample.length < limits.folders || sampledFiles < limits.files)) {
    const [path = ''] = left.splice(randomInt(left.length), 1)
    const subfolder = await sampleSubfolder(path, Math.ceil(limits.files / limits.folders), { signal })
    sample.push(subfolder)
    sampledFiles += subfolder.sampledFiles
  }
  const size = extrapolate(sample, folders)
  return { ...size, bytes: size.bytes + ownBytes }
}

function extrapolate(sample: readonly Subfolder[], folders: number): FolderSize {
  const sum = (of: (subfolder: Subfolder) => number): number => sample.reduce((total, subfolder) => total + of(subfolder), 0)
  const scale = folders / Math.max(1, sample.length)
  const files = Math.round(scale * sum(one => one.files))
  const fileBytes = scale * sum(one => one.fileBytes)
  // Kubo counts a list of names with the size that it had when Kubo last looked, so any part of that may be in its count.
  const listBytes = scale * sum(one => one.listBytes)
  const bytes = Math.round(fileBytes + listBytes / 2)
  const sampledFiles = sum(one => one.sampledFiles)
  if (sampledFiles === files) return { bytes, files, marginBytes: listBytes / 2 }
  const variance = sum(one => (one.fileBytes - fileBytes / folders) ** 2) / Math.max(1, sample.length - 1)
  const errorBytes = standardErrors * folders * Math.sqrt(variance / sample.length)
  // A few large blocks among many tiny ones can have most of the bytes, and the variance of a sample without them does not show that.
  const missedBytes = missedFilesMax * blockBytesMax * (files / sampledFiles - 1)
  return { bytes, files, marginBytes: listBytes / 2 + errorBytes + missedBytes }
}

/** Some file systems list files in the order of their age, so the first names would be no fair sample. This is reservoir sampling. */
async function sampleSubfolder(folder: string, filesMax: number, options: Abortable): Promise<Subfolder> {
  const names: string[] = []
  let files = 0
  for await (const { name } of await opendir(folder, { bufferSize: 1_024 })) {
    options.signal?.throwIfAborted()
    const at = files < filesMax ? files : randomInt(files + 1)
    if (at < filesMax) names[at] = name
    files++
  }
  const meanBytes = (await sizeOfFiles(folder, names, options)) / Math.max(1, names.length)
  return { files, sampledFiles: names.length, fileBytes: files * meanBytes, listBytes: (await stat(folder)).size }
}

async function sizeOfFiles(folder: string, names: readonly string[], { signal }: Abortable): Promise<number> {
  let bytes = 0
  for (const name of names) {
    signal?.throwIfAborted()
    // A collection may have removed the file since it was listed.
    bytes += (await stat(join(folder, name), { throwIfNoEntry: false }))?.size ?? 0
  }
  return bytes
}
