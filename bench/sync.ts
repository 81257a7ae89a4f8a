/** What syncing blocks costs: the same uploads to two Kubos, in turns. The repositories are in `TMPDIR`. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { setSetting } from '../cli/up/local-kubo.ts'
import { applySync, syncChoiceKey } from '../src/kubo/datastore.ts'
import { TestKubo } from '../test/support/kubo.ts'

const uploads = [
  { files: 1, bytes: 1 << 10, runs: 51 },
  { files: 1, bytes: 64 << 20, runs: 7 },
  { files: 1_000, bytes: 1 << 10, runs: 7 }
]

await using unsynced = await TestKubo.start()
await using synced = await TestKubo.start({
  configure(config) {
    setSetting(config, syncChoiceKey, true)
    applySync(config)
  }
})
for (const { files, bytes, runs } of uploads) {
  const ms = { unsynced: [] as number[], synced: [] as number[] }
  for (let run = 0; run < runs; run++) {
    const form = new FormData()
    for (let file = 0; file < files; file++) form.append('file', new Blob([randomBytes(bytes)]), `${file}`)
    ms.unsynced.push(await uploadMs(unsynced, form))
    ms.synced.push(await uploadMs(synced, form))
  }
  console.log(`${files} × ${bytes} bytes: ${summary(ms.unsynced)} without syncing, ${summary(ms.synced)} with it`)
}

async function uploadMs(kubo: TestKubo, form: FormData): Promise<number> {
  // No upload pays for what the previous one has left unwritten.
  execFileSync('sync')
  const startMs = performance.now()
  assert.equal((await kubo.call('add?wrap-with-directory=true&progress=false', form)).status, 200)
  return performance.now() - startMs
}

function summary(ms: readonly number[]): string {
  const sorted = ms.toSorted((a, b) => a - b).map(Math.round)
  return `${sorted[sorted.length >> 1]} ms (${sorted[0]} to ${sorted.at(-1)})`
}
