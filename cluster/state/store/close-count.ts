/**
 * Detects that a store has lost its latest writes while it was closed. Both engines take a damaged end of their write-ahead log or manifest
 * for the trace of a crash, and drop it silently. What remains is an older state whose sums match. So the last write before each close is
 * a counter, which is then also saved in a file.
 */
import { join } from 'node:path'
import { readIfExists, writeStateFile } from '../../../src/runtime/files.ts'
import { StoreDamage } from './damage.ts'
import type { Binding } from './engine.ts'
import { key } from './keys.ts'

const countKey = key('~closes')

/** @returns the function to call after the last write. It never rejects @throws StoreDamage */
export async function checkCloseCount(binding: Binding, folder: string): Promise<() => Promise<void>> {
  const file = join(folder, 'closes')
  const [stored] = await binding.getMany([countKey])
  const count = Number(Buffer.from(stored ?? []).toString())
  if (count < Number(await readIfExists(file))) throw new StoreDamage('its latest writes are missing')
  return async () => {
    const next = String(count + 1)
    try {
      await binding.batch([{ type: 'put', key: countKey, value: Buffer.from(next) }], true)
      await writeStateFile(file, next)
    } catch {
      // The disk may be full. The file then keeps its lower count, as after a crash.
    }
  }
}
