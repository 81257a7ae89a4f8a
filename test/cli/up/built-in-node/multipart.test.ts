import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { formPartsOf } from '../../../../cli/up/built-in-node/multipart.ts'
import { Random } from '../../../sim/random.ts'

const boundary = 'abc'

test('files come out as they were sent, however the bytes are cut into pieces', async () => {
  const seed = 5
  const random = new Random(seed)
  for (let round = 0; round < 500; round++) {
    // Contents are full of what looks like the beginning of a boundary.
    const sent = Array.from({ length: random.below(5) }, (_, number) => ({
      name: `folder/file ${number}+ä"`,
      type: random.pick(['application/octet-stream', 'application/x-directory']),
      text: Array.from({ length: random.below(8) }, () => random.pick(['\r\n--ab', '\r\n--', '\r', '\n', '-', 'x', '--ab'])).join('')
    }))
    const parts = await readForm(pieces(formOf(sent), random))
    assert.deepEqual(parts, sent, `seed ${seed}, round ${round}`)
  }
})

test('a form may be cut at any two places, and an upload that ends at any place before its last boundary is refused', async () => {
  const sent = ['\r\n--ab', '', '-'].map((text, number) => ({ name: `${number}`, type: 'a/b', text }))
  const form = formOf(sent)
  for (let at = 1; at < form.length; at++) {
    for (const length of [1, 2, 3, 7])
      assert.deepEqual(await readForm([form.subarray(0, at), form.subarray(at, at + length), form.subarray(at + length)]), sent, `${at}`)
    if (at < form.length - 2) await assert.rejects(readForm([form.subarray(0, at)]), /unexpected EOF$/, `${at}`)
  }
})

test('no part is skipped, whatever its Content-Disposition is', async () => {
  const heads = ['Content-Disposition: file; filename="ä"', 'Content-Disposition: form-data; name="file"', 'Content-Type: a/b; c=d']
  const form = `${heads.map(head => `--${boundary}\r\n${head}\r\n\r\nx\r\n`).join('')}--${boundary}--`
  assert.deepEqual(await readForm([Buffer.from(form)]), [
    { name: 'ä', type: '', text: 'x' },
    { name: '', type: '', text: 'x' },
    { name: '', type: 'a/b', text: 'x' }
  ])
  await assert.rejects(readForm([Buffer.from(`--${boundary}\r\n${heads[0]}\r\n${form}`)]), /the head of a file has no end/)
})

test('the request is read only as far as the caller has come', async () => {
  const part = formOf([{ name: 'a', type: 'a/b', text: 'x' }]).subarray(0, -`--${boundary}--\r\n`.length)
  let sent = 0
  const request = {
    headers: { 'content-type': `multipart/form-data; boundary=${boundary}` },
    async *[Symbol.asyncIterator]() {
      while (++sent < 1_000) yield part
    }
  }
  let read = 0
  for await (const _ of formPartsOf(request as unknown as IncomingMessage)) if (++read === 10) break
  assert.equal(sent, 10)
})

test('names are cleaned like paths', async () => {
  const names = ['/a//b/', './a/../b', '../../etc', '', '.']
  const parts = await readForm([formOf(names.map(name => ({ name, type: 'text/plain', text: '' })))])
  assert.deepEqual(
    parts.map(({ name }) => name),
    ['a/b', 'b', 'etc', '', '']
  )
})

test('what is no form, or ends early, is refused with the reason', async () => {
  const whole = formOf([{ name: 'a', type: 'text/plain', text: 'content' }])
  await assert.rejects(readForm([whole.subarray(0, -4)]), /^RpcError: unexpected EOF|unexpected EOF$/)
  await assert.rejects(readForm([Buffer.concat([whole.subarray(0, 20), Buffer.alloc(100_000, 'x')])]), /the head of a file is too long/)
  await assert.rejects(readForm([whole], 'application/json'), /file argument 'path' is required/)
  await assert.rejects(readForm([whole], 'multipart/form-data'), /no multipart boundary/)
})

interface SentFile {
  readonly name: string
  readonly type: string
  readonly text: string
}

function formOf(files: readonly SentFile[]): Buffer {
  const parts = files.map(({ name, type, text }) => {
    const disposition = `Content-Disposition: form-data; name="file"; filename="${encodeURIComponent(name)}"`
    return `--${boundary}\r\n${disposition}\r\nContent-Type: ${type}\r\n\r\n${text}\r\n`
  })
  return Buffer.from(`${parts.join('')}--${boundary}--\r\n`)
}

function pieces(form: Buffer, random: Random): Buffer[] {
  const found: Buffer[] = []
  for (let at = 0; at < form.length;) {
    const end = at + random.between(1, 40)
    found.push(form.subarray(at, end))
    at = end
  }
  return found
}

async function readForm(chunks: readonly Buffer[], type = `multipart/form-data; boundary=${boundary}`): Promise<SentFile[]> {
  const request = Object.assign(Readable.from(chunks), { headers: { 'content-type': type } }) as unknown as IncomingMessage
  const files: SentFile[] = []
  for await (const { name, type, body } of formPartsOf(request))
    files.push({ name, type, text: Buffer.concat(await Array.fromAsync(body)).toString() })
  return files
}
