/** The shipped script and `flotilla up` set up syncing alike, in the repository of a real Kubo. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { prepareKubo } from '../../cli/up/local-kubo.ts'
import { syncChoiceKey, syncScript } from '../../src/kubo/datastore.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'

// Covers: src/kubo, cli/up, docs/production

// Evidence for: All machines lose power
for (const way of ['the script', 'flotilla up'])
  test(`${way} makes an older repository sync, changes nothing else, and keeps to an opt-out`, async () => {
    await using kubo = await TestKubo.prepare()
    const env = { ...process.env, KUBO: await kuboProgram(), IPFS_PATH: kubo.folder }
    const sh = (script: string) => execFileSync('sh', ['-ec', `ipfs() { "$KUBO" "$@"; }; ${script}`], { env })
    const apply = async () => (way === 'the script' ? sh(syncScript) : prepareKubo(env.KUBO, kubo.folder, kubo))
    const config = () => JSON.parse(readFileSync(join(kubo.folder, 'config'), 'utf8'))
    const measured = ({ mountpoint, ...child }: { mountpoint: string }) => ({ mountpoint, type: 'measure', prefix: 'old', child })
    const spec = { type: 'mount', mounts: config().Datastore.Spec.mounts.map(measured) }
    sh(`ipfs config --json Datastore.Spec '${JSON.stringify(spec)}'; ipfs config --json Plugins.Plugins.other '{"Config":{"sync":false}}'`)
    const expected = config()
    expected.Datastore.Spec.mounts[0].child.sync = true
    await apply()
    assert.deepEqual(config(), expected)

    sh(`ipfs config --json ${syncChoiceKey} false`)
    await apply()
    assert.equal(config().Datastore.Spec.mounts[0].child.sync, false)
  })
