import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { addressOf, HandshakeSlots } from '../../../cluster/net/slots.ts'
import { memberOf, openNetwork, placeOf } from '../../support/network.ts'
import { until } from '../../support/until.ts'

test('a member gets in beside silent connections that come again and again', async () => {
  await using member = await openNetwork()
  await using peer = await openNetwork()
  const { port } = placeOf(peer)
  const sockets = new Set<Socket>()
  let isOver = false
  let opened = 0
  // Silent, and back as soon as it is sent away, four hundred times at most.
  const occupy = (): void => {
    if (isOver || opened++ >= 400) return
    const socket = connect({ host: '127.0.0.1', port })
    sockets.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => {
      sockets.delete(socket)
      setTimeout(occupy, 20)
    })
  }
  for (let count = 0; count < 120; count++) occupy()
  try {
    await until('they are there', () => [...sockets].filter(({ readyState }) => readyState === 'open').length >= 60)
    // After a restart a member may have an address that nobody knows yet: then it has to dial.
    peer.setMembers([{ id: member.self, addresses: [] }])
    member.setMembers([memberOf(peer)])
    await until('the member has its link', () => member.isConnected(peer.self))
    assert.ok(sockets.size >= 50, 'the member did not have to wait for the silent connections to time out')
  } finally {
    isOver = true
    for (const socket of sockets) socket.destroy()
  }
})

test('a connection that does not prove the secret is closed', async () => {
  await using peer = await openNetwork()
  const socket = connect({ host: '127.0.0.1', port: placeOf(peer).port })
  const { promise, resolve } = Promise.withResolvers<void>()
  socket
    .on('error', () => {})
    .once('close', () => resolve())
    .resume()
  await promise
})

test('one address has a bounded number of slots, and the connection that was silent for longest is evicted', () => {
  const slots = new HandshakeSlots(() => false)
  const closed: number[] = []
  for (let number = 0; number < 100; number++) slots.take('one', () => closed.push(number))
  assert.equal(slots.taken, 64)
  assert.deepEqual(
    closed,
    Array.from({ length: 36 }, (_, number) => number)
  )
})

test('many addresses together leave slots for members, and a member gets one even then', () => {
  const slots = new HandshakeSlots(address => address.startsWith('member'))
  const closed: string[] = []
  const take = (address: string) => slots.take(address, () => closed.push(address))
  for (let number = 0; number < 1_000; number++) take(`stranger ${number}`)
  assert.equal(slots.taken, 192)
  closed.length = 0
  for (let number = 0; number < 64; number++) take(`member ${number}`)
  assert.deepEqual(closed, [], 'they had places of their own')
  const last = take('member 64')
  assert.equal(closed.length, 1)
  assert.match(closed[0] ?? '', /^stranger/)
  last.free()
  assert.equal(slots.taken, 255)
})

test('a connection whose other side has shown the secret is not evicted by idle connections', () => {
  const slots = new HandshakeSlots(() => false)
  let isClosed = false
  const slot = slots.take('one', () => {
    isClosed = true
  })
  slot.proven()
  for (let number = 0; number < 1_000; number++) slots.take('one', () => {})
  assert.equal(isClosed, false)
  slot.free()
  assert.equal(slots.taken, 64)
})

test('an address is that of a host: all of an IPv6 network are one', () => {
  const of = (text: string) => addressOf(multiaddr(text).bytes)
  assert.equal(of('/ip4/10.0.0.1/tcp/1'), of('/ip4/10.0.0.1/tcp/2'))
  assert.notEqual(of('/ip4/10.0.0.1/tcp/1'), of('/ip4/10.0.0.2/tcp/1'))
  assert.equal(of('/ip6/2001:db8::1/tcp/1'), of('/ip6/2001:db8::ffff:2/tcp/1'))
  assert.notEqual(of('/ip6/2001:db8::1/tcp/1'), of('/ip6/2001:db8:0:1::1/tcp/1'))
  assert.equal(of('/dns/peer/tcp/1'), undefined)
})
