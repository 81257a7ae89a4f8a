import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { testCid } from '../../../support/cids.ts'
import { CommandHost } from '../../../support/command-host.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { openTestServer } from '../../../support/rest.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const cid = testCid(1)
const hint = `Kubo keeps a manual pin of its own on peer-1: "ipfs pin rm ${cid}" there removes it, and "flotilla pin add ${cid}" pins it in the cluster\n`

test('commands name the Kubo that keeps a manual pin for as long as it does, also while another peer is down', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const { pins } = cluster.member(1).kubo
  pins.set(cid, { mode: 'recursive', name: 'mine' })
  await cluster.pin(cid)
  await cluster.settled()
  await cluster.member(2).stop()
  // The cluster's own copy stays in this Kubo, and must not be taken for a manual pin.
  cluster.member(0).kubo.faults.set(`pin/rm ${cid}`, { type: 'error', message: 'busy' })
  for (const words of [['pin', 'rm'], ['status'], ['pin', 'explain']]) {
    const { code, err } = await host.run([...words, cid])
    assert.deepEqual([code, err], [0, hint])
  }
  for (const words of ['update', 'edit --name x', 'ls', 'rm', 'requests', 'recover', 'cancel']) {
    const { code, err } = await host.run(['pin', ...words.split(' '), cid, ...(words === 'update' ? [testCid(2)] : [])])
    assert.deepEqual([code, err], [1, `flotilla: pin is not part of the pinset, but ${hint}`], words)
  }
  pins.delete(cid)
  assert.equal((await host.run(['status', cid])).err, '')
})

test('a customer learns nothing about a manual pin', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const { token } = await cluster.addToken('a', { prefix: 'a/' })
  await using customer = new FlotillaClient({ address: server.url, token: token.reveal() })
  cluster.member(0).kubo.pins.set(cid, { mode: 'direct', name: '' })
  assert.deepEqual((await cluster.status(cid, { manual: true })).manualPinPeers, [peerIds[0]])
  assert.equal((await customer.status(cid, { manual: true })).manualPinPeers, undefined)
})
