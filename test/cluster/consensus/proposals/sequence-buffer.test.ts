import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SequenceBuffer } from '../../../../cluster/consensus/proposals/sequence-buffer.ts'
import fc from '../../../support/fast-check.ts'

test('a value is found by its number until it is taken, whatever goes before it', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(40), { freq: 2 }), { maxLength: 200 }), steps => {
      const numbered = new SequenceBuffer<string>()
      const model = new Map<number, string>()
      let next = 1
      for (const taken of steps) {
        if (taken === null) {
          assert.equal(numbered.next, next)
          assert.equal(numbered.add(`value ${next}`), next)
          model.set(next, `value ${next++}`)
        } else {
          assert.equal(numbered.take(taken), model.get(taken))
          model.delete(taken)
        }
        assert.equal(numbered.size, model.size)
        assert.equal(numbered.first, model.keys().next().value ?? next)
        assert.deepEqual(numbered.all(), [...model.values()])
        for (let number = 0; number <= next; number++) assert.equal(numbered.get(number), model.get(number))
      }
    })
  )
})
