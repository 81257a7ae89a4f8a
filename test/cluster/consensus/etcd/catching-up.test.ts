/** Mirrors that were offline, and etcds that have lost their history or their keys, or are full. */
import assert from 'node:assert/strict'
import { cp, rename, rm } from 'node:fs/promises'
import { test } from 'node:test'
import { configRow, configTable } from '../../../../cluster/features/config/config-table.ts'
import { newName } from '../../../../cluster/features/names/name-edits.ts'
import { nameTable } from '../../../../cluster/features/names/name-table.ts'
import { decodeResult, encodeOperation, type PinOperation, tableOperation } from '../../../../cluster/state/operations.ts'
import { isFault } from '../../../../src/errors.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { type EtcdPeer, EtcdPeers } from '../../../support/etcd-peers.ts'
import { examplePin } from '../../../support/pins.ts'
import { Relay } from '../../../support/relay.ts'
import { advised } from '../../../support/remedies.ts'
import { collect } from '../../../support/stream.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

const skip = withoutEtcd

async function propose({ consensus }: EtcdPeer, operation: PinOperation) {
  const { index, result } = await consensus.propose(encodeOperation(operation))
  return { index, result: decodeResult(result) }
}

async function pin(peer: EtcdPeer, name: string, metadata: Record<string, string> = {}): Promise<number> {
  const { index, result } = await propose(peer, { type: 'pin', pin: { ...examplePin, cid: inline(name), name, metadata }, basedOn: 0 })
  assert.equal(result.status, 'done')
  return index
}

const equal = (peers: EtcdPeers) => () => new Set([...peers.peers.values()].map(({ pinset }) => pinset.hash)).size === 1

test('a pin whose answer was lost, and which another client removed meanwhile, is not made again', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  await using relay = new Relay()
  let isMute = false
  let hasPassed = false
  const port = await relay.open(Number(new URL(peers.servers.endpoints[0] as string).port), {
    toServer(bytes) {
      if (!hasPassed && bytes.includes('lost answer')) isMute = hasPassed = true
      return bytes
    },
    toClient: bytes => (isMute ? Buffer.alloc(0) : bytes)
  })
  const first = await peers.start(1, { etcd: { ...peers.servers.settings, endpoints: [`http://127.0.0.1:${port}`] } })
  const second = await peers.start(2)
  await pin(first, 'before')
  const pinning = pin(first, 'lost answer')
  const cid = inline('lost answer')
  const { version } = await until('it is pinned', () => second.pinset.get(cid))
  assert.equal((await propose(second, { type: 'unpin', cid, basedOn: version })).result.status, 'done')
  isMute = false
  relay.cut().heal()
  assert.equal(await pinning, version)
  await second.consensus.readBarrier()
  assert.equal(await second.pinset.get(cid), undefined)
})

test('a peer that was away while etcd has forgotten the time between has all again, without what was removed', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const [first] = [await peers.start(1), await peers.start(2)]
  const index = await pin(first, 'removed meanwhile')
  await pin(first, 'kept')
  await peers.get(2).kill()
  await propose(first, { type: 'unpin', cid: inline('removed meanwhile'), basedOn: index })
  await pin(first, 'new')
  await peers.servers.ctl('compact', '--physical', String(first.consensus.status().applied))
  const { consensus, pinset } = await peers.start(2)
  await consensus.readBarrier()
  assert.deepEqual([pinset.count, pinset.hash], [2, first.pinset.hash])
  assert.equal(await pinset.get(inline('removed meanwhile')), undefined)
})

test('a peer that has listed everything again watches etcd while it still deletes its old pins', { skip }, async t => {
  await using peers = await EtcdPeers.open()
  const [first, away] = [await peers.start(1), await peers.start(2)]
  await pin(away, 'old')
  await away.kill()
  await pin(first, 'missed')
  await peers.servers.ctl('compact', '--physical', String(await pin(first, 'missed, too')))
  const back = await peers.start(2)
  const old = back.state.current
  const clear = old.clear.bind(old)
  const slow = Promise.withResolvers<void>()
  using _ = { [Symbol.dispose]: slow.resolve }
  t.mock.method(old, 'clear', () => slow.promise.then(clear))
  await until('it has read everything', () => back.state.current !== old)
  await pin(first, 'later')
  await until('it has the later pin', () => back.pinset.get(inline('later')))
  slow.resolve()
  await until('the old pins are gone', async () => (await collect(old.everything())).length === 0)
})

