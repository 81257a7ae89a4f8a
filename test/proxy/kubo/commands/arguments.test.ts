import assert from 'node:assert/strict'
import { test } from 'node:test'
import { argumentsOfBody, formOf } from '../../../../proxy/kubo/commands/arguments.ts'
import fc from '../../../support/fast-check.ts'

/** A request whose body comes in these pieces. */
function request(pieces: readonly (string | Buffer)[]) {
  return {
    async *body() {
      for (const piece of pieces) yield Buffer.from(piece as string)
    }
  }
}

const form = (content: string) => `--B\r\nContent-Disposition: form-data; name="file"\r\n\r\n${content}\r\n--B--\r\n`

test('what a request says of its body', () => {
  assert.equal(formOf([]), 'none')
  assert.equal(formOf(['Content-Type', 'application/x-www-form-urlencoded']), 'none')
  assert.equal(formOf(['Content-Type', 'multipart/form-data']), 'broken')
  assert.deepEqual(formOf(['content-type', 'Multipart/Form-Data; charset=x; boundary="a b"']), { boundary: 'a b' })
  assert.deepEqual(formOf(['Content-Type', 'multipart/form-data; boundary=B; x=y']), { boundary: 'B' })
})

test('one argument a line, whatever ends the lines, also an empty one', async () => {
  const read = (content: string) => argumentsOfBody(request([form(content)]), 'B')
  assert.deepEqual(await read('a\nb\r\n\nc'), ['a', 'b', '', 'c'])
  assert.deepEqual(await read('a\n'), ['a'])
  assert.deepEqual(await read(''), [])
  assert.deepEqual(await argumentsOfBody(request(['no form at all']), 'B'), [])
  // Only the first part counts, as for Kubo.
  assert.deepEqual(await read('a\r\n--B\r\nContent-Disposition: form-data; name="file"\r\n\r\nb'), ['a'])
})

test('in whatever pieces the body comes', async () => {
  const args = fc.array(fc.stringMatching(/^[a-zA-Z0-9/]{1,20}$/), { minLength: 1, maxLength: 10 })
  await fc.assert(
    fc.property(args, fc.integer({ min: 1, max: 40 }), async (args, size) => {
      const body = Buffer.from(form(args.join('\n')))
      const pieces = Array.from({ length: Math.ceil(body.length / size) }, (_, at) => body.subarray(at * size, (at + 1) * size))
      assert.deepEqual(await argumentsOfBody(request(pieces), 'B'), args)
    })
  )
})

test('a body that does not end is refused', async () => {
  const mebibyte = Buffer.alloc(1 << 20, 'x')
  const endless = request(Array.from({ length: 17 }, () => mebibyte))
  await assert.rejects(argumentsOfBody(endless, 'B'), /too many arguments/)
})
