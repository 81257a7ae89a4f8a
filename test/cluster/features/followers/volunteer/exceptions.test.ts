import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOfCid } from '../../../../../cluster/features/followers/format/list-format.ts'
import { Exceptions } from '../../../../../cluster/features/followers/volunteer/exceptions.ts'
import { parseCid } from '../../../../../src/text/codec.ts'
import { testCid } from '../../../../support/cids.ts'
import { MemoryLists } from '../../../../support/memory-list.ts'

const v0 = parseCid('QmbWqxBEKC3P8tqsKc98xmWNzrzDtRLMiMPL8wBuTGsMnR')
const v1 = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
const books = Array.from({ length: 100 }, (_, number) => ({ cid: testCid(number), size: 1, name: `books/${number}` }))

test('an exception names a pin in every spelling, and in both versions of its CID', async () => {
  const lists = new MemoryLists()
  for (const cid of [v0, v1]) {
    const list = await lists.of([...books, { cid, size: 1, name: '' }])
    for (const text of [v0, v1, `/ipfs/${v0}`, `ipfs://${v1}`, `https://gw.example/ipfs/${v0}?x`, `https://${v1}.ipfs.gw.example/`]) {
      const exceptions = new Exceptions([text])
      await exceptions.match(list, lists)
      const found = Array.from({ length: list.count }, (_, at) => at).filter(at => exceptions.has(at))
      assert.deepEqual(found, [list.positionOf(keyOfCid(cid))], text)
    }
  }
})

test('each exception says what it matches, or why it has no effect', async () => {
  const lists = new MemoryLists()
  const statusOf = async (pins: typeof books, ...texts: string[]) => {
    const exceptions = new Exceptions(texts)
    await exceptions.match(await lists.of(pins), lists)
    return exceptions.status(cid => cid === testCid(2)).map(({ pins, problem }) => `${pins} ${problem}`.trim())
  }
  assert.deepEqual(await statusOf(books, 'books/1', 'films', testCid(1), testCid(2), v0), [
    '11',
    '0 no name in the list contains it',
    '1',
    '1 you hold the pin for another list, too',
    '0 the list has no such pin, and a file inside a pin cannot be left out alone'
  ])
  const unnamed = books.map(pin => ({ ...pin, name: '' }))
  assert.deepEqual(await statusOf(unnamed, 'books'), ['0 it is no CID, and the list has no names'])
})

test('a pin that is renamed to an excepted name is found, by reading only its shard', async () => {
  const lists = new MemoryLists()
  const exceptions = new Exceptions(['films'])
  await exceptions.match(await lists.of(books), lists)
  const next = await lists.of(books.map(pin => (pin.cid === testCid(7) ? { ...pin, name: 'films/7' } : pin)))
  lists.reads = 0
  await exceptions.match(next, lists)
  assert.deepEqual([exceptions.has(next.positionOf(keyOfCid(testCid(7)))), lists.reads], [true, 1])
})
