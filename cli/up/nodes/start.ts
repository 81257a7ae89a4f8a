/** Starts an IPFS node for each peer: a Kubo, or the built-in one. */
import { mkdir } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { prepareKubo } from '../local-kubo.ts'
import { Child, type UnexpectedExit } from '../processes.ts'
import { variablesFor } from '../program-variables.ts'
import type { PeerLayout } from './layout.ts'

interface StartOptions {
  /** The path of a Kubo. `null`: the built-in node. */
  readonly kubo: string | null
  /** Options of Node.js for the built-in node. */
  readonly flags: readonly string[]
  readonly onExit: (death: UnexpectedExit) => void
}

/** Returns before the node listens: wait until it answers `id`. */
export async function startIpfsNode(layout: PeerLayout, { kubo, flags, onExit }: StartOptions): Promise<Child> {
  const folder = folderOf(layout, kubo)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const common = { folder, locksFolder: false, onExit }
  if (kubo !== null) {
    await prepareKubo(kubo, folder, layout.kubo)
    const variables = { ...variablesFor('kubo'), IPFS_PATH: folder }
    return Child.start({ ...common, name: `kubo of ${layout.name}`, command: kubo, args: ['daemon'], variables })
  }
  // The compiled package has JavaScript in the same folders.
  const program = join(import.meta.dirname, '../built-in-node', `main${extname(import.meta.filename)}`)
  const args = [...flags, program, folder, String(layout.kubo.rpc), String(layout.kubo.gateway)]
  return Child.start({ ...common, name: `ipfs node of ${layout.name}`, command: process.execPath, args, variables: variablesFor('node') })
}

export function folderOf({ kuboFolder, builtInFolder }: PeerLayout, kubo: string | null): string {
  return kubo === null ? builtInFolder : kuboFolder
}