test('pins that a restored backup of etcd lacks are put back by the peers, also by one that comes later', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const [first] = [await peers.start(1), await peers.start(2)]
  const setName = (label: string, sequence: number) => {
    const name = { ...newName(label, { createdAt: 1, createdBy: '' }), sequence }
    return propose(first, tableOperation(nameTable, { label, basedOn: first.pinset.table(nameTable).byLabel(label)?.revision ?? 0, name }))
  }
  await setName('old', 1)
  const basedOn = await pin(first, 'in the backup')
  const backup = `${peers.servers.folderOf(0)}.backup`
  await peers.servers.ctl('snapshot', 'save', backup)
  await pin(first, 'after the backup')
  for (const label of ['old', 'new']) await setName(label, 2)
  const metadata = { 'pinsvc/k': '{"name":"a later owner","created":"2026-05-11T10:17:41Z"}' }
  const shared = { ...examplePin, cid: inline('in the backup'), name: 'in the backup', metadata }
  await propose(first, { type: 'pin', pin: shared, basedOn })
  const cid = inline('removed after the backup')
  const removal = {
    stamp: new Uint8Array(14),
    by: '',
    address: '',
    port: '',
    reason: 'removed',
    heldUntil: 1,
    count: 1,
    record: null
  } as const
  await propose(first, { type: 'unpin', cid, basedOn: await pin(first, 'removed after the backup'), removal })
  // A peer that has seen the pin but not its removal would put that pin back too.
  await peers.get(2).consensus.readBarrier()
  await peers.get(2).kill()
  await peers.servers.kill(0)
  await peers.servers.restore(0, backup)
  await peers.servers.begin(0)
  await until('it is followed', () => first.consensus.status().isAvailable)
  assert.ok(await first.pinset.get(inline('after the backup')))
  assert.deepEqual((await first.pinset.get(shared.cid))?.metadata, metadata)
  assert.equal((await first.pinset.trash.held(cid)).length, 1)
  // What this peer has in etcd is as old as the backup, so its first change may be refused.
  await until('changes are made again', () => pin(first, 'other history').catch(() => undefined))
  // The revisions pass that of the copy which is away, with other changes.
  for (let at = 0; at < 10; at++) await pin(first, `other history ${at}`)
  const { consensus, pinset } = await peers.start(2)
  await consensus.readBarrier()
  assert.deepEqual([pinset.count, pinset.hash], [13, first.pinset.hash])
  assert.deepEqual([pinset.table(nameTable).byLabel('old')?.sequence, pinset.table(nameTable).byLabel('new')?.sequence], [2, 2])
})

test('pins are put back also if the restored etcd has higher revisions, and has forgotten the earlier ones', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const first = await peers.start(1)
  await pin(first, 'in the backup')
  const backup = `${peers.servers.folderOf(0)}.backup`
  await peers.servers.ctl('snapshot', 'save', backup)
  await pin(first, 'after the backup')
  await first.kill()
  await peers.servers.kill(0)
  await peers.servers.restore(0, backup)
  await peers.servers.begin(0)
  // What `etcdutl snapshot restore --bump-revision --mark-compacted` does, which older versions do not have.
  let revision = 0
  while (revision <= first.consensus.status().applied)
    revision = JSON.parse(await peers.servers.ctl('put', 'elsewhere', 'x', '-w', 'json')).header.revision
  await peers.servers.ctl('compact', '--physical', String(revision))
  const again = await peers.start(1)
  await until('changes are made again', () => pin(again, 'other history').catch(() => undefined), 30_000)
  const { pinset } = await peers.start(2)
  assert.ok(await pinset.get(inline('after the backup')))
  assert.deepEqual([pinset.count, pinset.hash], [3, again.pinset.hash])
})

