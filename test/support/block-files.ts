/** Damages the blocks of a real Kubo on its disk, also while it runs. */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { base32upper } from 'multiformats/bases/base32'
import { multihashOf } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { TestKubo } from './kubo.ts'

export const damages = ['flip', 'empty', 'delete'] as const

export function blockFile({ folder }: Pick<TestKubo, 'folder'>, cid: Cid): string {
  const name = base32upper.baseEncode(multihashOf(cid))
  return join(folder, 'blocks', name.slice(-3, -1), `${name}.data`)
}

/** @param position of the flipped byte, as a share of the block's length */
export async function damageBlock(kubo: Pick<TestKubo, 'folder'>, cid: Cid, damage: (typeof damages)[number], position = 0): Promise<void> {
  const file = blockFile(kubo, cid)
  const bytes = await readFile(file)
  const flipped = Math.floor(position * bytes.length)
  if (damage === 'delete') await rm(file)
  else await writeFile(file, damage === 'empty' ? '' : bytes.map((byte, at) => (at === flipped ? ~byte : byte)))
}
