/** Operations of every type that 0.3.0 has. Applied in this order, each at the index of its position from 1, none is a conflict. */
import { backupTable } from '../../cluster/features/backup/backup-table.ts'
import { balanceTable } from '../../cluster/features/balance/balance-table.ts'
import { type AgreedPublication, publicationTable, type SignedList } from '../../cluster/features/followers/publication-table.ts'
import { type AgreedName, nameTable } from '../../cluster/features/names/name-table.ts'
import { denyTable } from '../../cluster/features/takedown/deny-table.ts'
import { type PinOperation, type SingleChange, tableOperation } from '../../cluster/state/operations.ts'
import { recordOf } from '../../cluster/state/record.ts'
import type { AgreedToken } from '../../cluster/state/tables/tokens.ts'
import type { Removal } from '../../cluster/state/tables/trash.ts'
import { Secret } from '../../src/secret.ts'
import { cidBytes, multihashOf } from '../../src/text/codec.ts'
import type { IpfsPath, PeerId } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { examplePin } from '../support/pins.ts'

const cid = testCid(1)
const peer = 'peerA' as PeerId
const hash = 'a'.repeat(64)
const bytes = new Uint8Array(32).fill(7)
const callId = bytes.subarray(0, 16)
const pinOf = (number: number) => ({ type: 'pin', pin: { ...examplePin, cid: testCid(number), version: 0 }, basedOn: 0 }) as const
const unpinOf = (number: number, basedOn: number): SingleChange => ({ type: 'unpin', cid: testCid(number), basedOn })
const stamp = new Uint8Array(14).fill(1, 4)
const removal: Removal = { stamp, by: 'ann', address: '::1', port: 'rest', reason: 'removed', heldUntil: 9, count: 1, record: null }
const token: AgreedToken = {
  name: 'ann',
  hash,
  may: 'pin',
  prefix: 'ann/',
  expireAt: 9,
  pinsMax: 5,
  bytesMax: 6,
  createdAt: 1,
  createdBy: 'root'
}
const publication: AgreedPublication = {
  name: 'books',
  seed: bytes,
  prefix: 'ann/',
  metadata: { tier: 'gold' },
  hasNames: true,
  addresses: ['https://a.example'],
  createdAt: 2,
  createdBy: 'ann',
  list: null
}
const list: SignedList = { root: cid, record: bytes, sequence: 3, signedAt: 4, pins: 5, bytes: 6, waiting: 7 }
const name: AgreedName = {
  label: 'site',
  id: 'k51',
  key: new Secret(bytes),
  tracking: null,
  domains: ['a.example'],
  versions: [{ number: 1, cid, path: '/docs', message: 'first', createdAt: 2, createdBy: 'ann' }],
  current: 1,
  lastNumber: 3,
  sequence: 4,
  record: { bytes, sequence: 4, signedAt: 5, validUntil: 6 },
  keep: 7,
  ttlMs: 8,
  replicationMin: 2,
  replicationMax: -1,
  createdAt: 9,
  createdBy: 'bob',
  removedAt: null,
  revision: 0
}
const tracked: AgreedName = {
  ...name,
  label: 'é',
  id: null,
  key: null,
  record: null,
  domains: ['b.example'],
  tracking: { source: '/ipns/c.example' as IpfsPath, bytesMax: 9 }
}

export const sampleOperations: Readonly<Record<string, PinOperation>> = {
  'new name': tableOperation(nameTable, { label: 'site', basedOn: 0, name }, [pinOf(1)]),
  'tracked name': tableOperation(nameTable, { label: 'é', basedOn: 0, name: tracked }),
  'renewed name': tableOperation(nameTable, { label: 'site', basedOn: 1, name: { ...name, sequence: 5 } }),
  'deleted name': tableOperation(nameTable, { label: 'site', basedOn: 3, name: null }, [{ ...unpinOf(1, 1), removal }]),
  pin: pinOf(2),
  unpin: unpinOf(2, 5),
  merge: { type: 'merge', records: [3, 4].map(number => recordOf(pinOf(number).pin)), existing: 'keep' },
  note: { type: 'note', note: { at: 1, text: 'recovered' } },
  invitation: { type: 'admission', change: { verb: 'invite', hash, at: 1, expireAt: 2, by: peer, peer: null } },
  machine: { type: 'machine', change: { peer, machine: { duty: 'drained', until: 3 } } },
  token: { type: 'token', change: { verb: 'add', token } },
  'swapped token': {
    type: 'token',
    change: { verb: 'swap', name: 'bob', basedOn: null, token: { ...token, name: 'bob', hash: 'b'.repeat(64) } }
  },
  'pin with a quota': { ...pinOf(5), quota: { prefix: 'ann/', lastPin: 0 } },
  several: { type: 'several', operations: [pinOf(6), pinOf(7)], call: { id: callId, body: callId, at: 1, numbers: [0, 1] } },
  forget: { type: 'forget', ids: [callId] },
  'unpin into the trash': { ...unpinOf(3, 7), removal: { ...removal, deniedCid: cid } },
  'several with a quota': {
    type: 'several',
    operations: [{ ...unpinOf(4, 7), removal }],
    call: null,
    quota: { prefix: 'bob/', lastPin: 0 }
  },
  trash: { type: 'trash', edits: [{ id: Uint8Array.of(...stamp, ...cidBytes(cid)), change: 'release' }] },
  'new publication': tableOperation(publicationTable, { verb: 'add', publication }),
  'signed list': tableOperation(publicationTable, { verb: 'list', name: 'books', basedOn: 0, list }),
  'changed publication': tableOperation(publicationTable, { verb: 'add', publication: { ...publication, prefix: '' } }),
  'removed publication': tableOperation(publicationTable, { verb: 'remove', name: 'books' }),
  'new deny rule': tableOperation(denyTable, {
    multihash: multihashOf(cid),
    rule: { cid, reason: 'court', createdAt: 1, createdBy: 'ann' }
  }),
  'removed deny rule': tableOperation(denyTable, { multihash: multihashOf(cid), rule: null }),
  'first backups': tableOperation(backupTable, {
    revision: 1,
    origin: 'a',
    expected: null,
    completeAt: null,
    last: null,
    restores: [],
    lists: null
  }),
  'next backups': tableOperation(backupTable, {
    revision: 2,
    origin: 'a',
    expected: { withinMs: 3, since: 4 },
    completeAt: 5,
    last: { endedAt: 6, durationMs: 7, isComplete: true, pins: 8, missingPins: 9, target: 'folder' },
    restores: [{ origins: ['b'], kind: 'list', prefix: 'ann/', until: 10, isMerged: false }],
    lists: { restoredAt: 11, sequence: 12 }
  }),
  balance: tableOperation(balanceTable, {
    revision: 1,
    state: 'running',
    reason: 'why',
    startedAt: 2,
    endedAt: 3,
    movesSince: 4,
    disks: [{ peer, capacityBytes: 5, usedBytes: 6, garbageBytes: 7, movedBytes: -8, movedCopies: -9, isCollected: false }],
    cursor: cid,
    hasMoved: true,
    moves: [{ cid, from: peer, to: 'peerB' as PeerId, bytes: 10, holders: 11 }],
    failed: 12,
    failedInRow: 13
  })
}
