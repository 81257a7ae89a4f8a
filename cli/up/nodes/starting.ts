/** Starts an IPFS node for each peer: a Kubo, or the built-in one. */
import { mkdir } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { prepareKubo } from '../local-kubo.ts'
import { Child, type Death } from '../processes.ts'
import { variablesFor } from '../program-variables.ts'
import type { Place } from './places.ts'

interface Starting {
  /** The path of a Kubo. `null`: the built-in node. */
  readonly kubo: string | null
  /** Options of Node.js for the built-in node. */
  readonly flags: readonly string[]
  readonly onDeath: (death: Death) => void
}

/** Returns before the node listens: wait until it answers `id`. */
export async function startIpfsNode(place: Place, { kubo, flags, onDeath }: Starting): Promise<Child> {
  const folder = folderOf(place, kubo)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const common = { folder, locksFolder: false, onDeath }
  if (kubo !== null) {
    await prepareKubo(kubo, folder, place.kubo)
    const variables = { ...variablesFor('kubo'), IPFS_PATH: folder }
    return Child.start({ ...common, name: `kubo of ${place.name}`, command: kubo, words: ['daemon'], variables })
  }
  // The compiled package has JavaScript in the same folders.
  const program = join(import.meta.dirname, '../built-in-node', `main${extname(import.meta.filename)}`)
  const words = [...flags, program, folder, String(place.kubo.rpc), String(place.kubo.gateway)]
  return Child.start({ ...common, name: `ipfs node of ${place.name}`, command: process.execPath, words, variables: variablesFor('node') })
}

export function folderOf({ kuboFolder, builtInFolder }: Place, kubo: string | null): string {
  return kubo === null ? builtInFolder : kuboFolder
}
