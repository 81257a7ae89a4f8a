/** `tracker/scrub/scrub-passes.test.ts` and `e2e/copy-checker.test.ts` cover the usual blocks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CopyChecker } from '../../../cluster/kubo/copy-checker.ts'
import { blockCidOf, rawCodec, withCodec } from '../../../src/blocks/cids.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { testCid } from '../../support/cids.ts'
import { blockOf, Dags } from '../../support/dags.ts'

const bytes = Buffer.from('of a later Kubo')

for (const [what, block] of [
  ['codec', blockOf(bytes, 0x7f)],
  ['hash function', { cid: blockCidOf(withCodec(rawCodec, Uint8Array.of(0x7f, 32, ...new Uint8Array(32)))), bytes }]
] as const)
  test(`a block with an unknown ${what} is no damage, and Kubo says whether all below it is there`, async () => {
    const dags = new Dags()
    const pin = { cid: dags.node([dags.add(block)]), mode: 'recursive' } as const
    let error: Error | undefined
    const checker = new CopyChecker({
      measure: async ({ cid }) => (error && cid === block.cid ? Promise.reject(error) : 0),
      batches: {
        getOversized: () => assert.fail(),
        async *readEach(cids) {
          for (const cid of cids) yield { cid, bytes: dags.blocks.get(cid) ?? assert.fail() }
        }
      }
    })
    assert.deepEqual(await Array.fromAsync(checker.verdicts([pin])), [{ pin, damage: null }])
    error = new KuboError(200, `ipld: could not find ${testCid(1)}`)
    assert.deepEqual(await Array.fromAsync(checker.verdicts([pin])), [
      { pin, damage: { code: 'bad_block', text: `block ${testCid(1)} is missing` } }
    ])
  })
