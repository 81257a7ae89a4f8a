import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { estimateFolderSize } from '../../../cluster/reports/folder-size.ts'

const root = mkdtempSync(join(tmpdir(), 'flotilla-folder-size-'))
after(() => rmSync(root, { recursive: true }))

/** Sparse files, dealt out to 64 subfolders. */
function folderWith(sizes: readonly number[]): { readonly folder: string; readonly bytes: number } {
  const folder = mkdtempSync(join(root, 'blocks-'))
  for (const [number, bytes] of sizes.entries()) {
    const subfolder = join(folder, `${number % 64}`)
    mkdirSync(subfolder, { recursive: true })
    writeFileSync(join(subfolder, `${number}.data`), '')
    truncateSync(join(subfolder, `${number}.data`), bytes)
  }
  return { folder, bytes: sizes.reduce((sum, bytes) => sum + bytes, 0) }
}

test('a small folder is measured exactly, without temporary files and lost+found', async () => {
  const { folder, bytes } = folderWith([5e6, 7e6, 1])
  writeFileSync(join(folder, 'SHARDING'), 'x'.repeat(100_000))
  for (const name of ['.temp', 'lost+found']) {
    mkdirSync(join(folder, name))
    writeFileSync(join(folder, name, 'file'), 'x'.repeat(100_000))
  }
  const size = await estimateFolderSize(folder, {})
  assert.deepEqual([Math.floor(size.bytes - size.marginBytes), size.files], [bytes + 100_000, 3])
})

test('a sample stands for all files, and its margin allows for the few large ones that it has missed', async () => {
  const limits = { folders: 8, files: 64 }
  const equal = folderWith(Array.from({ length: 1_024 }, () => 1 << 20))
  const size = await estimateFolderSize(equal.folder, {}, limits)
  assert.ok(Math.abs(size.bytes / equal.bytes - 1) < 0.001 && size.marginBytes < 0.2 * equal.bytes, JSON.stringify(size))
  assert.ok(size.marginBytes > 0.01 * equal.bytes, 'only a sample was read')
  assert.equal(size.files, 1_024)

  const mixed = folderWith(Array.from({ length: 1_024 }, (_, number) => (number < 4 ? 2 << 20 : 400)))
  for (let run = 0; run < 20; run++) {
    const { bytes, marginBytes } = await estimateFolderSize(mixed.folder, {}, limits)
    assert.ok(Math.abs(bytes - mixed.bytes) <= marginBytes, `${bytes} ± ${marginBytes}`)
  }
})

test('a folder that cannot be read has no size', async () => {
  await assert.rejects(estimateFolderSize(join(root, 'absent'), {}), /ENOENT/)
})
