import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CidPage, PinTally } from '../../../cluster/copies/cid-pages.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'

const cids = Array.from({ length: 24_000 }, (_, number) => ({ cid: inline(`${number}`), bytes: cidBytes(inline(`${number}`)) }))
  .sort((one, other) => Buffer.compare(one.bytes, other.bytes))
  .map(({ cid }) => cid)

for (const [step, isRead] of [
  [10, false],
  [2, true]
] as const)
  test(`${cids.length / step} pins are listed in order, ${isRead ? 'by' : 'without'} reading the others`, async () => {
    const wanted = new Set(cids.filter((_, at) => at % step === 0))
    const found = new PinTally()
    for (const cid of wanted) found.add(cid)
    let hasRead = false
    async function* candidates(after: Cid | undefined) {
      hasRead = true
      for (const cid of cids.slice(after === undefined ? 0 : cids.indexOf(after) + 1)) yield { ...examplePin, cid }
    }
    const listed: Cid[] = []
    let after: Cid | null = null
    do {
      const page: CidPage = await found.page(after, { candidates, select: async pins => pins.filter(({ cid }) => wanted.has(cid)) })
      assert.equal(page.total, wanted.size)
      listed.push(...page.cids)
      after = page.next
    } while (after !== null)
    assert.deepEqual([listed, hasRead], [[...wanted], isRead])
  })