test('what was revoked since a backup of etcd stays revoked, and a peer that returns late undoes no later change', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  await peers.startReady(1, 2, 3)
  const limits = { expireAt: null, pinsMax: null, bytesMax: null }
  const add = (name: string, digit: string) => {
    const token = { name, hash: digit.repeat(64), may: 'pin', prefix: '', createdAt: 1, createdBy: '', ...limits } as const
    return propose(peers.get(1), { type: 'token', change: { verb: 'add', token } })
  }
  const remove = (name: string) => propose(peers.get(1), { type: 'token', change: { verb: 'remove', name } })
  const requireToken = (value: string) => {
    const basedOn = peers.get(1).pinset.table(configTable).revisionOf(configRow)
    return propose(peers.get(1), tableOperation(configTable, { key: configRow, basedOn, value: { 'flotilla.require_token': value } }))
  }
  for (const name of ['kept', 'removed', 'replaced']) await add(name, '1')
  await requireToken('false')
  const invitation = await peers.get(1).invitations.invite()
  const backup = `${peers.servers.folderOf(0)}.backup`
  await peers.servers.ctl('snapshot', 'save', backup)

  for (const name of ['removed', 'replaced']) await remove(name)
  await add('replaced', '2')
  await requireToken('true')
  await peers.get(1).invitations.revoke(invitation.id)
  const gone = peers.get(3)
  await gone.kill()
  await peers.get(1).invitations.exclude(gone.id, {})
  await peers.get(1).consensus.removeMember(gone.id)
  await peers.get(2).consensus.readBarrier()
  for (const number of [1, 2]) await peers.get(number).kill()
  await peers.servers.kill(0)
  await peers.servers.restore(0, backup)
  await peers.servers.begin(0)

  const { pinset, consensus, invitations } = await peers.start(1)
  await until('changes are made again', () => pin(peers.get(1), 'other history').catch(() => undefined), 30_000)
  const tokens = () => [...pinset.tokens.byName.values()].map(({ name, hash }) => `${name} ${hash[0]}`).sort()
  assert.deepEqual(tokens(), ['kept 1', 'replaced 2'])
  assert.deepEqual(pinset.table(configTable).get(configRow), { 'flotilla.require_token': 'true' })
  assert.deepEqual(await invitations.list(), [])
  assert.ok(!consensus.members.some(({ id }) => id === gone.id))
  await rm(peers.folderOf(3), { recursive: true })
  await assert.rejects(peers.start(3), /was removed from the cluster/)
  await peers.start(3, { invitation: await invitations.invite({ peer: gone.id }) })

  for (const name of ['kept', 'replaced']) await remove(name)
  for (const name of ['replaced', 'new']) await add(name, '3')
  const late = await peers.start(2)
  await until('the late peer follows', () => late.pinset.tokens.byName.has('new'), 30_000)
  await consensus.readBarrier()
  assert.deepEqual(tokens(), ['new 3', 'replaced 3'])
  assert.ok(consensus.members.some(({ id }) => id === gone.id))
})

test('keys that are deleted from etcd by hand unpin nothing, and the reason is reported', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const peer = await peers.start(1)
  await pin(peer, 'kept')
  await peers.servers.ctl('del', '--prefix', 'flotilla/')
  await until('it has noticed', () => !peer.consensus.status().isAvailable)
  assert.equal(peer.pinset.count, 1)
  assert.match(peer.consensus.outage().why, /gone from etcd.*keeps its pins/)
  // A peer with an empty folder founds another cluster there, which the first one does not follow.
  await peers.start(2)
  await until('it says so', () => /another cluster/.test(peer.consensus.outage().why), 15_000)
  assert.equal(peer.pinset.count, 1)
})

test('pins are put back if etcd is restored because its keys were deleted', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const peer = await peers.start(1)
  const backup = `${peers.servers.folderOf(0)}.backup`
  await peers.servers.ctl('snapshot', 'save', backup)
  await pin(peer, 'after the backup')
  await peers.servers.ctl('del', '--prefix', 'flotilla/')
  await until('it has noticed', () => /gone from etcd/.test(peer.consensus.outage().why))
  await peers.servers.kill(0)
  await peers.servers.restore(0, backup)
  await peers.servers.begin(0)
  await until('it is followed', () => peer.consensus.status().isAvailable, 30_000)
  assert.ok(await peer.pinset.get(inline('after the backup')))
})

