/** Members whose real Kubos make different CIDs, and the advice that ends that. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { kuboProgram, type TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilEnded, untilProblem } from '../support/remedies.ts'
import { until } from '../support/until.ts'

// Covers: cluster/health/problems/import-problems.ts, src/kubo/import-settings.ts

const file = new Blob([randomBytes(1_500_000)])

async function cidsAt(world: KuboWorld, query = ''): Promise<ReadonlySet<string>> {
  const cidAt = async (kubo: TestKubo): Promise<string> => {
    const body = new FormData()
    body.append('file', file)
    return JSON.parse((await kubo.call(`add?only-hash=true&progress=false&${query}`, body)).text).Hash
  }
  return new Set(await Promise.all(world.kubos.map(cidAt)))
}

/** Runs the first quoted commands of the text in a shell, and restarts Kubo. */
async function follow(advice: string, kubo: TestKubo): Promise<void> {
  const script = `set -e; ipfs () { "$KUBO" "$@"; }; ${advice.split('"')[1]}`
  await promisify(execFile)('/bin/sh', ['-c', script], { env: { KUBO: await kuboProgram(), IPFS_PATH: kubo.folder } })
  await kubo.stop()
  await kubo.run()
}

test('health names a Kubo with other Import settings, and its advice makes the CIDs equal', { timeout: 300_000 }, async () => {
  await using world = await KuboWorld.open({
    peers: 2,
    configure: (config, number) => Object.assign(config.Import ?? {}, number === 0 && { UnixFSChunker: 'size-100000' }),
    variables: { CLUSTER_DISK_METRICTTL: '1s' }
  })
  const { client } = world.peer(0)
  await follow('"ipfs config profile apply unixfs-v1-2025"', world.kubo(1))
  const problem = await untilProblem(client, 'kubo-import-differs', await world.idOf(1))
  assert.match(problem.text, /^peer-1: .* at peer-0, .*Import.CidVersion is 1 instead of 0, .*size-1048576 instead of size-100000/)
  assert.equal((await cidsAt(world)).size, 2)

  await follow(problem.help[0]?.text ?? '', world.kubo(1))
  assert.equal((await cidsAt(world)).size, 1)

  await follow('"ipfs config --json Import.UnixFSRawLeaves false"', world.kubo(1))
  const note = await until('advice', async () => (await client.overview()).notes?.find(text => text.includes('--cid-version')), 90_000)
  await untilEnded(client, 'kubo-import-differs')
  assert.deepEqual([(await cidsAt(world)).size, (await cidsAt(world, 'cid-version=1')).size], [1, 2])
  await follow(note, world.kubo(1))
  assert.equal((await cidsAt(world, 'cid-version=1')).size, 1)
})
