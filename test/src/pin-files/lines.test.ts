import assert from 'node:assert/strict'
import { test } from 'node:test'
import { trailerLine } from '../../../src/api/json/fault.ts'
import { exportLine, lineBytesMax, linesOf, withoutTrailerLine } from '../../../src/pin-files/lines.ts'
import { pinsOfExport } from '../../../src/pin-files/pin-files.ts'
import fc from '../../support/fast-check.ts'
import { excessOf } from '../../support/growth.ts'
import { examplePin } from '../../support/pins.ts'
import { collect } from '../../support/stream.ts'

async function* pieces(bytes: Uint8Array, length: number): AsyncGenerator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length)
}

test('lines are the same in whatever pieces they come', async () => {
  const text = fc.array(
    fc.string({ unit: 'grapheme', maxLength: 12 }).map(line => line.replaceAll('\n', '')),
    { maxLength: 8 }
  )
  await fc.assert(
    fc.property(text, fc.integer({ min: 1, max: 20 }), fc.boolean(), async (lines, length, isEnded) => {
      const bytes = Buffer.from(lines.join('\n') + (isEnded ? '\n' : ''))
      const wanted = lines.map((line, at) => (at === 0 ? line.replace(/^\ufeff/, '') : line)).filter(line => line.trim() !== '')
      assert.deepEqual(await collect(linesOf(pieces(bytes, length))), wanted)
    })
  )
})

test('the trailers are taken from the last line, and nothing else is, in whatever pieces it comes', async () => {
  const trailers = { 'x-stream-error': 'no' }
  const long = `${'x'.repeat(70_000)}\n`
  for (const text of ['', 'a\n', 'a\nb', `${trailerLine(trailers)}\na\n`, long, `a\n${long}b\n`]) {
    for (const length of [...(text.length < 1_000 ? [1, 7] : [61]), 69_999, 70_001, 1_000_000]) {
      for (const isTold of [false, true]) {
        const bytes = Buffer.from(isTold ? `${text.replace(/([^\n])$/, '$1\n')}${trailerLine(trailers)}\n` : text)
        const left: Uint8Array[] = []
        const stream = withoutTrailerLine(pieces(bytes, length))
        let step = await stream.next()
        for (; !step.done; step = await stream.next()) left.push(step.value)
        assert.deepEqual(step.value, isTold ? trailers : undefined)
        assert.equal(Buffer.concat(left).toString(), isTold ? text.replace(/([^\n])$/, '$1\n') : text)
      }
    }
  }
})

test('an invalid pin is reported with its line number', async () => {
  const text = `${exportLine(examplePin)}\n\n${exportLine(examplePin)}oops`
  for (const length of [1, 7, 10_000]) {
    await assert.rejects(collect(pinsOfExport(pieces(Buffer.from(text), length)).pins), { message: 'line 5: it is not a JSON document' })
  }
})

test('text that is no UTF-8 is refused with its line, not stored as something else', async () => {
  const text = exportLine({ ...examplePin, name: 'Müller' })
  const saved = Buffer.concat([Buffer.from(text), Buffer.from(text, 'latin1')])
  await assert.rejects(collect(pinsOfExport(pieces(saved, 100)).pins), { message: /^line 2 is not UTF-8/ })
})

test('a file without line ends costs time by its length, and is refused at the limit of a line', async () => {
  const read = async (bytes: number) => void (await collect(linesOf(pieces(new Uint8Array(bytes).fill(97), 1 << 12))))
  assert.ok((await excessOf(read, { small: 1 << 20, factor: 8, enough: 3 })) < 3)
  await assert.rejects(read(lineBytesMax + 1), { message: 'line 1 is longer than 16 MiB' })
})
