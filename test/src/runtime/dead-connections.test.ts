import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { DeadConnections, inodeOf } from '../../../src/runtime/dead-connections.ts'

const skip = process.platform !== 'linux' && 'only Linux has these tables'

/** Checks a real socket once for each count, which is put into its real row. @returns the number of the check that ends it */
async function deadAt(column: 'retransmissions' | 'probes', counts: readonly number[]): Promise<number | undefined> {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  await using socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  await once(socket, 'connect')
  socket.on('error', () => {})
  const rows = (await readFile('/proc/net/tcp', 'latin1')).split('\n').map(line => line.trim().split(/ +/))
  const row = rows.find(fields => fields[9] === String(inodeOf(socket))) ?? assert.fail('the socket is not in the table')
  let table = ''
  let isDead = false
  const connections = new DeadConnections(async () => table)
  connections.watch(socket, () => (isDead = true))
  for (const [at, count] of counts.entries()) {
    table = (column === 'probes' ? row.with(8, String(count)) : row.with(6, count.toString(16).padStart(8, '0'))).join('  ')
    await connections.check()
    if (isDead) return at + 1
  }
  return undefined
}

const vanished = [5, 6, 7, 7, 7, 8, 8, 8, 9, 10, 10, 11]

test('a connection ends once its packets have had no answer for twelve checks', { skip }, async () => {
  assert.equal(await deadAt('retransmissions', [0, 0, ...vanished]), 14)
  assert.equal(await deadAt('probes', vanished), 12)
})

test('a connection stays if a packet is answered now and then, or if few are lost', { skip }, async () => {
  const almost = vanished.slice(0, -1)
  assert.equal(await deadAt('retransmissions', [...almost, 0, ...almost, 3, ...almost]), undefined)
  assert.equal(await deadAt('probes', Array(30).fill(2)), undefined)
})