test('what this version cannot read in etcd is reported, changes nothing, and is forgotten once it is gone', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const peer = await peers.start(1)
  await pin(peer, 'kept')
  await peers.servers.ctl('put', 'flotilla/state/from-a-later-version', 'x')
  await until('it is told', () => /later-version.*upgrade this peer/.test(peer.consensus.outage().why))
  assert.equal(peer.pinset.count, 1)
  await peers.servers.ctl('del', 'flotilla/state/from-a-later-version')
  await until('it goes on', () => peer.consensus.status().isAvailable, 20_000)
  await pin(peer, 'new')
})

test('while etcd is full, pins are removed but not made, all peers see it, and nothing that was answered is lost', { skip }, async () => {
  await using peers = await EtcdPeers.open({ words: ['--quota-backend-bytes', String(16 << 20)] })
  const [first, second] = [await peers.start(1), await peers.start(2)]
  const made = new Map<string, number>()
  const long = 'x'.repeat(100_000)
  await assert.rejects(
    async () => {
      for (let at = 0; at < 400; at++) made.set(`pin ${at}`, await pin(first, `pin ${at}`, { long }))
    },
    error => isFault(error, 'overloaded') && /etcd is full.*unpinning works/.test(error.message)
  )
  const advice = first.consensus.status().limitation ?? ''
  assert.match(advice, /etcdctl compact.*defrag.*alarm disarm/)
  await until('one that changes nothing knows it, too', () => second.consensus.status().limitation)
  await assert.doesNotReject(second.consensus.probeEtcd({}), 'removals work, so changes do not count as stalled')
  const names = [...made.keys()]
  for (const name of names.splice(0, 5)) {
    const { result } = await propose(second, { type: 'unpin', cid: inline(name), basedOn: made.get(name) ?? 0 })
    assert.equal(result.status, 'done')
    await first.consensus.readBarrier()
    assert.equal(await first.pinset.get(inline(name)), undefined, 'a linearizable read sees the removal')
  }
  for (const name of names) assert.ok(await second.pinset.get(inline(name)), name)
  await until('one state', equal(peers))
  const gone = await Promise.all(
    names
      .slice(0, 20)
      .map((name, at) => propose([first, second][at % 2] as EtcdPeer, { type: 'unpin', cid: inline(name), basedOn: made.get(name) ?? 0 }))
  )
  assert.ok(gone.every(({ result }) => result.status === 'done'))
  const follow = (command: string, values = {}) => peers.servers.ctl(...advised(advice, `etcdctl ${command}`, values))
  const [, REVISION] = /"revision":(\d+)/.exec(await follow('endpoint status')) ?? []
  await follow('compact', { REVISION })
  await follow('defrag')
  await follow('alarm')
  // A peer whose lease ended in a full etcd asks for another one twice a second.
  for (const peer of [first, second]) await until('there is room', () => pin(peer, `room again for ${peer.id}`).catch(() => undefined))
  assert.equal(first.consensus.status().limitation, undefined)
  await until('one state', equal(peers))
})

test('a peer that is restored from an older disk catches up, and puts back no pin that was removed since', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const [first, second] = [await peers.start(1), await peers.start(2)]
  const folder = peers.folderOf(2)
  const index = await pin(second, 'removed')
  await cp(folder, `${folder}-image`, { recursive: true })
  await propose(second, { type: 'unpin', cid: inline('removed'), basedOn: index })
  await pin(second, 'forgotten')
  await second.kill()
  await rm(folder, { recursive: true })
  await rename(`${folder}-image`, folder)

  const restored = await peers.start(2)
  await until('it has reached etcd', () => restored.consensus.status().isAvailable)
  await pin(restored, 'new')

  await first.consensus.readBarrier()
  assert.deepEqual([restored.pinset.count, restored.pinset.hash], [2, first.pinset.hash])
})
