/**
 * Chooses the IPFS node: a Kubo on this machine; otherwise one that downloads within a few seconds; otherwise the built-in node, while the
 * download continues for the next start.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { cannotStart, messageOf } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { kuboVersion } from '../kubo/cache.ts'
import { downloadKubo } from '../kubo/download.ts'
import { ensureKubo, findKubo, kuboAdvice } from '../kubo-binary.ts'
import type { PeerLayout } from './layout.ts'
import { needsKubo } from './migration.ts'

export interface IpfsProgram {
  /** The path of a Kubo. `null`: the built-in node. */
  readonly kubo: string | null
  /** The background download. Never rejects. */
  readonly download: Promise<void>
}

interface Choice extends Abortable {
  /** The value of `--ipfs`: a path, or {@link builtIn}. */
  readonly ipfs?: string | undefined
  readonly 'build-kubo': boolean
  readonly say: (line: string) => void
}

/** The value of `--ipfs` for the built-in node. */
export const builtIn = 'built-in'
/** The start waits this long for a download. */
const downloadWaitMs = 3_000
const nothing = Promise.resolve()

/** @throws ClusterError `cannot_start` if the folder has content that only a Kubo can read, and there is none */
export async function chooseProgram(layouts: readonly PeerLayout[], choice: Choice): Promise<IpfsProgram> {
  const { ipfs, say, signal } = choice
  const mustBeKubo = await needsKubo(layouts)
  if (ipfs === builtIn) {
    if (mustBeKubo)
      throw cannotStart('the content of this folder is in Kubo, which the built-in node cannot read: leave out --ipfs built-in')
    return { kubo: null, download: nothing }
  }
  const found = choice['build-kubo'] ? await ensureKubo({ explicit: ipfs, say, signal }) : await findKubo({ explicit: ipfs, signal })
  if (found !== undefined) return { kubo: found, download: nothing }
  say(`There is no Kubo on this machine. Fetching version ${kuboVersion} …`)
  const download = downloadKubo({ signal }).then(
    path => ({ path, failure: '' }),
    error => ({ path: null, failure: messageOf(error) })
  )
  const first = await Promise.race([download, ...(mustBeKubo ? [] : [sleep(downloadWaitMs, undefined, { ref: false })])])
  signal?.throwIfAborted()
  if (first?.path) {
    say(`Kubo ${kuboVersion} is in ${first.path}`)
    return { kubo: first.path, download: nothing }
  }
  if (mustBeKubo) throw cannotStart(`the content of this folder is in Kubo, and there is none here (${first?.failure}): ${kuboAdvice}`)
  say(first ? `It cannot be fetched: ${first.failure}` : 'This takes longer, and continues in the background.')
  const notifyWhenDone = async () => {
    const { path } = await download
    if (first === undefined && path !== null && !signal?.aborted)
      say(`Kubo ${kuboVersion} is here now. To use it, stop this with Ctrl-C and start it again.`)
  }
  return { kubo: null, download: notifyWhenDone() }
}
