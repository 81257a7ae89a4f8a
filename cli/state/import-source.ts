import { reworded } from '../../src/errors.ts'
import { type PinFileNotes, pinsInFile } from '../../src/pin-files/pin-files.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { Progress } from '../output.ts'
import { inputFile, type StoredInput, spooledInput } from '../stored-input.ts'

/** Results of the first reading. */
export interface SourceNotes extends PinFileNotes {
  readonly pins: number
  /** Pins that have expired by the clock of this machine; `expiredFirst` has up to three of them. */
  readonly expired: number
  readonly expiredFirst: readonly Cid[]
  /** Pins that will expire later, and up to three of them. */
  readonly expiring: number
  readonly expiringFirst: readonly Cid[]
}

export interface ImportSource extends AsyncDisposable {
  readonly notes: SourceNotes
  readonly pins: AsyncIterable<Pin>
  /** The bytes, if they are an export that a peer can read itself; else `null`. */
  readonly bytes: AsyncIterable<Uint8Array> | null
  /** The part that has been read, from 0 to 1. */
  readonly share: () => number
}

/** @param given.name for messages, and the path if there are no `bytes` */
export async function importSource(given: { readonly name: string; readonly bytes?: AsyncIterable<Uint8Array> }): Promise<ImportSource> {
  await using opened = new AsyncDisposableStack()
  const stored = opened.use(given.bytes === undefined ? await inputFile(given.name) : await spooledInput(given.bytes))
  const notes = await readThrough(stored, given.name)
  const { chunks, bytesRead } = stored.read()
  opened.defer(() => void chunks.destroy())
  return Object.assign(opened.move(), {
    notes,
    pins: pinsInFile(chunks, freshNotes()),
    bytes: notes.isExport ? chunks : null,
    share: () => Math.min(1, bytesRead() / Math.max(1, stored.bytes))
  })
}

async function readThrough(stored: StoredInput, name: string): Promise<SourceNotes> {
  using line = new Progress()
  const notes = freshNotes()
  const expiredFirst: Cid[] = []
  const expiringFirst: Cid[] = []
  let [pins, expired, expiring] = [0, 0, 0]
  const { chunks, bytesRead } = stored.read()
  try {
    for await (const { cid, expireAt } of pinsInFile(chunks, notes)) {
      if (expireAt !== null && expireAt <= Date.now() && ++expired <= 3) expiredFirst.push(cid)
      if (expireAt !== null && expireAt > Date.now() && ++expiring <= 3) expiringFirst.push(cid)
      if (++pins % 10_000 === 0) line.show(`${Math.floor((100 * bytesRead()) / stored.bytes)}%, ${counted(pins, 'pin')} read`)
    }
  } catch (error) {
    throw reworded(error, message => `${name}: ${message}; nothing was imported`)
  }
  return { ...notes, pins, expired, expiredFirst, expiring, expiringFirst }
}

function freshNotes(): PinFileNotes {
  return { isExport: true, isList: false, indirect: 0 }
}
