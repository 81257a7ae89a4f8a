/** The verdict that a store is damaged. It is kept in a file, because the engine may rewrite the evidence, and the store cannot be trusted. */
import { join } from 'node:path'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { readIfExists, writeAtomically } from '../../../src/runtime/files.ts'

/** With a reason it must fit into the 500 characters that a report has for it. */
export const damageAdvice =
  'Check the disk, and replace the peer: remove it by "flotilla peers rm --force NAME" on another member ("flotilla recover" if no majority is left), move its folder aside, and invite it again. ' +
  'If no sound member is left, restore a backup into a new folder, or import what "flotilla state export --salvage" can still read'

/** LevelDB gives the second status if a damaged index points beyond the end of its table. */
const engineDamage = /^Corruption: |^IO error: .*\.ldb: Invalid argument$/

export class StoreDamage extends ClusterError {
  readonly reason: string

  /** @param reason in a few words, without the content of any row */
  constructor(reason: string) {
    super({ code: 'storage_failed' }, `the store in the data folder is damaged (${reason}). ${damageAdvice}`)
    this.reason = reason
  }
}

/** The damage that an error proves, if any. Neither binding gives a code with each error, but both pass on the engine's status text. */
export function damageOf(error: unknown): StoreDamage | undefined {
  if (error instanceof StoreDamage) return error
  if (engineDamage.test(messageOf(error))) return new StoreDamage('the engine cannot read one of its files')
  return error instanceof Error ? damageOf(error.cause) : undefined
}

export function recordDamage(folder: string, { reason }: StoreDamage): Promise<void> {
  return writeAtomically(fileOf(folder), `${reason}\n`)
}

/** @throws StoreDamage if one was recorded */
export async function requireNoRecordedDamage(folder: string): Promise<void> {
  const reason = await readIfExists(fileOf(folder))
  if (reason !== undefined) throw new StoreDamage(reason.trim())
}

function fileOf(folder: string): string {
  return join(folder, 'damaged')
}
