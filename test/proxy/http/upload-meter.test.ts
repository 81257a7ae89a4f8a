import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MeteredUpload, UploadMeter } from '../../../proxy/http/upload-meter.ts'
import { refused } from '../../../src/errors.ts'

const formOf = (...parts: (readonly [name: string, content: string])[]) =>
  `${parts.map(([name, content]) => `--edge\r\nContent-Disposition: form-data; name="file"; filename="${name}"\r\n\r\n${content}\r\n`).join('')}--edge--\r\n`

/** The bytes that each entry is charged, if the form arrives in pieces of `step` bytes. */
function charged(form: string, { step = form.length, ...upload }: Partial<MeteredUpload> & { step?: number } = {}): number[] {
  const entries = [0]
  const limit = { charge: (bytes: number) => void entries.push((entries.pop() ?? 0) + bytes), nextEntry: () => void entries.push(0) }
  const meter = new UploadMeter(limit, { command: 'add', chunkers: [], boundary: 'edge', ...upload })
  for (let at = 0; at < form.length; at += step) assert.ok(meter.read(Buffer.from(form.slice(at, at + step))))
  return entries.filter(Boolean)
}

test('content and links count by file or folder, and the framing does not, however the form is cut', () => {
  const form = formOf(['one', 'a\r\n--edg\r\n\r\nb'], ['site', ''], ['site%2Fa', '12345'], ['site%2Fb', '123'], ['two', '1'])
  for (let step = 1; step <= form.length; step++) assert.deepEqual(charged(form, { step }), [13, 3 * 40 + 8, 40 + 1])
})

test('long names, tiny chunks and a body that is no form count with what they can store', () => {
  assert.ok(Number(charged(formOf(['n'.repeat(10_000), '']))) > 9_000)
  assert.deepEqual(charged(formOf(['a', '1234567890']), { chunkers: ['size-1'] }), [410])
  assert.deepEqual(charged(formOf(['a', '1234567890']), { chunkers: ['size-262144'] }), [10])
  assert.deepEqual(charged('1234567890', { boundary: undefined }), [10])
})

test('after a refusal nothing passes', () => {
  const answers = [refused('too much')]
  const meter = new UploadMeter({ charge: () => answers.pop(), nextEntry: () => {} }, { command: 'add', chunkers: [], boundary: 'edge' })
  assert.deepEqual([meter.read(Buffer.from(formOf(['a', '1']))), meter.read(Buffer.from('more'))], [false, false])
  assert.equal(meter.refusal?.message, 'too much')
})
