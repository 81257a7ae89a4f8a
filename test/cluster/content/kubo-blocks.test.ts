/** The side of a holder that is offered blocks. `block-transfer.test.ts` has reads and writes. */
import assert from 'node:assert/strict'
import { duplexPair } from 'node:stream'
import { test } from 'node:test'
import { KuboBlocks, type KuboBlocksParts } from '../../../cluster/content/kubo-blocks.ts'
import type { Accept } from '../../../cluster/net/carrier.ts'
import type { CarrierStream } from '../../../cluster/net/carrier-stream.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import { blockOf } from '../../support/dags.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { until } from '../../support/until.ts'

/** An offer of one block, which reaches the holder only as far as the test passes it on. */
async function offerSlowly() {
  const tasks = new Tasks((_name, error) => assert.fail(String(error)))
  const [[sending, sent], [passing, receiving]] = [duplexPair(), duplexPair()]
  const steps: string[] = []
  let accept: Accept | undefined
  const blocks = new KuboBlocks({
    tasks,
    clock: new ManualClock(),
    carrier: { open: async () => sending, serve: (_: string, given: Accept) => void (accept = given) },
    guard: { requireSource: async () => {} },
    requireState() {},
    bitswap: { supply: async () => void steps.push('written') },
    tracker: {
      expectBlocks() {
        steps.push('expected')
        const end = () => steps.at(-1) === 'ended' || steps.push('ended')
        return { fetching: [], onStored: () => steps.push('stored'), [Symbol.dispose]: end }
      }
    }
  } as unknown as KuboBlocksParts)
  blocks.start()
  await accept?.(receiving as CarrierStream, { from: 'a' as PeerId, signal: tasks.signal })
  const block = blockOf(Buffer.alloc(10_000))
  void blocks.offer('b' as PeerId, [{ root: block.cid, blocks: [block] }], tasks).catch(() => {})
  await until('the offer is sent', () => sent.readableLength > block.bytes.length)
  const bytes: Buffer = sent.read()
  passing.write(bytes.subarray(0, 5_000))
  await until('the blocks are expected', () => steps.length > 0)
  return { steps, passRest: () => passing.write(bytes.subarray(5_000)), breakOff: () => receiving.destroy() }
}

test('the pins of an offer wait for its blocks from its first bytes on, until they are stored', async () => {
  const { steps, passRest } = await offerSlowly()
  assert.deepEqual(steps, ['expected'])
  passRest()
  await until('the wait has ended', () => steps.includes('ended'))
  assert.deepEqual(steps, ['expected', 'written', 'stored', 'ended'])
})

test('an offer that breaks off ends the wait, and counts as not stored', async () => {
  const { steps, breakOff } = await offerSlowly()
  breakOff()
  await until('the wait has ended', () => steps.includes('ended'))
  assert.deepEqual(steps, ['expected', 'ended'])
})
