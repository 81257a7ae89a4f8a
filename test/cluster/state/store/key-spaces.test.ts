/** One of two spaces holds the state. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { KeySpaces } from '../../../../cluster/state/store/key-spaces.ts'
import { key, prefixRange } from '../../../../cluster/state/store/keys.ts'
import { openStore } from '../../../../cluster/state/store/open-store.ts'
import type { Rows, Store, WriteOp } from '../../../../cluster/state/store/store.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const put = (name: string, value: string): WriteOp => ({ type: 'put', key: key(name), value: bytes(value) })

async function listed(state: Pick<Rows, 'rows'>, prefix: string): Promise<string> {
  const found: string[] = []
  for await (const [row, value] of state.rows(prefixRange(prefix))) found.push(`${Buffer.from(row)}=${Buffer.from(value)}`)
  return found.join(' ')
}

// Evidence for: RS33; RS35
test('a snapshot is written to the spare space unseen, replaces the state by one row, and stays after a restart', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-spaces-'))
  try {
    {
      await using store = await openStore(folder, { engine: 'leveldb' })
      const state = await KeySpaces.open(store)
      await store.write([...state.current.writes([put('s/a', 'old')]), ...state.spare.writes([put('s/b', 'new')])], { sync: false })
      assert.deepEqual([await listed(state, 's/'), await state.get(key('s/b'))], ['s/a=old', undefined])
      await store.write([state.choice()], { sync: true })
      assert.equal(await listed(state, 's/'), 's/a=old', 'reads go on as they began')
      state.exchange()
      assert.equal(await listed(state, 's/'), 's/b=new')
      await state.spare.clear()
    }
    await using store = await openStore(folder, { engine: 'leveldb' })
    const state = await KeySpaces.open(store)
    assert.deepEqual([await listed(state, 's/'), await listed(state.spare, 's/')], ['s/b=new', ''])
    await store.write([state.choice()], { sync: true })
    assert.equal(await listed(await KeySpaces.open(store), 's/'), '', 'and back')
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('a read that is overtaken by the exchange answers from the new state, not from what is being cleared', async () => {
  const gate = Promise.withResolvers<void>()
  const asked: string[] = []
  const store = {
    async get(row: Uint8Array) {
      const name = Buffer.from(row).toString()
      if (name === 'm/space') return undefined
      asked.push(name)
      if (asked.length > 1) return bytes('new')
      await gate.promise
      return undefined
    }
  } as Pick<Store, 'get'> as Store
  const state = await KeySpaces.open(store)
  const value = state.get(key('s/a'))
  state.exchange()
  gate.resolve()
  assert.deepEqual([String(Buffer.from((await value) ?? [])), asked], ['new', ['0/s/a', '1/s/a']])
})
