/** Keeps imported blocks out of the reserve of Kubo's disk. After one failed write, Kubo's database refuses all others until a restart. */
import type { Block } from '../../src/blocks/types.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { formatSize } from '../../src/text/size.ts'
import { CopyError } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'

interface DiskReserveParts {
  readonly kubo: Pick<Kubo, 'diskSpace'>
  readonly reserveBytes: () => number
}

/** Kubo stores each block as a file, which takes whole pages. */
const pageBytes = 4_096

export class DiskReserve {
  readonly #parts: DiskReserveParts
  /** The bytes of all writes that were ever admitted, and of those among them that have ended. */
  #admittedBytes = 0
  #endedBytes = 0

  constructor(parts: DiskReserveParts) {
    this.#parts = parts
  }

  /**
   * Sets space aside until the result is disposed of. Kubo is asked each time, because a restore can fill a disk between two polls.
   * @throws ClusterError `refused` if the blocks do not fit. A Kubo that does not reveal its disk gets them
   */
  async admit(blocks: readonly Block[], { signal }: Abortable): Promise<Disposable> {
    const { kubo, reserveBytes } = this.#parts
    const neededBytes = blocks.reduce((sum, { bytes }) => sum + Math.ceil(bytes.length / pageBytes) * pageBytes, 0)
    // Kubo's answer may not show a write that ends while it is asked.
    const shownBytes = this.#endedBytes
    const diskBytes = await kubo.diskSpace({ signal })
    if (diskBytes !== null && diskBytes - (this.#admittedBytes - shownBytes) - neededBytes < reserveBytes())
      throw new CopyError(
        'disk_full',
        `the disk of its Kubo has only ${formatSize(diskBytes)} left: add space or a peer; "flotilla ipfs gc" removes unpinned blocks`
      )
    this.#admittedBytes += neededBytes
    return { [Symbol.dispose]: () => void (this.#endedBytes += neededBytes) }
  }
}
